//! A fan-out (PROTOCOL I3): one part for each of four workers, two at a time, with two attempts each and `failures_max: 0`. Workers can
//! become silent before or after they start their parts.

use stateright::Property;

const ONE_RESULT: &str = "the next step starts after all parts";
const WINDOW: &str = "no more commands than `parallel_max` run at once";
const HALTS: &str = "no part is assigned after a failure";
const PINNED: &str = "no worker runs the command for two parts";

#[derive(Clone, Debug)]
struct Rules {
    /// I3: the fan-out ends when all parts have ended.
    awaits_all: bool,
    /// I3: an unreachable part counts for the window.
    counts_unreachable: bool,
    /// I3: so does a part that waits for a retry.
    counts_retries: bool,
    /// I3: pending parts are skipped after too many failures.
    halts: bool,
    /// I3: released parts are then taken back.
    takes_back: bool,
    /// I3: a part is assigned only to its worker.
    pinned: bool,
}

const PARTS: usize = 4;
const PARALLEL_MAX: usize = 2;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    parts: [Part; PARTS],
    is_retried: [bool; PARTS],
    /// The parts that each worker has run, as bits.
    ran: [u8; PARTS],
    has_result: bool,
    has_assigned_late: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Part {
    #[default]
    Pending,
    Released,
    AwaitsRetry,
    Running,
    Unreachable,
    Succeeded,
    Failed,
    Halted,
}

use Part::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Spread,
    Assign { part: usize, worker: usize },
    MissDeadline(usize),
    LoseContact(usize),
    Succeed(usize),
    Fail(usize),
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        use Step::*;
        let assignments = |part| (0..PARTS).map(move |worker| Assign { part, worker });
        (0..PARTS).flat_map(move |it| assignments(it).chain([MissDeadline(it), LoseContact(it), Succeed(it), Fail(it)])).chain([Spread])
    }
}

impl World {
    fn count(&self, states: &[Part]) -> usize {
        self.parts.iter().filter(|part| states.contains(part)).count()
    }

    fn ended(&self) -> usize {
        self.count(&[Succeeded, Failed, Halted])
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let parts = &mut world.parts;
        match step {
            Step::Spread => {}
            Step::Assign { part, worker } if matches!(parts[part], Released | AwaitsRetry) && (part == worker || !self.pinned) => {
                parts[part] = Running;
                world.ran[worker] |= 1 << part;
                world.has_assigned_late |= parts.contains(&Failed);
            }
            Step::MissDeadline(part) if parts[part] == Released => parts[part] = Failed,
            Step::LoseContact(part) if parts[part] == Running => parts[part] = Unreachable,
            Step::Succeed(part) if matches!(parts[part], Running | Unreachable) => parts[part] = Succeeded,
            Step::Fail(part) if matches!(parts[part], Running | Unreachable) => {
                parts[part] = if std::mem::replace(&mut world.is_retried[part], true) { Failed } else { AwaitsRetry };
            }
            _ => return None,
        }
        self.advance(world);
        Some(())
    }

    /// The rest of each entry.
    fn advance(&self, world: &mut World) {
        let is_halted = self.halts && world.parts.contains(&Failed);
        for part in 0..PARTS {
            let open = world.count(&[Released, Running])
                + usize::from(self.counts_unreachable) * world.count(&[Unreachable])
                + usize::from(self.counts_retries) * world.count(&[AwaitsRetry]);
            world.parts[part] = match world.parts[part] {
                Pending if is_halted => Halted,
                Released | AwaitsRetry if is_halted && self.takes_back => Halted,
                Pending if open < PARALLEL_MAX => Released,
                same => same,
            };
        }
        world.has_result = world.ended() >= if self.awaits_all { PARTS } else { 1 };
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(ONE_RESULT, |_, world: &World| world.has_result == (world.ended() == PARTS)),
            Property::always(WINDOW, |_, world: &World| world.count(&[Running, Unreachable]) <= PARALLEL_MAX),
            Property::always(HALTS, |_, world: &World| !world.has_assigned_late),
            Property::always(PINNED, |_, world: &World| world.ran.iter().all(|parts| parts.count_ones() <= 1)),
            Property::sometimes("all parts succeed", |_, world: &World| world.parts == [Succeeded; PARTS]),
            Property::sometimes("a rollout ends at its first worker", |_, world: &World| world.has_result && world.ran == [1, 0, 0, 0]),
        ]
    }
}

model! {
    at least 1_000 states;
    without_awaits_all: awaits_all breaks ONE_RESULT;
    without_counts_unreachable: counts_unreachable breaks WINDOW;
    without_counts_retries: counts_retries breaks WINDOW;
    without_halts: halts breaks HALTS;
    without_takes_back: takes_back breaks HALTS;
    without_pinned: pinned breaks PINNED;
}
