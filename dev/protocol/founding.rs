//! Founding a new ledger (PROTOCOL A5, F1): the old one is lost with its controllers, and the database has the jobs.
//!
//! The model follows one fire of a job. The old leader may have staged it on a worker that continues without it. The new ledger imports the
//! jobs in two chunks, and decides. `joining` has the worker that joins the new ledger.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const STARTS_ONCE: &str = "a fire starts at most once";
const NOT_LOST: &str = "no fire behind the first watermark is lost";
const EDIT_STAYS: &str = "an edit of the new ledger is not undone by the import";
const IMPORT_ENDS: &str = "the import ends, whatever the database has";
const RECORD_AGREES: &str = "the database shows the revision that the ledger has";

#[derive(Clone, Debug)]
struct Rules {
    /// A5: the new ledger claims the database first, so that older ones can't write there (F1).
    claims_first: bool,
    /// A5: the ledger itself notes how far the import has come.
    cursor_in_ledger: bool,
    /// A5: a row that can't be read is left out.
    bad_row_left_out: bool,
    /// A5: nothing is decided before all jobs are imported.
    whole_first: bool,
    /// A5: the first watermark is after everything that the old ledger can have staged.
    beyond_old: bool,
}

const ALL: Rules = Rules { claims_first: true, cursor_in_ledger: true, bad_row_left_out: true, whole_first: true, beyond_old: true };

type Tick = i8;
const LOOKAHEAD: Tick = 1;
/// How much a good clock may differ.
const SKEW: Tick = 1;
/// How long a worker may start runs after its last contact with a leader.
const PERMIT: Tick = 3;
const END: Tick = 7;
const CHUNKS: u8 = 2;
/// The chunk with a row of a newer version, which can't be read.
const CHUNK_WITH_BAD_ROW: u8 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    now: Tick,
    /// The instant of the fire, and the chunk with its job.
    instant: Tick,
    chunk: u8,
    /// When the old ledger was lost.
    lost_at: Option<Tick>,
    /// An edit that the old ledger has not recorded yet.
    late_edit: Late,
    is_claimed: bool,
    database_has_edit: bool,
    worker: Worker,
    new: New,
    starts: u8,
    seen_undone: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Late {
    UnderWay,
    Over,
}

/// The state of the fire at the old ledger's worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Worker {
    Nothing,
    Holds,
    Started,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct New {
    /// How many chunks the ledger has, and how many the leader thinks it has.
    chunks: u8,
    next_chunk: u8,
    may_take_over: bool,
    first_watermark: Option<Tick>,
    watermark: Tick,
    has_job: bool,
    has_edit: bool,
    /// Whether the job was edited since deciding began.
    is_edited: bool,
    is_decided: bool,
    is_started: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Tick,
    OldStages,
    OldIsLost,
    OldRecords,
    OldWorkerStarts,
    Claim,
    /// The difference of the leader's clock.
    Import {
        clock_ahead: Tick,
    },
    TakeOver,
    Edit,
    Decide {
        clock_ahead: Tick,
    },
    Start,
}

#[derive(Clone, Debug)]
struct Founding {
    rules: Rules,
}

