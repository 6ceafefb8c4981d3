//! Kept runs (PROTOCOL D3, E6): a command runs while its worker ends and returns, and while leaders change.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const ONE_PLACE: &str = "a run or its next attempt goes to another worker only when its command is dead";
const AWAITED: &str = "the run of a worker that has ended within its lease is given up only when its command is dead";
const KNOWN: &str = "a worker that has taken a run over, and has a session, runs no command that the ledger has closed";

#[derive(Clone, Debug)]
struct Rules {
    /// E6: the next worker names the kept run when it opens its session.
    named: bool,
    /// E6: it kills the run if the ledger has closed it.
    closed_is_killed: bool,
    /// E6: the guardian stops the run if no worker comes.
    stopped_in_time: bool,
    /// E6: the lease also lapses without a worker.
    lease_lapses: bool,
    /// D3: giving up waits for the time to keep.
    waits_for_keeping: bool,
    /// D3: and for the kill grace.
    waits_for_grace: bool,
    /// D3: the time to keep is in the ledger, not in the leader's memory.
    committed: bool,
}

const ALL: Rules = Rules {
    named: true,
    closed_is_killed: true,
    stopped_in_time: true,
    lease_lapses: true,
    waits_for_keeping: true,
    waits_for_grace: true,
    committed: true,
};

type Tick = u8;
const LEASE: Tick = 2;
const KEEP: Tick = 3;
const GRACE: Tick = 2;
const END: Tick = 12;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    now: Tick,
    /// `on_worker_lost: retry`.
    retries: bool,
    worker: Worker,
    lease_end: Tick,
    /// When the command gets SIGKILL. It ignores SIGTERM.
    dead_at: Tick,
    session_ended_at: Option<Tick>,
    run: Run,
    leader_knows_keeping: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Worker {
    /// It has opened a session. It may be cut off since.
    Joined,
    Away {
        since: Tick,
    },
    /// It has taken the run over, and has no session yet.
    Back,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Run {
    Open,
    Elsewhere,
    GivenUp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Tick,
    Grant,
    WorkerEnds,
    TakeOver,
    OpenSession,
    EndSession,
    NewLeader,
    NextAttempt,
    /// By `lost_after_s` or `worker forget`.
    GiveUp,
}

impl World {
    fn is_alive(&self) -> bool {
        self.now < self.dead_at
    }
}

impl Model for Rules {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let (worker, run) = (Worker::Joined, Run::Open);
        let world = |retries| World {
            now: 0,
            retries,
            worker,
            lease_end: LEASE,
            dead_at: Tick::MAX,
            session_ended_at: None,
            run,
            leader_knows_keeping: true,
        };
        vec![world(false), world(true)]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        let is_away = matches!(world.worker, Worker::Away { .. });
        let has_waited = |wait| world.run == Run::Open && world.session_ended_at.is_some_and(|at| world.now >= at + wait);
        let wait = KEEP * Tick::from(self.waits_for_keeping && world.leader_knows_keeping) + GRACE * Tick::from(self.waits_for_grace);
        let possible = [
            (Step::Tick, world.now < END),
            (Step::Grant, world.worker == Worker::Joined && world.now < world.lease_end),
            (Step::WorkerEnds, !is_away),
            (Step::TakeOver, is_away),
            (Step::OpenSession, world.worker == Worker::Back),
            (Step::EndSession, world.session_ended_at.is_none() && world.now >= world.lease_end),
            (Step::NewLeader, true),
            (Step::NextAttempt, world.retries && has_waited(GRACE)),
            (Step::GiveUp, has_waited(wait)),
        ];
        steps.extend(possible.into_iter().filter_map(|(step, is_possible)| is_possible.then_some(step)));
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        match step {
            Step::Tick => {
                next.now += 1;
                let is_left = self.stopped_in_time && matches!(world.worker, Worker::Away { since } if next.now >= since + KEEP);
                let has_lapsed = next.now >= world.lease_end && (self.lease_lapses || world.worker == Worker::Joined);
                if is_left || world.retries && has_lapsed {
                    next.dead_at = world.dead_at.min(next.now + GRACE);
                }
            }
            Step::Grant => next.lease_end = world.now + LEASE,
            Step::WorkerEnds => next.worker = Worker::Away { since: world.now },
            Step::TakeOver => next.worker = Worker::Back,
            Step::OpenSession => {
                (next.worker, next.lease_end, next.session_ended_at) = (Worker::Joined, world.now + LEASE, None);
                next.leader_knows_keeping = true;
                match world.run {
                    // A whole journal that does not name the run proves that it has not started (D1).
                    Run::Open if !self.named => next.run = Run::Elsewhere,
                    Run::GivenUp if self.closed_is_killed => next.dead_at = world.dead_at.min(world.now),
                    _ => {}
                }
            }
            Step::EndSession => next.session_ended_at = Some(world.now),
            Step::NewLeader => next.leader_knows_keeping = self.committed,
            Step::NextAttempt => next.run = Run::Elsewhere,
            Step::GiveUp => next.run = Run::GivenUp,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Rules>> {
        vec![
            Property::always(ONE_PLACE, |_, world: &World| world.run != Run::Elsewhere || !world.is_alive()),
            Property::always(AWAITED, |_, world: &World| {
                let has_ended = matches!(world.worker, Worker::Away { since } if since <= world.lease_end);
                !has_ended || world.run != Run::GivenUp || !world.is_alive()
            }),
            Property::always(KNOWN, |_, world: &World| world.session_ended_at.is_some() || world.run != Run::GivenUp || !world.is_alive()),
            Property::sometimes("a run outlives its worker and its session", |_, world: &World| {
                world.worker == Worker::Back && world.session_ended_at.is_some() && world.run == Run::Open && world.dead_at == Tick::MAX
            }),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(ALL, 1_000);
}

#[test]
fn without_named() {
    breaks(Rules { named: false, ..ALL }, ONE_PLACE);
}

#[test]
fn without_closed_is_killed() {
    breaks(Rules { closed_is_killed: false, ..ALL }, KNOWN);
}

#[test]
fn without_stopped_in_time() {
    breaks(Rules { stopped_in_time: false, ..ALL }, AWAITED);
}

#[test]
fn without_lease_lapses() {
    breaks(Rules { lease_lapses: false, ..ALL }, ONE_PLACE);
}

#[test]
fn without_waits_for_keeping() {
    breaks(Rules { waits_for_keeping: false, ..ALL }, AWAITED);
}

#[test]
fn without_waits_for_grace() {
    breaks(Rules { waits_for_grace: false, ..ALL }, AWAITED);
}

#[test]
fn without_committed() {
    breaks(Rules { committed: false, ..ALL }, AWAITED);
}
