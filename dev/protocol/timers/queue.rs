//! Timers that are due at once, like deliveries, wait for a job that runs one at a time (PROTOCOL M4, M6, M7). Its editor pauses it,
//! deletes it, or removes the parameter that they need, all without `force`. Each request is checked first, and reaches the ledger later.

use stateright::Property;

const KEPT: &str = "every accepted timer waits or has run";
const IN_ORDER: &str = "timers run in the order of their acceptance";
const BOUNDED: &str = "the job has no more timers than its limit";
const VALID: &str = "no timer has a parameter that its job refuses";

#[derive(Clone, Debug)]
struct Rules {
    /// M4: a pause holds a run that has not started.
    pause_holds: bool,
    /// M4: `overlap` lets the next timer wait. It replaces nothing.
    overlap_waits: bool,
    /// M4: a release takes the first timer.
    releases_first: bool,
    /// M6: `apply` counts the timers, not only the sender.
    apply_counts: bool,
    /// M7: `apply` refuses to delete a job with timers.
    deletion_needs_force: bool,
    /// M7: `apply` refuses a timer that was checked against other parameters.
    timer_names_rules: bool,
    /// M7: `apply` refuses an edit if there are newer timers than its sender has checked.
    edit_names_timers: bool,
}

const TIMERS: u8 = 4;
const LIMIT: usize = 2;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Job {
    #[default]
    Original,
    Edited,
    Deleted,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    job: Job,
    is_paused: bool,
    /// Timers that are checked, and on their way.
    proposed: u8,
    accepted: u8,
    /// An edit on its way, with the number of timers that were accepted at its check.
    edit: Option<u8>,
    waiting: Vec<u8>,
    open: Option<u8>,
    done: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    CheckTimer,
    ApplyTimer,
    CheckEdit,
    ApplyEdit,
    Pause,
    Resume,
    Delete,
    Release,
    Run,
}

impl Step {
    fn all() -> [Step; 9] {
        use Step::*;
        [CheckTimer, ApplyTimer, CheckEdit, ApplyEdit, Pause, Resume, Delete, Release, Run]
    }
}

impl World {
    fn timers(&self) -> usize {
        self.waiting.len() + usize::from(self.open.is_some())
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let is_original = world.job == Job::Original;
        match step {
            _ if world.job == Job::Deleted => return None,
            Step::CheckTimer if is_original && world.timers() < LIMIT && world.accepted + world.proposed < TIMERS => world.proposed += 1,
            Step::ApplyTimer => {
                world.proposed = world.proposed.checked_sub(1)?;
                if (world.timers() < LIMIT || !self.apply_counts) && (is_original || !self.timer_names_rules) {
                    world.waiting.push(world.accepted);
                    world.accepted += 1;
                }
            }
            Step::CheckEdit if world.timers() == 0 => world.edit = Some(world.accepted),
            Step::ApplyEdit => {
                if world.edit.take()? == world.accepted || !self.edit_names_timers {
                    world.job = Job::Edited;
                }
            }
            Step::Pause => {
                world.is_paused = true;
                world.open.take_if(|_| !self.pause_holds);
            }
            Step::Resume => world.is_paused = false,
            Step::Delete if world.timers() == 0 || !self.deletion_needs_force => {
                world.job = Job::Deleted;
                world.waiting.clear();
                world.open = None;
            }
            Step::Release if !world.is_paused && (world.open.is_none() || !self.overlap_waits) => {
                let last = world.waiting.len().checked_sub(1)?;
                world.open = Some(world.waiting.remove(if self.releases_first { 0 } else { last }));
            }
            Step::Run if !world.is_paused => world.done.push(world.open.take()?),
            _ => return None,
        }
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(KEPT, |_, world: &World| world.timers() + world.done.len() == usize::from(world.accepted)),
            Property::always(IN_ORDER, |_, world: &World| world.done.is_sorted()),
            Property::always(BOUNDED, |_, world: &World| world.timers() <= LIMIT),
            Property::always(VALID, |_, world: &World| world.job != Job::Edited || world.timers() == 0),
            Property::sometimes("all timers run before an edit", |_, world: &World| {
                world.done.len() == usize::from(TIMERS) && world.job == Job::Edited
            }),
        ]
    }
}

model! {
    at least 100 states;
    without_pause_holds: pause_holds breaks KEPT;
    without_overlap_waits: overlap_waits breaks KEPT;
    without_releases_first: releases_first breaks IN_ORDER;
    without_apply_counts: apply_counts breaks BOUNDED;
    without_deletion_needs_force: deletion_needs_force breaks KEPT;
    without_timer_names_rules: timer_names_rules breaks VALID;
    without_edit_names_timers: edit_names_timers breaks VALID;
}
