//! Overlap (PROTOCOL B7, B8): three fires of a job whose runs must not overlap.
//!
//! Two fires at a time are decided ahead, by a leader that does not see other launches in progress. Manual runs are the same. Runs have any
//! duration, fail and are retried, or are unreachable with their worker, which returns or not.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const ALONE: &str = "no two runs of the job are alive at once";
const IN_ORDER: &str = "no fire starts after a later one";
const NEWEST_WINS: &str = "no fire starts while a later one waits to replace it";
const NOT_EARLY: &str = "no run is ended before the instant of the fire that replaces it";
const RULED_ON: &str = "in the end every fire has launched or is skipped, unless it is queued behind an unreachable run";

#[derive(Clone, Debug)]
struct Rules {
    /// B7: `apply` defers a launch while a run is open, whatever its proposer saw.
    checked_in_apply: bool,
    /// B7: runs that are staged, unreachable or wait for a retry are open, too.
    all_open_count: bool,
    /// B7: later fires wait behind a waiting one.
    waits_in_turn: bool,
    /// B7: the queue is in the ledger, not in the leader's memory.
    queue_in_ledger: bool,
    /// B8: a run is replaced at the instant of the new fire, not at its decision.
    replaced_at_instant: bool,
    /// B8: the new run launches after the end of the old one.
    replaced_after_end: bool,
    /// B8: if several fires could replace a run, the newest one does.
    newest_wins: bool,
    /// B8: a run is not replaced if its worker can't be told to end it.
    unreachable_stays: bool,
}

const ALL: Rules = Rules {
    checked_in_apply: true,
    all_open_count: true,
    waits_in_turn: true,
    queue_in_ledger: true,
    replaced_at_instant: true,
    replaced_after_end: true,
    newest_wins: true,
    unreachable_stays: true,
};

/// The job's `overlap`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Overlap {
    Skip,
    QueueOne,
    Replace,
}

/// Fire 0 is due at 1, fire 1 at 2, fire 2 at 3.
type Tick = usize;
const FIRES: usize = 3;
const LOOKAHEAD: Tick = 1;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    now: Tick,
    fires: [Fire; FIRES],
    /// Fires whose launches are proposed but not applied.
    log: Vec<usize>,
    left: Left,
    seen: Seen,
}

