//! Joining another ledger (PROTOCOL A5, C2, C7, E4): a worker of a lost ledger learns about the new one.
//!
//! It has a run of the old ledger, which is waiting, running or finished. Old orders may still arrive. If the run failed before the old
//! ledger was lost, that may have given the next attempt to a second worker. The new ledger begins with only the jobs.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const JOINS: &str = "no worker refuses the new ledger";
const NO_OLD_ORDERS: &str = "no worker of the new ledger starts what the old one ordered";
const KNOWN: &str = "the new ledger knows what its workers run";
const NO_OUTCOME_LOST: &str = "no outcome is forgotten before it is recorded";
const OWN_RUNS: &str = "no end of an old run closes a run of the new ledger";
const RIGHT_JOB: &str = "no run is taken for one of another job";
const ATTEMPT_ONCE: &str = "an attempt starts at most once";

#[derive(Clone, Debug)]
struct Rules {
    /// A5: the ids of new jobs begin after a gap, because the old ledger may have used ids that were never recorded.
    gap: bool,
    /// C2: a higher ledger number outranks every term.
    outranks_terms: bool,
    /// C2: orders name their ledger, and those of a lower one are refused.
    ledger_named: bool,
    /// C7: the number is higher than the last one in the database, whatever the clock shows.
    above_last: bool,
    /// C7: the number is part of the ids of scheduled runs.
    number_in_ids: bool,
    /// C7: a worker that joins drops runs that it has not started.
    drops_unstarted: bool,
    /// C7: it reports its running commands.
    running_named: bool,
    /// C7: it reports ended runs that may not be recorded.
    ended_named: bool,
    /// C7: runs that ended before that get no further attempt.
    ended_not_repeated: bool,
    /// E4: a worker deletes a result only after a `Recorded` of the ledger that has closed the run.
    same_ledger: bool,
}

const ALL: Rules = Rules {
    gap: true,
    outranks_terms: true,
    ledger_named: true,
    above_last: true,
    number_in_ids: true,
    drops_unstarted: true,
    running_named: true,
    ended_named: true,
    ended_not_repeated: true,
    same_ledger: true,
};

