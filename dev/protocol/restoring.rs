//! The hold (PROTOCOL A5, A6): a copy is restored while its original runs a job that fires at every instant. An invited worker reaches
//! both. The copy may lose its ledger once. The admin resumes it only after the original has stopped.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const ONCE: &str = "no fire is launched by both the original and the copy";
const WORKER_STAYS: &str = "the original keeps its worker while it runs";
const INVITED: &str = "an invited worker is never refused for good";
const EXPLAINED: &str = "each fire that the copy has passed since the backup has a row";

#[derive(Clone, Debug)]
struct Rules {
    /// A6: the copy launches nothing on hold.
    idle_on_hold: bool,
    /// A6: the copy tells no worker its number on hold.
    silent_on_hold: bool,
    /// A5: a new ledger answers workers only when it has its settings.
    settings_first: bool,
    /// A6: the database keeps the mark until the unknown time is decided.
    mark_stays: bool,
    /// A6: the unknown time includes what the original can have staged.
    margin: bool,
    /// A6: the first watermark is the time of the backup.
    begins_at_backup: bool,
    /// A5: a new ledger without a hold records the earlier fires that have no row.
    fills_gaps: bool,
}

const ALL: Rules = Rules {
    idle_on_hold: true,
    silent_on_hold: true,
    settings_first: true,
    mark_stays: true,
    margin: true,
    begins_at_backup: true,
    fills_gaps: true,
};
/// The backup is made at instant 0.
const LAST: u8 = 4;
const LOOK_AHEAD: u8 = 1;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    now: u8,
    /// The original has launched all fires up to here.
    original: u8,
    is_original_stopped: bool,
    has_mark: bool,
    /// None until the import.
    copy: Option<Ledger>,
    has_lost_ledger: bool,
    /// One bit for each instant.
    launched: u8,
    unknown: u8,
    has_worker_moved: bool,
    is_worker_refused: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Ledger {
    watermark: u8,
    /// None while on hold.
    resumed_after: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Tick,
    OriginalDecides,
    StopOriginal,
    Import,
    CopyDecides,
    Resume,
    DeleteMark,
    LoseLedger,
    WorkerCallsCopy,
}

/// The instants in (`after`, `to`].
fn span(after: u8, to: u8) -> u8 {
    (after + 1..=to).map(|instant| 1 << instant).sum()
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let ahead = world.now + LOOK_AHEAD;
        match (step, &mut world.copy) {
            (Step::Tick, _) if world.now < LAST => world.now += 1,
            (Step::OriginalDecides, _) if !world.is_original_stopped => world.original = ahead,
            (Step::StopOriginal, _) => world.is_original_stopped = true,
            (Step::Import, None) => {
                let watermark = if world.has_mark && self.begins_at_backup { 0 } else { ahead };
                if !world.has_mark && self.fills_gaps {
                    world.unknown |= span(0, watermark) & !world.launched;
                }
                world.copy = Some(Ledger { watermark, resumed_after: (!world.has_mark).then_some(0) });
            }
            (Step::CopyDecides, Some(copy)) => {
                let unknown_to = copy.resumed_after.unwrap_or(if self.idle_on_hold { ahead } else { 0 }).max(copy.watermark);
                world.unknown |= span(copy.watermark, unknown_to);
                world.launched |= span(unknown_to, ahead);
                copy.watermark = ahead;
            }
            (Step::Resume, Some(copy)) if world.is_original_stopped && copy.resumed_after.is_none() => {
                copy.resumed_after = Some(if self.margin { ahead } else { world.now });
            }
            (Step::DeleteMark, Some(copy)) if !self.mark_stays || copy.resumed_after? <= copy.watermark => world.has_mark = false,
            (Step::LoseLedger, Some(_)) if !world.has_lost_ledger => (world.copy, world.has_lost_ledger) = (None, true),
            (Step::WorkerCallsCopy, None) if !self.settings_first => world.is_worker_refused = true,
            (Step::WorkerCallsCopy, Some(copy)) if copy.resumed_after.is_some() || !self.silent_on_hold => world.has_worker_moved = true,
            _ => return None,
        }
        Some(())
    }
}

impl Model for Rules {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World { has_mark: true, ..World::default() }]
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        use Step::*;
        steps.extend([Tick, OriginalDecides, StopOriginal, Import, CopyDecides, Resume, DeleteMark, LoseLedger, WorkerCallsCopy]);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).map(|()| next)
    }

    fn properties(&self) -> Vec<Property<Rules>> {
        vec![
            Property::always(ONCE, |_, world: &World| world.launched & span(0, world.original) == 0),
            Property::always(WORKER_STAYS, |_, world: &World| world.is_original_stopped || !world.has_worker_moved),
            Property::always(INVITED, |_, world: &World| !world.is_worker_refused),
            Property::always(EXPLAINED, |_, world: &World| {
                world.copy.is_none_or(|copy| span(0, copy.watermark) & !(world.launched | world.unknown) == 0)
            }),
            Property::sometimes("the copy takes over", |_, world: &World| world.launched > 0 && world.has_worker_moved && !world.has_mark),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(ALL, 500);
}

#[test]
fn without_idle_on_hold() {
    breaks(Rules { idle_on_hold: false, ..ALL }, ONCE);
}

#[test]
fn without_silent_on_hold() {
    breaks(Rules { silent_on_hold: false, ..ALL }, WORKER_STAYS);
}

#[test]
fn without_settings_first() {
    breaks(Rules { settings_first: false, ..ALL }, INVITED);
}

#[test]
fn without_mark_stays() {
    breaks(Rules { mark_stays: false, ..ALL }, ONCE);
}

#[test]
fn without_margin() {
    breaks(Rules { margin: false, ..ALL }, ONCE);
}

#[test]
fn without_begins_at_backup() {
    breaks(Rules { begins_at_backup: false, ..ALL }, EXPLAINED);
}

#[test]
fn without_fills_gaps() {
    breaks(Rules { fills_gaps: false, ..ALL }, EXPLAINED);
}
