//! One flow (PROTOCOL I1, I5, I9): a diamond whose steps have two attempts each and write values. Leaders change at any moment, a lost run
//! may turn out to have succeeded, and the flow can be resumed once.

use stateright::Property;

const ONCE: &str = "a step is released once for each resume";
const IN_ORDER: &str = "a step runs only when its parents have ended as its edges demand";
const GOES_ON: &str = "a flow never hangs";
const HAS_VALUES: &str = "a step has the values of all ancestors that have succeeded";
const NO_OTHERS: &str = "a step has no other values";
const NOT_REPEATED: &str = "a step that has succeeded does not run again";

#[derive(Clone, Debug)]
struct Rules {
    /// I1: a step waits for all its parents.
    all_parents: bool,
    /// I1: an attempt with a retry is not the end of its member.
    awaits_retry: bool,
    /// I1: a step is skipped if an edge does not hold.
    edges_checked: bool,
    /// I1: the entry that ends a member releases the next ones.
    same_entry: bool,
    /// I1: a late outcome changes no member.
    end_stays: bool,
    /// I1: snapshots have the groups.
    in_snapshots: bool,
    /// I5: the values are in the entry of the end.
    values_with_end: bool,
    /// I5: the values of a failed attempt don't count.
    only_of_success: bool,
    /// I5: a step gets only what it declares.
    only_declared: bool,
    /// I9: resuming leaves the members that have succeeded.
    keeps_successes: bool,
    /// I9: it also leaves those that have turned out to be a success.
    keeps_late_successes: bool,
    /// I9: they keep their values.
    keeps_values: bool,
    /// I9: resumed members get new ids.
    new_ids: bool,
}

/// The parents of each step, and whether they must succeed.
const AFTER: [&[(usize, bool)]; 4] = [&[], &[(0, true)], &[(0, true)], &[(1, true), (2, false)]];
const ANCESTORS: [&[usize]; 4] = [&[], &[0], &[0], &[0, 1, 2]];
/// Values are bits. Each command writes that of its step, and this one, which no step declares.
const PATH: u8 = 1 << 4;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    members: [Member; 4],
    is_launched: bool,
    resumes: u8,
    is_group_lost: bool,
    /// In the leader's memory: the members whose children, or whose values, still need an entry.
    unreleased: [bool; 4],
    uncommitted: [u8; 4],
    is_repeated: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Member {
    end: Option<End>,
    /// The attempt whose command runs.
    running: Option<u8>,
    releases: u8,
    wrote: u8,
    got: u8,
    /// The ids that the worker has seen, as bits.
    known: u8,
    has_succeeded: bool,
    is_corrected: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum End {
    Succeeded,
    Failed,
    Lost,
    Skipped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Launch,
    Close(usize, End),
    LateSuccess(usize),
    LeaderProposes(usize),
    Takeover,
    RestoreSnapshot,
    Resume,
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        use Step::*;
        let of = |it| [Close(it, End::Succeeded), Close(it, End::Failed), Close(it, End::Lost), LateSuccess(it), LeaderProposes(it)];
        (0..4).flat_map(of).chain([Launch, Takeover, RestoreSnapshot, Resume])
    }
}

impl World {
    fn has_ended(&self) -> bool {
        self.members.iter().all(|member| member.end.is_some())
    }

    fn running(&self) -> impl Iterator<Item = usize> {
        (0..4).filter(|step| self.members[*step].running.is_some())
    }

    fn is_ready(&self, step: usize) -> bool {
        AFTER[step].iter().all(|(parent, _)| self.members[*parent].end.is_some())
    }

    fn edges_hold(&self, step: usize) -> bool {
        AFTER[step].iter().all(|(parent, must)| !must || self.members[*parent].end == Some(End::Succeeded))
    }