impl Founding {
    /// Takes a step. Returns false if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> bool {
        let new = &mut world.new;
        match step {
            Step::Tick if world.now < END => world.now += 1,
            // Its clock may be ahead.
            Step::OldStages
                if world.lost_at.is_none() && world.worker == Worker::Nothing && world.instant <= world.now + LOOKAHEAD + SKEW =>
            {
                world.worker = Worker::Holds;
            }
            Step::OldIsLost if world.lost_at.is_none() => world.lost_at = Some(world.now),
            Step::OldRecords if world.late_edit == Late::UnderWay => {
                world.late_edit = Late::Over;
                world.database_has_edit |= !world.is_claimed;
            }
            Step::OldWorkerStarts if world.worker == Worker::Holds && world.now >= world.instant => {
                if world.lost_at.is_some_and(|lost| world.now >= lost + PERMIT) {
                    return false;
                }
                world.worker = Worker::Started;
                world.starts += 1;
            }
            Step::Claim if world.lost_at.is_some() && !world.is_claimed && self.rules.claims_first => world.is_claimed = true,
            Step::Import { clock_ahead } if world.lost_at.is_some() && (world.is_claimed || !self.rules.claims_first) => {
                return self.import(world, clock_ahead);
            }
            Step::TakeOver if new.may_take_over && new.chunks > 0 => {
                new.may_take_over = false;
                new.next_chunk = if self.rules.cursor_in_ledger { new.chunks } else { 0 };
            }
            Step::Edit if new.first_watermark.is_some() && new.has_job && !new.is_edited => new.is_edited = true,
            Step::Decide { clock_ahead } if new.first_watermark.is_some() => {
                let to = world.now + clock_ahead + LOOKAHEAD;
                if to <= new.watermark {
                    return false;
                }
                new.is_decided |= new.has_job && (new.watermark + 1..=to).contains(&world.instant);
                new.watermark = to;
            }
            Step::Start if new.is_decided && !new.is_started && world.now >= world.instant => {
                new.is_started = true;
                world.starts += 1;
            }
            _ => return false,
        }
        true
    }

    /// Imports the next chunk of jobs. After the last one, deciding begins.
    fn import(&self, world: &mut World, clock_ahead: Tick) -> bool {
        let new = &mut world.new;
        let is_expected = new.next_chunk == new.chunks || !self.rules.cursor_in_ledger;
        let is_stuck = new.next_chunk == CHUNK_WITH_BAD_ROW && !self.rules.bad_row_left_out;
        if new.next_chunk == CHUNKS || !is_expected || is_stuck {
            return false;
        }
        if new.next_chunk == world.chunk {
            world.seen_undone |= new.is_edited;
            (new.has_job, new.has_edit) = (true, world.database_has_edit);
        }
        new.next_chunk += 1;
        new.chunks = new.chunks.max(new.next_chunk);
        if new.first_watermark.is_none() && (new.chunks == CHUNKS || !self.rules.whole_first) {
            let margin = if self.rules.beyond_old { LOOKAHEAD + 2 * SKEW } else { 0 };
            new.watermark = world.now + clock_ahead + margin;
            new.first_watermark = Some(new.watermark);
        }
        true
    }
}

impl Model for Founding {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let world = |instant, chunk| World {
            now: 0,
            instant,
            chunk,
            lost_at: None,
            late_edit: Late::UnderWay,
            is_claimed: false,
            database_has_edit: false,
            worker: Worker::Nothing,
            new: New { may_take_over: true, ..New::default() },
            starts: 0,
            seen_undone: false,
        };
        (1..=END - 1).flat_map(|instant| (0..CHUNKS).map(move |chunk| world(instant, chunk))).collect()
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        steps.extend([
            Step::Tick,
            Step::OldStages,
            Step::OldIsLost,
            Step::OldRecords,
            Step::OldWorkerStarts,
            Step::Claim,
            Step::TakeOver,
            Step::Edit,
            Step::Start,
        ]);
        for clock_ahead in [-SKEW, SKEW] {
            steps.extend([Step::Import { clock_ahead }, Step::Decide { clock_ahead }]);
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Founding>> {
        vec![
            Property::always(STARTS_ONCE, |_, world: &World| world.starts < 2),
            Property::always(NOT_LOST, |_, world: &World| {
                let new = &world.new;
                let is_due = new.first_watermark.is_some_and(|first| (first + 1..=new.watermark).contains(&world.instant));
                !is_due || new.is_decided
            }),
            Property::always(IMPORT_ENDS, |model: &Founding, world: &World| {
                let has_begun = world.is_claimed && world.new.chunks < CHUNKS;
                !has_begun || model.next_state(world, Step::Import { clock_ahead: 0 }).is_some()
            }),
            Property::always(EDIT_STAYS, |_, world: &World| !world.seen_undone),
            Property::always(RECORD_AGREES, |_, world: &World| {
                !world.new.has_job || world.new.is_edited || world.new.has_edit == world.database_has_edit
            }),
            Property::sometimes("a fire starts that the old ledger staged", |_, world: &World| world.worker == Worker::Started),
            Property::sometimes("a fire starts that the new ledger decided", |_, world: &World| world.new.is_started),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(Founding { rules: ALL }, 125_000);
}

fn breaks_without(promise: &'static str, without: fn(&mut Rules)) {
    let mut rules = ALL;
    without(&mut rules);
    breaks(Founding { rules }, promise);
}

#[test]
fn without_claims_first() {
    breaks_without(RECORD_AGREES, |rules| rules.claims_first = false);
}

#[test]
fn without_cursor_in_ledger() {
    breaks_without(EDIT_STAYS, |rules| rules.cursor_in_ledger = false);
}

#[test]
fn without_bad_row_left_out() {
    breaks_without(IMPORT_ENDS, |rules| rules.bad_row_left_out = false);
}

#[test]
fn without_whole_first() {
    breaks_without(NOT_LOST, |rules| rules.whole_first = false);
}

#[test]
fn without_beyond_old() {
    breaks_without(STARTS_ONCE, |rules| rules.beyond_old = false);
}
