//! Taking back (PROTOCOL B5, B6): a run is decided but not started when its job is edited, paused or deleted, or when the run is cancelled.
//!
//! The run may wait for another one to end, for a worker, or at a worker, which may also give it back itself. `launch` has the details of
//! the worker.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const SKIPPED_STAYS: &str = "a run that is recorded as skipped never starts";
const NOTHING_AFTER: &str = "nothing starts after a pause, a deletion or a cancellation with nothing pending";
const NOT_REPLACED: &str = "no command starts that was replaced before a worker had it";
const TRUE_RECORD: &str = "the command that runs is the one that the ledger says";
const MANUAL_STAYS: &str = "a pause takes back no manual run";

#[derive(Clone, Debug)]
struct Rules {
    /// B5: a run at a worker ends as skipped only with a proof that it has not started.
    proof: bool,
    /// B5: a run without a worker ends immediately.
    ends_at_once: bool,
    /// B5: after the proof, `apply` decides by the current state, not by the leader's plan.
    ruled_in_apply: bool,
    /// B5: a paused job gets no retries.
    no_retry: bool,
    /// B5: only a deletion takes back a manual run.
    manual_stays: bool,
    /// B6: a worker gets the current revision, not the one that was decided.
    current_revision: bool,
    /// B6: an assignment keeps its revision, so that a repeated order is the same as the first one.
    revision_kept: bool,
}

const ALL: Rules = Rules {
    proof: true,
    ends_at_once: true,
    ruled_in_apply: true,
    no_retry: true,
    manual_stays: true,
    current_revision: true,
    revision_kept: true,
};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    job: Job,
    run: Run,
    worker: Worker,
    /// The leader has proposed that the run did not start, with this next state.
    proposed: Option<Run>,
    is_manual: bool,
    is_cancelled: bool,
    /// The run was asked back while a worker had it, so it counts as pending.
    is_recalled: bool,
    left: Left,
    seen: Seen,
}

/// How often each event can still happen. Limits the number of states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Left {
    changes: u8,
    failures: u8,
    returns: u8,
    losses: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Job {
    revision: u8,
    is_enabled: bool,
    is_deleted: bool,
}

/// The run in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Run {
    /// Waits for an open run of the job.
    Waiting,
    /// Waits for a worker.
    Free,
    Given {
        revision: u8,
        was_current: bool,
    },
    Skipped,
    Ended,
}

/// The run at its worker. The number is the revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Worker {
    Nothing,
    Ordered(u8),
    Holds(u8),
    Runs(u8),
    /// The worker has reported that it has not started, and never will.
    GaveBack,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Seen {
    started_unasked: bool,
    started_replaced: bool,
    pause_took_manual: bool,
    starts: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Edit,
    Pause,
    Resume,
    Delete,
    Cancel,
    OtherRunEnds,
    Assign,
    SendOrder,
    LoseOrder,
    OrderArrives,
    Revoke,
    /// The worker is stopping, or is full.
    WorkerGivesBack,
    ProposeNotStarted,
    ApplyNotStarted,
    Start,
    Finish,
    Fail,
}

const STEPS: [Step; 17] = [
    Step::Edit,
    Step::Pause,
    Step::Resume,
    Step::Delete,
    Step::Cancel,
    Step::OtherRunEnds,
    Step::Assign,
    Step::SendOrder,
    Step::LoseOrder,
    Step::OrderArrives,
    Step::Revoke,
    Step::WorkerGivesBack,
    Step::ProposeNotStarted,
    Step::ApplyNotStarted,
    Step::Start,
    Step::Finish,
    Step::Fail,
];

impl World {
    /// Whether the job still wants the run.
    fn is_wanted(&self) -> bool {
        !self.job.is_deleted && !self.is_cancelled && (self.job.is_enabled || self.is_manual)
    }
}

#[derive(Clone, Debug)]
struct TakingBack {
    rules: Rules,
}

