//! An application sets a timer, and then replaces or deletes it (PROTOCOL M1 to M3, M5). It may repeat its last `PUT`, and a controller may
//! forward any request again, much later. A stranger tries to delete the timer.

use stateright::Property;

const ONCE: &str = "each version starts at most once";
const NOT_EARLY: &str = "no version starts before its time";
const CERTAIN: &str = "a version never starts if its replacement or deletion was confirmed";
const KEPT: &str = "an accepted version waits or has started, unless its owner has changed it";

#[derive(Clone, Debug)]
struct Rules {
    /// M1: the entry that opens the run also takes the timer from the queue.
    release_is_atomic: bool,
    /// M1: the worker gets the run ahead, and waits for its time.
    worker_waits: bool,
    /// M2: a change is too late once a worker has the run.
    staged_is_too_late: bool,
    /// M3: the ledger remembers an ended timer.
    remembers_ended: bool,
    /// M3: a time is refused once the ledger may have forgotten it.
    refuses_old_times: bool,
    /// M3: the ledger knows a request that is forwarded again.
    remembers_requests: bool,
    /// M5: only the owner changes a timer.
    checks_owner: bool,
}

/// Version 0 is the original and 1 the replacement. These are their times.
const DUE: [u8; 2] = [1, 2];
/// A time may be this far in the past.
const PAST: u8 = 1;
const TIME_MAX: u8 = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Answer {
    #[default]
    None,
    Accepted,
    Withdrawn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Run {
    Staged(usize),
    Started(usize),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    now: u8,
    waiting: Option<usize>,
    run: Option<Run>,
    ended: [bool; 2],
    answers: [Answer; 2],
    starts: [u8; 2],
    was_early: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Put(usize),
    ForwardAgain(usize),
    Forget(usize),
    Delete,
    StrangerDeletes,
    Release,
    Start,
    End,
    Tick,
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        let of_versions = (0..2).flat_map(|version| [Step::Put, Step::ForwardAgain, Step::Forget].map(|step| step(version)));
        of_versions.chain([Step::Delete, Step::StrangerDeletes, Step::Release, Step::Start, Step::End, Step::Tick])
    }
}

impl World {
    /// The version that has the key.
    fn current(&self) -> Option<usize> {
        self.waiting.or(self.run.map(|(Run::Staged(version) | Run::Started(version))| version))
    }

    fn is_old(&self, version: usize) -> bool {
        self.now > DUE[version] + PAST
    }
}

impl Rules {
    /// Takes a step. None if it is not possible, or changes nothing.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match (step, world.run) {
            (Step::Put(version), _) if world.answers[version] != Answer::Withdrawn => {
                if let Some(replaced) = self.put(world, version)? {
                    world.answers[replaced] = Answer::Withdrawn;
                }
                world.answers[version] = Answer::Accepted;
            }
            (Step::ForwardAgain(version), _) if world.answers[version] != Answer::None && !self.remembers_requests => {
                self.put(world, version)?;
            }
            (Step::Delete, _) => world.answers[self.remove(world)?] = Answer::Withdrawn,
            (Step::StrangerDeletes, _) if !self.checks_owner => _ = self.remove(world)?,
            (Step::Release, None) => {
                world.run = Some(Run::Staged(world.waiting.filter(|version| DUE[*version] <= world.now + 1)?));
                world.waiting.take_if(|_| self.release_is_atomic);
            }
            (Step::Start, Some(Run::Staged(version))) if world.now >= DUE[version] || !self.worker_waits => {
                world.run = Some(Run::Started(version));
                world.starts[version] += 1;
                world.was_early |= world.now < DUE[version];
            }
            (Step::End, Some(Run::Started(version))) => {
                world.run = None;
                world.ended[version] = self.remembers_ended;
            }
            (Step::Forget(version), _) if world.is_old(version) => world.ended[version] = false,
            (Step::Tick, _) if world.now < TIME_MAX => world.now += 1,
            _ => return None,
        }
        Some(())
    }

    /// Returns the version that it has replaced. None after a refusal or a repetition.
    fn put(&self, world: &mut World, version: usize) -> Option<Option<usize>> {
        if world.current() == Some(version) || world.ended[version] || self.refuses_old_times && world.is_old(version) {
            return None;
        }
        let replaced = if world.current().is_some() { Some(self.remove(world)?) } else { None };
        world.waiting = Some(version);
        Some(replaced)
    }

    fn remove(&self, world: &mut World) -> Option<usize> {
        match world.run {
            None => world.waiting.take(),
            Some(Run::Staged(version)) if !self.staged_is_too_late => Some(version),
            Some(_) => None,
        }
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(ONCE, |_, world: &World| world.starts.iter().all(|starts| *starts <= 1)),
            Property::always(NOT_EARLY, |_, world: &World| !world.was_early),
            Property::always(CERTAIN, |_, world: &World| (0..2).all(|it| world.answers[it] != Answer::Withdrawn || world.starts[it] == 0)),
            Property::always(KEPT, |_, world: &World| {
                (0..2).all(|it| world.answers[it] != Answer::Accepted || world.current() == Some(it) || world.starts[it] > 0)
            }),
            Property::sometimes("a replacement starts", |_, world: &World| world.answers[0] == Answer::Withdrawn && world.starts[1] == 1),
            Property::sometimes("a key is used again after its end", |_, world: &World| world.starts == [1, 1]),
        ]
    }
}

model! {
    at least 100 states;
    without_release_is_atomic: release_is_atomic breaks ONCE;
    without_worker_waits: worker_waits breaks NOT_EARLY;
    without_staged_is_too_late: staged_is_too_late breaks CERTAIN;
    without_remembers_ended: remembers_ended breaks ONCE;
    without_refuses_old_times: refuses_old_times breaks ONCE;
    without_remembers_requests: remembers_requests breaks CERTAIN;
    without_checks_owner: checks_owner breaks KEPT;
}