/// How often each event can still happen. Limits the number of states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Left {
    takeovers: u8,
    failures: u8,
    losses: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Seen {
    ended_early: bool,
    started_out_of_order: bool,
    started_replaced: bool,
    last_start: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Fire {
    Undecided,
    /// It is resolved at its instant.
    Deferred,
    Queued,
    /// The open run was asked to end.
    Replacing,
    Open(Run),
    Skipped,
    Ended,
    /// Decided, but lost with the leader (only without `queue_in_ledger`).
    Forgotten,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Run {
    Staged,
    Running,
    /// It runs, but its worker is silent.
    Unreachable,
    /// It has failed, and waits for its retry.
    BackOff,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Tick,
    Decide(usize),
    Apply,
    /// The leader resolves a waiting fire.
    Rule(usize),
    TakeOver,
    Start(usize),
    End(usize),
    Fail(usize),
    WorkerLost(usize),
    WorkerBack(usize),
}

#[derive(Clone, Debug)]
struct Overlaps {
    rules: Rules,
    overlap: Overlap,
}

impl Fire {
    fn waits(self) -> bool {
        matches!(self, Fire::Deferred | Fire::Queued | Fire::Replacing)
    }
}

impl Overlaps {
    /// Whether the ledger sees an open run.
    fn has_open(&self, world: &World) -> bool {
        world.fires.iter().any(|fire| match fire {
            Fire::Open(Run::Running) => true,
            Fire::Open(_) => self.rules.all_open_count,
            _ => false,
        })
    }

    /// Takes a step. Returns false if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> bool {
        match step {
            Step::Tick if world.now < FIRES => world.now += 1,
            Step::Decide(fire) => {
                let is_next = fire == 0 || world.fires[fire - 1] != Fire::Undecided || world.log.contains(&(fire - 1));
                let is_due = fire < world.now + LOOKAHEAD;
                if world.fires[fire] != Fire::Undecided || !is_next || !is_due || world.log.contains(&fire) || world.log.len() == 2 {
                    return false;
                }
                world.log.push(fire);
            }
            Step::Apply if !world.log.is_empty() => {
                let fire = world.log.remove(0);
                let has_waiting = world.fires.iter().any(|fire| fire.waits()) && self.rules.waits_in_turn;
                let is_blocked = (self.has_open(world) || has_waiting) && self.rules.checked_in_apply;
                world.fires[fire] = if is_blocked { Fire::Deferred } else { Fire::Open(Run::Staged) };
            }
            Step::Rule(fire) if world.fires[fire].waits() => return self.rule(world, fire),
            Step::TakeOver if world.left.takeovers > 0 => {
                world.left.takeovers -= 1;
                world.log.clear();
                if !self.rules.queue_in_ledger {
                    world.fires.iter_mut().filter(|fire| **fire == Fire::Queued).for_each(|fire| *fire = Fire::Forgotten);
                }
            }
            Step::Start(fire) | Step::End(fire) | Step::Fail(fire) | Step::WorkerLost(fire) | Step::WorkerBack(fire) => {
                let Fire::Open(run) = world.fires[fire] else { return false };
                return self.take_at_worker(world, step, fire, run);
            }
            _ => return false,
        }
        true
    }

    /// Decides about a waiting fire by the job's `overlap`.
    fn rule(&self, world: &mut World, fire: usize) -> bool {
        let has_earlier = world.fires[..fire].iter().any(|fire| fire.waits()) && self.rules.waits_in_turn;
        let has_come = fire < world.now;
        let is_unreachable = world.fires.contains(&Fire::Open(Run::Unreachable)) && self.rules.unreachable_stays;
        world.fires[fire] = match (self.overlap, world.fires[fire]) {
            _ if !self.has_open(world) && !has_earlier => Fire::Open(Run::Staged),
            _ if !self.has_open(world) => return false,
            (Overlap::Skip, _) if has_come => Fire::Skipped,
            (Overlap::QueueOne, Fire::Deferred) if has_come && world.fires.contains(&Fire::Queued) => Fire::Skipped,
            (Overlap::QueueOne, Fire::Deferred) if has_come => Fire::Queued,
            (Overlap::Replace, _) if has_come && is_unreachable => Fire::Skipped,
            (Overlap::Replace, Fire::Deferred) if has_come || !self.rules.replaced_at_instant => return self.replace(world, fire),
            _ => return false,
        };
        true
    }

    /// Asks the open run to end. If it has not started, it ends immediately.
    fn replace(&self, world: &mut World, fire: usize) -> bool {
        world.seen.ended_early |= fire >= world.now;
        for other in &mut world.fires {
            match other {
                Fire::Open(Run::Staged | Run::BackOff) => *other = Fire::Ended,
                Fire::Deferred | Fire::Replacing if self.rules.newest_wins => *other = Fire::Skipped,
                _ => {}
            }
        }
        world.fires[fire] = if self.rules.replaced_after_end { Fire::Replacing } else { Fire::Open(Run::Staged) };
        true
    }

    fn take_at_worker(&self, world: &mut World, step: Step, fire: usize, run: Run) -> bool {
        let is_replaced = world.fires[fire + 1..].contains(&Fire::Replacing);
        world.fires[fire] = match (step, run) {
            (Step::Start(_), Run::Staged | Run::BackOff) if fire < world.now => {
                world.seen.started_out_of_order |= fire < world.seen.last_start;
                world.seen.started_replaced |= is_replaced;
                world.seen.last_start = fire;
                Fire::Open(Run::Running)
            }
            (Step::End(_), Run::Running) => Fire::Ended,
            (Step::Fail(_), Run::Running) if world.left.failures > 0 => {
                world.left.failures -= 1;
                if is_replaced { Fire::Ended } else { Fire::Open(Run::BackOff) }
            }
            (Step::WorkerLost(_), Run::Running) if world.left.losses > 0 => {
                world.left.losses -= 1;
                Fire::Open(Run::Unreachable)
            }
            (Step::WorkerBack(_), Run::Unreachable) => Fire::Open(Run::Running),
            _ => return false,
        };
        true
    }

    fn steps() -> impl Iterator<Item = Step> {
        let of_fires: [fn(usize) -> Step; 7] =
            [Step::Decide, Step::Rule, Step::Start, Step::End, Step::Fail, Step::WorkerLost, Step::WorkerBack];
        [Step::Tick, Step::Apply, Step::TakeOver].into_iter().chain((0..FIRES).flat_map(move |fire| of_fires.map(|step| step(fire))))
    }

    /// Nothing more can happen, unless a worker returns.
    fn is_over(&self, world: &World) -> bool {
        Overlaps::steps().filter(|step| !matches!(step, Step::WorkerBack(_))).all(|step| self.next_state(world, step).is_none())
    }
}

impl Model for Overlaps {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let left = Left { takeovers: 1, failures: 1, losses: 1 };
        vec![World { now: 0, fires: [Fire::Undecided; FIRES], log: Vec::new(), left, seen: Seen::default() }]
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        steps.extend(Overlaps::steps());
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Overlaps>> {
        vec![
            Property::always(ALONE, |_, world: &World| {
                world.fires.iter().filter(|fire| matches!(fire, Fire::Open(Run::Running | Run::Unreachable))).count() < 2
            }),
            Property::always(IN_ORDER, |_, world: &World| !world.seen.started_out_of_order),
            Property::always(NEWEST_WINS, |_, world: &World| !world.seen.started_replaced),
            Property::always(NOT_EARLY, |_, world: &World| !world.seen.ended_early),
            Property::always(RULED_ON, |model: &Overlaps, world: &World| {
                let is_excused = world.fires.contains(&Fire::Open(Run::Unreachable));
                let is_ruled_on = |fire: &Fire| match fire {
                    Fire::Open(_) | Fire::Skipped | Fire::Ended => true,
                    Fire::Queued => is_excused,
                    _ => false,
                };
                world.fires.iter().all(is_ruled_on) || !model.is_over(world)
            }),
        ]
    }
}

fn breaks_without(promise: &'static str, overlap: Overlap, without: fn(&mut Rules)) {
    let mut rules = ALL;
    without(&mut rules);
    breaks(Overlaps { rules, overlap }, promise);
}

#[test]
fn skip_holds() {
    holds(Overlaps { rules: ALL, overlap: Overlap::Skip }, 900);
}

#[test]
fn queue_one_holds() {
    holds(Overlaps { rules: ALL, overlap: Overlap::QueueOne }, 900);
}

#[test]
fn replace_holds() {
    holds(Overlaps { rules: ALL, overlap: Overlap::Replace }, 1_000);
}

#[test]
fn without_checked_in_apply() {
    breaks_without(ALONE, Overlap::Skip, |rules| rules.checked_in_apply = false);
}

#[test]
fn without_all_open_count() {
    breaks_without(ALONE, Overlap::Skip, |rules| rules.all_open_count = false);
}

#[test]
fn without_waits_in_turn() {
    breaks_without(IN_ORDER, Overlap::QueueOne, |rules| rules.waits_in_turn = false);
}

#[test]
fn without_queue_in_ledger() {
    breaks_without(RULED_ON, Overlap::QueueOne, |rules| rules.queue_in_ledger = false);
}

#[test]
fn without_replaced_at_instant() {
    breaks_without(NOT_EARLY, Overlap::Replace, |rules| rules.replaced_at_instant = false);
}

#[test]
fn without_replaced_after_end() {
    breaks_without(ALONE, Overlap::Replace, |rules| rules.replaced_after_end = false);
}

#[test]
fn without_newest_wins() {
    breaks_without(NEWEST_WINS, Overlap::Replace, |rules| rules.newest_wins = false);
}

#[test]
fn without_unreachable_stays() {
    breaks_without(RULED_ON, Overlap::Replace, |rules| rules.unreachable_stays = false);
}