/// The index at which the old ledger closed the run. The new one begins at 1.
const OLD_INDEX: u8 = 2;
const INDEX_MAX: u8 = 4;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    /// The clock was behind the last ledger's number at the founding.
    clock_behind: bool,
    /// The run's job was created shortly before the old ledger was lost, and was not recorded.
    job_is_lost: bool,
    worker: Worker,
    /// An order of the old leader for another run, still in transit.
    old_order: bool,
    /// How often the run's next attempt has started. The old ledger may have given it to another worker.
    next_attempts: u8,
    ledger: Ledger,
    seen: Seen,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Worker {
    has_joined: bool,
    run: Run,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Run {
    None,
    Holds,
    Runs,
    /// It has failed. The result stays until it is recorded.
    Failed {
        closed_at: Option<u8>,
    },
    Deleted,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Ledger {
    index: u8,
    /// The index up to which it has reported everything as recorded.
    recorded: u8,
    /// Whether it knows the old run, and whether that had ended before.
    has_taken_over: bool,
    had_ended: bool,
    closed_at: Option<u8>,
    /// It has launched its own run for the same job and instant, because the old ledger's clock was wrong.
    own_run: bool,
    /// A new job was created.
    has_new_job: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Seen {
    refused: bool,
    started_old_order: bool,
    closed_own_run: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Join,
    OldOrderArrives,
    Start,
    Fail,
    /// The new ledger closes the run after its worker's report.
    Close,
    /// The new ledger applies another entry.
    Advance,
    Record,
    DeleteResult,
    LaunchOwnRun,
    CreateJob,
}

const STEPS: [Step; 10] = [
    Step::Join,
    Step::OldOrderArrives,
    Step::Start,
    Step::Fail,
    Step::Close,
    Step::Advance,
    Step::Record,
    Step::DeleteResult,
    Step::LaunchOwnRun,
    Step::CreateJob,
];

#[derive(Clone, Debug)]
struct Joining {
    rules: Rules,
}

impl Joining {
    /// Takes a step. Returns false if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> bool {
        let (worker, ledger) = (&mut world.worker, &mut world.ledger);
        match step {
            Step::Join if !worker.has_joined => return self.join(world),
            Step::OldOrderArrives if world.old_order => {
                world.old_order = false;
                if (!worker.has_joined || !self.rules.ledger_named) && worker.run == Run::None {
                    worker.run = Run::Holds;
                }
            }
            Step::Start if worker.run == Run::Holds => {
                worker.run = Run::Runs;
                world.seen.started_old_order |= worker.has_joined;
            }
            Step::Fail if worker.run == Run::Runs => worker.run = Run::Failed { closed_at: None },
            Step::Close if worker.has_joined && ledger.closed_at.is_none() && ledger.has_taken_over && ledger.index < INDEX_MAX => {
                if !matches!(worker.run, Run::Failed { .. }) {
                    return false;
                }
                ledger.index += 1;
                ledger.closed_at = Some(ledger.index);
                worker.run = Run::Failed { closed_at: Some(ledger.index) };
                world.seen.closed_own_run |= ledger.own_run && !self.rules.number_in_ids;
                world.next_attempts += u8::from(!ledger.had_ended || !self.rules.ended_not_repeated);
            }
            Step::Advance if ledger.index < INDEX_MAX => ledger.index += 1,
            Step::Record if ledger.recorded < ledger.index => ledger.recorded += 1,
            Step::DeleteResult if worker.has_joined => {
                let Run::Failed { closed_at } = worker.run else { return false };
                let is_own = closed_at == ledger.closed_at || !self.rules.same_ledger;
                let is_covered = closed_at.is_some_and(|closed_at| is_own && closed_at <= ledger.recorded);
                // If the ledger does not know a run, it was recorded and forgotten.
                if !is_covered && ledger.has_taken_over {
                    return false;
                }
                worker.run = Run::Deleted;
            }
            Step::LaunchOwnRun if !ledger.own_run => ledger.own_run = true,
            Step::CreateJob if !ledger.has_new_job => ledger.has_new_job = true,
            _ => return false,
        }
        true
    }

    fn join(&self, world: &mut World) -> bool {
        let is_higher = !world.clock_behind || self.rules.above_last;
        if !is_higher || !self.rules.outranks_terms {
            world.seen.refused = true;
            return true;
        }
        let worker = &mut world.worker;
        worker.has_joined = true;
        match worker.run {
            Run::Holds if self.rules.drops_unstarted => worker.run = Run::None,
            Run::Runs => world.ledger.has_taken_over = self.rules.running_named,
            Run::Failed { .. } => {
                world.ledger.has_taken_over = self.rules.ended_named;
                world.ledger.had_ended = true;
            }
            _ => {}
        }
        true
    }
}

impl Model for Joining {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let failed = |closed_at| Run::Failed { closed_at };
        let mut worlds = Vec::new();
        for (run, next_attempts) in
            [(Run::None, 0), (Run::Holds, 0), (Run::Runs, 0), (failed(None), 0), (failed(Some(OLD_INDEX)), 0), (failed(Some(OLD_INDEX)), 1)]
        {
            for (clock_behind, job_is_lost) in [(false, false), (true, false), (false, true)] {
                worlds.push(World {
                    clock_behind,
                    job_is_lost,
                    worker: Worker { has_joined: false, run },
                    old_order: true,
                    next_attempts,
                    ledger: Ledger::default(),
                    seen: Seen::default(),
                });
            }
        }
        worlds
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        steps.extend(STEPS);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Joining>> {
        vec![
            Property::always(JOINS, |_, world: &World| !world.seen.refused),
            Property::always(NO_OLD_ORDERS, |_, world: &World| !world.seen.started_old_order),
            Property::always(KNOWN, |_, world: &World| {
                !(world.worker.has_joined && world.worker.run == Run::Runs) || world.ledger.has_taken_over
            }),
            Property::always(NO_OUTCOME_LOST, |_, world: &World| {
                world.worker.run != Run::Deleted || world.ledger.closed_at.is_some_and(|closed_at| closed_at <= world.ledger.recorded)
            }),
            Property::always(OWN_RUNS, |_, world: &World| !world.seen.closed_own_run),
            Property::always(RIGHT_JOB, |model: &Joining, world: &World| {
                let has_same_id = world.job_is_lost && world.ledger.has_new_job && !model.rules.gap;
                !(has_same_id && world.ledger.has_taken_over)
            }),
            Property::always(ATTEMPT_ONCE, |_, world: &World| world.next_attempts < 2),
            Property::sometimes("an old run ends under the new ledger, and is recorded", |_, world: &World| {
                world.worker.run == Run::Deleted
            }),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(Joining { rules: ALL }, 8_000);
}

fn breaks_without(promise: &'static str, without: fn(&mut Rules)) {
    let mut rules = ALL;
    without(&mut rules);
    breaks(Joining { rules }, promise);
}

#[test]
fn without_gap() {
    breaks_without(RIGHT_JOB, |rules| rules.gap = false);
}

#[test]
fn without_outranks_terms() {
    breaks_without(JOINS, |rules| rules.outranks_terms = false);
}

#[test]
fn without_ledger_named() {
    breaks_without(NO_OLD_ORDERS, |rules| rules.ledger_named = false);
}

#[test]
fn without_above_last() {
    breaks_without(JOINS, |rules| rules.above_last = false);
}

#[test]
fn without_number_in_ids() {
    breaks_without(OWN_RUNS, |rules| rules.number_in_ids = false);
}

#[test]
fn without_drops_unstarted() {
    breaks_without(NO_OLD_ORDERS, |rules| rules.drops_unstarted = false);
}

#[test]
fn without_running_named() {
    breaks_without(KNOWN, |rules| rules.running_named = false);
}

#[test]
fn without_ended_named() {
    breaks_without(NO_OUTCOME_LOST, |rules| rules.ended_named = false);
}

#[test]
fn without_ended_not_repeated() {
    breaks_without(ATTEMPT_ONCE, |rules| rules.ended_not_repeated = false);
}

#[test]
fn without_same_ledger() {
    breaks_without(NO_OUTCOME_LOST, |rules| rules.same_ledger = false);
}