    fn values_due(&self, step: usize) -> u8 {
        ANCESTORS[step].iter().filter(|it| self.members[**it].has_succeeded).map(|it| 1 << it).sum()
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::Launch if !world.is_launched => {
                world.is_launched = true;
                self.release(world, 0);
            }
            Step::Close(step, end) => self.close(world, step, end)?,
            Step::LateSuccess(step) if world.members[step].end == Some(End::Lost) && !self.end_stays => {
                self.end(world, step, End::Succeeded)
            }
            Step::LateSuccess(step) if world.members[step].end == Some(End::Lost) => world.members[step].is_corrected = true,
            Step::LeaderProposes(step) => {
                world.members[step].wrote |= std::mem::take(&mut world.uncommitted[step]);
                if std::mem::take(&mut world.unreleased[step]) {
                    self.release_children(world, step);
                }
            }
            Step::Takeover => (world.unreleased, world.uncommitted) = Default::default(),
            Step::RestoreSnapshot if world.is_launched => world.is_group_lost = !self.in_snapshots,
            Step::Resume if world.has_ended() && world.resumes == 0 => self.resume(world),
            _ => return None,
        }
        Some(())
    }

    fn close(&self, world: &mut World, step: usize, end: End) -> Option<()> {
        let member = &mut world.members[step];
        let is_retried = member.running.take()? == 0 && end == End::Failed;
        member.has_succeeded |= end == End::Succeeded;
        if end == End::Succeeded || !self.only_of_success {
            *(if self.values_with_end { &mut member.wrote } else { &mut world.uncommitted[step] }) = 1 << step | PATH;
        }
        if is_retried {
            self.start(world, step, 1);
        }
        if !is_retried || !self.awaits_retry {
            self.end(world, step, end);
        }
        Some(())
    }

    fn end(&self, world: &mut World, step: usize, end: End) {
        world.members[step].end = Some(end);
        if self.same_entry { self.release_children(world, step) } else { world.unreleased[step] = true }
    }

    fn release_children(&self, world: &mut World, parent: usize) {
        for child in (0..4).filter(|child| AFTER[*child].iter().any(|(it, _)| *it == parent)) {
            let is_kept = world.members[child].releases == 0 && world.members[child].end.is_some();
            if !is_kept && !world.is_group_lost && (world.is_ready(child) || !self.all_parents) {
                self.release(world, child);
            }
        }
    }

    fn release(&self, world: &mut World, step: usize) {
        world.members[step].releases += 1;
        if world.edges_hold(step) || !self.edges_checked { self.start(world, step, 0) } else { self.end(world, step, End::Skipped) }
    }

    fn start(&self, world: &mut World, step: usize, attempt: u8) {
        let values = ANCESTORS[step].iter().fold(0, |values, it| values | world.members[*it].wrote | world.uncommitted[*it]);
        let id = 1 << (attempt + if self.new_ids { 2 * world.resumes } else { 0 });
        let member = &mut world.members[step];
        // A worker takes a known id for a repeated order.
        if member.known & id == 0 {
            member.known |= id;
            member.running = Some(attempt);
            member.got = if self.only_declared { values & !PATH } else { values };
            world.is_repeated |= member.has_succeeded || member.is_corrected;
        }
    }

    fn resume(&self, world: &mut World) {
        world.resumes += 1;
        for (step, member) in world.members.iter_mut().enumerate() {
            if member.is_corrected && self.keeps_late_successes {
                (member.end, member.has_succeeded, member.wrote) = (Some(End::Succeeded), true, 1 << step | PATH);
            }
            member.releases = 0;
            member.end.take_if(|end| *end != End::Succeeded || !self.keeps_successes);
            if member.end.is_none() || !self.keeps_values {
                member.wrote = 0;
            }
        }
        let ready: Vec<usize> = (0..4).filter(|step| world.members[*step].end.is_none() && world.is_ready(*step)).collect();
        ready.into_iter().for_each(|step| self.release(world, step));
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(ONCE, |_, world: &World| world.members.iter().all(|member| member.releases <= 1)),
            Property::always(IN_ORDER, |_, world: &World| {
                let is_alone = |step: usize| world.running().all(|other| !ANCESTORS[step].contains(&other));
                world.running().all(|step| world.is_ready(step) && world.edges_hold(step) && is_alone(step))
            }),
            Property::always(GOES_ON, |_, world: &World| {
                !world.is_launched || world.has_ended() || world.running().count() > 0 || world.unreleased.contains(&true)
            }),
            Property::always(HAS_VALUES, |_, world: &World| world.running().all(|it| world.values_due(it) & !world.members[it].got == 0)),
            Property::always(NO_OTHERS, |_, world: &World| world.running().all(|it| world.members[it].got & !world.values_due(it) == 0)),
            Property::always(NOT_REPEATED, |_, world: &World| !world.is_repeated),
            Property::sometimes("the last step runs after a resume", |_, world: &World| world.resumes == 1 && world.running().eq([3])),
        ]
    }
}

model! {
    at least 500 states;
    without_all_parents: all_parents breaks ONCE;
    without_awaits_retry: awaits_retry breaks IN_ORDER;
    without_edges_checked: edges_checked breaks IN_ORDER;
    without_same_entry: same_entry breaks GOES_ON;
    without_end_stays: end_stays breaks ONCE;
    without_in_snapshots: in_snapshots breaks GOES_ON;
    without_values_with_end: values_with_end breaks HAS_VALUES;
    without_only_of_success: only_of_success breaks NO_OTHERS;
    without_only_declared: only_declared breaks NO_OTHERS;
    without_keeps_successes: keeps_successes breaks NOT_REPEATED;
    without_keeps_late_successes: keeps_late_successes breaks NOT_REPEATED;
    without_keeps_values: keeps_values breaks HAS_VALUES;
    without_new_ids: new_ids breaks GOES_ON;
}
