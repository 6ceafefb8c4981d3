//! Two locks with one place each (PROTOCOL I6, I7), and four jobs of one priority that fire again and again. Two of them name both locks,
//! in opposite order. Workers become silent or decline runs, leaders change, and the last job may lose its only worker.

use stateright::Property;

const EXCLUSIVE: &str = "no two commands have the same lock";
const NO_LEAK: &str = "no lock stays held without a run";
const GOES_ON: &str = "if nothing runs, a waiting run that has a worker can go on";
const FAIR: &str = "no run loses a lock to one that came later, so each gets its turn";

#[derive(Clone, Debug)]
struct Rules {
    /// I6: the end of the assignment frees the locks, not a command of its own.
    assignment_is_lock: bool,
    /// I6: a run takes all its locks or none.
    all_or_none: bool,
    /// I6: an unreachable run keeps its locks.
    silence_keeps: bool,
    /// I6: `apply` checks the room, whatever the leader has seen.
    apply_checks: bool,
    /// I7: the first run in a line reserves its place.
    reserves: bool,
    /// I7: a run without a worker reserves nothing.
    only_with_worker: bool,
}

/// The locks of each job in the order of its list, as bits.
const LOCKS: [[u8; 2]; 4] = [[1, 1], [2, 2], [1, 2], [2, 1]];
const PICKY: usize = 3;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    /// The waiting jobs, by the start of their wait.
    gate: Vec<usize>,
    is_running: [bool; 4],
    held: [u8; 4],
    /// In the leader's memory: the locks of these jobs still need an entry that frees them.
    unfreed: [bool; 4],
    /// An admission that is on its way to `apply`.
    proposed: Option<usize>,
    is_worker_gone: bool,
    has_passed_over: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Fire(usize),
    Admit(usize),
    Propose(usize),
    ApplyProposal,
    LoseContact(usize),
    CloseOrDecline(usize),
    Free(usize),
    Takeover,
    WorkerComesOrGoes,
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        use Step::*;
        let of = |job| [Fire(job), Admit(job), Propose(job), LoseContact(job), CloseOrDecline(job), Free(job)];
        (0..4).flat_map(of).chain([ApplyProposal, Takeover, WorkerComesOrGoes])
    }
}

fn locks(job: usize) -> u8 {
    LOCKS[job][0] | LOCKS[job][1]
}

impl World {
    fn has_worker(&self, job: usize) -> bool {
        job != PICKY || !self.is_worker_gone
    }

    fn has_room(&self, locks: u8) -> bool {
        self.held.iter().all(|held| held & locks == 0)
    }

    fn ahead_of(&self, job: usize) -> impl Iterator<Item = usize> {
        self.gate.iter().copied().take_while(move |other| *other != job)
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::Fire(job) if !world.gate.contains(&job) && !world.is_running[job] && world.held[job] == 0 => world.gate.push(job),
            Step::Admit(job) if self.may_admit(world, job) => {
                let passes = world.ahead_of(job).any(|other| world.has_worker(other) && locks(other) & locks(job) != 0);
                world.has_passed_over |= passes;
                self.assign(world, job);
            }
            Step::Propose(job) if world.proposed.is_none() && self.may_admit(world, job) => world.proposed = Some(job),
            Step::ApplyProposal => {
                let job = world.proposed.take()?;
                if world.has_room(self.wanted(world, job)) || !self.apply_checks {
                    self.assign(world, job);
                }
            }
            Step::LoseContact(job) if world.is_running[job] && !self.silence_keeps => world.held[job] = 0,
            Step::CloseOrDecline(job) if world.is_running[job] => {
                world.is_running[job] = false;
                if self.assignment_is_lock { world.held[job] = 0 } else { world.unfreed[job] = true }
            }
            Step::Free(job) if world.unfreed[job] => (world.held[job], world.unfreed[job]) = (0, false),
            Step::Takeover => (world.unfreed, world.proposed) = Default::default(),
            Step::WorkerComesOrGoes => world.is_worker_gone ^= true,
            _ => return None,
        }
        Some(())
    }

    /// The locks that the job takes next.
    fn wanted(&self, world: &World, job: usize) -> u8 {
        if self.all_or_none { locks(job) } else { LOCKS[job][usize::from(world.held[job] != 0)] }
    }

    fn may_admit(&self, world: &World, job: usize) -> bool {
        let wanted = self.wanted(world, job);
        let mut reserving = world.ahead_of(job).filter(|other| self.reserves && (world.has_worker(*other) || !self.only_with_worker));
        let is_free = world.has_room(wanted) && reserving.all(|other| self.wanted(world, other) & wanted == 0);
        world.gate.contains(&job) && world.has_worker(job) && is_free
    }

    fn assign(&self, world: &mut World, job: usize) {
        world.proposed.take_if(|proposed| *proposed == job);
        world.held[job] |= self.wanted(world, job);
        if world.held[job] == locks(job) {
            world.gate.retain(|other| *other != job);
            world.is_running[job] = true;
        }
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(EXCLUSIVE, |_, world: &World| {
                [1, 2].iter().all(|lock| (0..4).filter(|job| world.is_running[*job] && locks(*job) & lock != 0).count() <= 1)
            }),
            Property::always(NO_LEAK, |_, world: &World| (0..4).all(|it| world.held[it] == 0 || world.is_running[it] || world.unfreed[it])),
            Property::always(GOES_ON, |rules: &Rules, world: &World| {
                let is_waiting = world.gate.iter().any(|job| world.has_worker(*job));
                !is_waiting || world.is_running.contains(&true) || (0..4).any(|job| rules.may_admit(world, job))
            }),
            Property::always(FAIR, |_, world: &World| !world.has_passed_over),
            Property::sometimes("runs with different locks run at once", |_, world: &World| world.held == [1, 2, 0, 0]),
        ]
    }
}

model! {
    at least 300 states;
    without_assignment_is_lock: assignment_is_lock breaks NO_LEAK;
    without_all_or_none: all_or_none breaks GOES_ON;
    without_silence_keeps: silence_keeps breaks EXCLUSIVE;
    without_apply_checks: apply_checks breaks EXCLUSIVE;
    without_reserves: reserves breaks FAIR;
    without_only_with_worker: only_with_worker breaks GOES_ON;
}