impl TakingBack {
    /// Takes a step. Returns false if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> bool {
        match step {
            Step::Edit | Step::Pause | Step::Resume | Step::Delete | Step::Cancel => return self.change(world, step),
            Step::OtherRunEnds if world.run == Run::Waiting => world.run = Run::Free,
            Step::Assign if world.run == Run::Free => {
                let revision = if self.rules.current_revision { world.job.revision } else { 0 };
                world.run = Run::Given { revision, was_current: revision == world.job.revision };
            }
            Step::SendOrder if world.worker == Worker::Nothing && world.proposed.is_none() => {
                let Run::Given { revision, .. } = world.run else { return false };
                world.worker = Worker::Ordered(if self.rules.revision_kept { revision } else { world.job.revision });
            }
            Step::ApplyNotStarted => return self.apply_not_started(world),
            _ => return self.take_at_worker(world, step),
        }
        true
    }

    /// The job is changed, or the run is cancelled.
    fn change(&self, world: &mut World, step: Step) -> bool {
        if world.left.changes == 0 || world.job.is_deleted {
            return false;
        }
        world.left.changes -= 1;
        match step {
            Step::Pause => world.job.is_enabled = false,
            Step::Resume => world.job.is_enabled = true,
            Step::Delete => world.job.is_deleted = true,
            Step::Cancel => world.is_cancelled = true,
            _ => {}
        }
        if step != Step::Cancel {
            world.job.revision += 1;
        }
        let takes_back = match step {
            Step::Pause => !world.is_manual || !self.rules.manual_stays,
            Step::Delete | Step::Cancel => true,
            _ => false,
        };
        if takes_back {
            self.take_back(world);
            world.seen.pause_took_manual |= world.is_manual && step == Step::Pause;
        }
        true
    }

    fn take_back(&self, world: &mut World) {
        match world.run {
            Run::Waiting | Run::Free if self.rules.ends_at_once => world.run = Run::Skipped,
            Run::Given { .. } if self.rules.proof => world.is_recalled = true,
            Run::Given { .. } => world.run = Run::Skipped,
            _ => {}
        }
    }

    /// The ledger learns that the run has not started, and never will.
    fn apply_not_started(&self, world: &mut World) -> bool {
        let Some(planned) = world.proposed.take() else { return false };
        let is_given = matches!(world.run, Run::Given { .. });
        let ruled = if world.is_recalled { Run::Skipped } else { Run::Free };
        if is_given {
            world.run = if self.rules.ruled_in_apply { ruled } else { planned };
        }
        world.is_recalled = false;
        true
    }

    fn take_at_worker(&self, world: &mut World, step: Step) -> bool {
        world.worker = match (step, world.worker) {
            (Step::LoseOrder, Worker::Ordered(_)) if world.left.losses > 0 => {
                world.left.losses -= 1;
                Worker::Nothing
            }
            (Step::OrderArrives, Worker::Ordered(revision)) => Worker::Holds(revision),
            (Step::Revoke, Worker::Nothing | Worker::Ordered(_) | Worker::Holds(_))
                if world.is_recalled && world.proposed.is_none() && matches!(world.run, Run::Given { .. }) =>
            {
                Worker::GaveBack
            }
            (Step::WorkerGivesBack, Worker::Holds(_)) if world.left.returns > 0 => {
                world.left.returns -= 1;
                Worker::GaveBack
            }
            (Step::ProposeNotStarted, Worker::GaveBack) => {
                world.proposed = Some(if world.is_recalled { Run::Skipped } else { Run::Free });
                Worker::Nothing
            }
            (Step::Start, Worker::Holds(revision)) => {
                let was_replaced = matches!(world.run, Run::Given { was_current: false, .. });
                world.seen.started_replaced |= was_replaced;
                world.seen.started_unasked |= !world.is_wanted() && !world.is_recalled;
                world.seen.starts += 1;
                Worker::Runs(revision)
            }
            (Step::Finish, Worker::Runs(_)) => {
                world.run = Run::Ended;
                Worker::Nothing
            }
            (Step::Fail, Worker::Runs(_)) if world.left.failures > 0 => {
                world.left.failures -= 1;
                let is_repeated = world.is_wanted() || !self.rules.no_retry;
                (world.run, world.is_recalled) = (if is_repeated { Run::Free } else { Run::Ended }, false);
                Worker::Nothing
            }
            _ => return false,
        };
        true
    }
}

impl Model for TakingBack {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let start = |run, is_manual| World {
            job: Job { revision: 0, is_enabled: true, is_deleted: false },
            run,
            worker: Worker::Nothing,
            proposed: None,
            is_manual,
            is_cancelled: false,
            is_recalled: false,
            left: Left { changes: 3, failures: 1, returns: 1, losses: 1 },
            seen: Seen::default(),
        };
        vec![start(Run::Waiting, false), start(Run::Waiting, true)]
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        steps.extend(STEPS);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).then_some(next)
    }

    fn properties(&self) -> Vec<Property<TakingBack>> {
        vec![
            Property::always(SKIPPED_STAYS, |_, world: &World| !matches!((world.run, world.worker), (Run::Skipped, Worker::Runs(_)))),
            Property::always(NOTHING_AFTER, |_, world: &World| !world.seen.started_unasked),
            Property::always(NOT_REPLACED, |_, world: &World| !world.seen.started_replaced),
            Property::always(TRUE_RECORD, |_, world: &World| match (world.run, world.worker) {
                (Run::Given { revision, .. }, Worker::Runs(running)) => running == revision,
                _ => true,
            }),
            Property::always(MANUAL_STAYS, |_, world: &World| !world.seen.pause_took_manual),
            Property::sometimes("a run is taken back from its worker", |_, world: &World| {
                world.run == Run::Skipped && world.left.returns == 1 && world.left.losses == 0
            }),
            Property::sometimes("a run starts although it was asked back", |_, world: &World| {
                world.is_recalled && matches!(world.worker, Worker::Runs(_))
            }),
            Property::sometimes("a run that its worker gave back starts by a newer revision", |_, world: &World| {
                world.left.returns == 0 && world.left.failures == 1 && matches!(world.worker, Worker::Runs(1..))
            }),
            Property::sometimes("a failed run starts again", |_, world: &World| world.seen.starts == 2),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(TakingBack { rules: ALL }, 6_000);
}

fn breaks_without(promise: &'static str, without: fn(&mut Rules)) {
    let mut rules = ALL;
    without(&mut rules);
    breaks(TakingBack { rules }, promise);
}

#[test]
fn without_proof() {
    breaks_without(SKIPPED_STAYS, |rules| rules.proof = false);
}

#[test]
fn without_ends_at_once() {
    breaks_without(NOTHING_AFTER, |rules| rules.ends_at_once = false);
}

#[test]
fn without_ruled_in_apply() {
    breaks_without(NOTHING_AFTER, |rules| rules.ruled_in_apply = false);
}

#[test]
fn without_no_retry() {
    breaks_without(NOTHING_AFTER, |rules| rules.no_retry = false);
}

#[test]
fn without_manual_stays() {
    breaks_without(MANUAL_STAYS, |rules| rules.manual_stays = false);
}

#[test]
fn without_current_revision() {
    breaks_without(NOT_REPLACED, |rules| rules.current_revision = false);
}

#[test]
fn without_revision_kept() {
    breaks_without(TRUE_RECORD, |rules| rules.revision_kept = false);
}
