//! A flow with `same_worker`, in up to three rounds (PROTOCOL I10 to I12). Its root fetches a file onto its worker, or is idle. Then
//! `load` reads that file, and a step with `flow_end` removes it. One request to cancel can arrive any number of times.

use stateright::Property;

const HAS_FILE: &str = "a step finds the file of its root";
const TIDY: &str = "each round that has ended has removed its file";
const LOADED: &str = "a flow that has fetched a file is done only if that was loaded";

#[derive(Clone, Debug)]
struct Rules {
    /// I10: a final step waits for all ordinary ones.
    comes_last: bool,
    /// I10: a cancellation that arrives twice counts once.
    counts_requests: bool,
    /// I10: a final step runs anew in each round.
    runs_anew: bool,
    /// I10: after it, a resume begins where its user says. This user knows that the file is gone.
    needs_from: bool,
    /// I11: an idle try fails if an earlier one had found work.
    owes_work: bool,
    /// I12: steps go to the worker of the root.
    pins: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    /// None while a step has not ended. Then whether its work is done or excused.
    root: Option<bool>,
    load: Option<bool>,
    tidy: Option<bool>,
    worker: usize,
    files: [bool; 2],
    is_cancelled: bool,
    was_fetched: bool,
    was_loaded: bool,
    has_missed_file: bool,
    repairs: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Fetch(usize),
    Idle,
    Load(usize, bool),
    Tidy(usize),
    Cancel,
    Resume,
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        use Step::*;
        (0..2).flat_map(|worker| [Fetch(worker), Load(worker, true), Load(worker, false), Tidy(worker)]).chain([Idle, Cancel, Resume])
    }
}

impl World {
    fn has_ended(&self) -> bool {
        self.load.is_some() && self.tidy.is_some()
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let may_run = |worker: usize| world.root.is_some() && (worker == world.worker || !self.pins);
        match step {
            Step::Fetch(worker) if world.root.is_none() => {
                (world.root, world.worker) = (Some(true), worker);
                (world.files[worker], world.was_fetched) = (true, true);
            }
            Step::Idle if world.root.is_none() => {
                world.root = Some(!(world.was_fetched && self.owes_work));
                world.load = world.root;
            }
            Step::Load(worker, succeeds) if world.load.is_none() && may_run(worker) => {
                world.has_missed_file |= !world.files[worker];
                (world.load, world.was_loaded) = (Some(succeeds), succeeds);
            }
            Step::Tidy(worker) if world.tidy.is_none() && may_run(worker) && (world.load.is_some() || !self.comes_last) => {
                (world.tidy, world.files[worker]) = (Some(true), false);
            }
            Step::Cancel if world.root.is_some() && !world.is_cancelled => {
                (world.is_cancelled, world.load) = (true, world.load.or(Some(false)))
            }
            Step::Cancel if world.is_cancelled && !self.counts_requests => world.tidy = world.tidy.or(Some(false)),
            Step::Resume if world.has_ended() && world.load == Some(false) && world.repairs < 2 => {
                world.root.take_if(|_| self.needs_from);
                world.tidy.take_if(|_| self.runs_anew);
                (world.load, world.repairs) = (None, world.repairs + 1);
            }
            _ => return None,
        }
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(HAS_FILE, |_, world: &World| !world.has_missed_file),
            Property::always(TIDY, |_, world: &World| !world.has_ended() || world.files == [false; 2]),
            Property::always(LOADED, |_, world: &World| world.load != Some(true) || world.was_loaded || !world.was_fetched),
            Property::sometimes("a cancelled flow is repaired", |_, world: &World| {
                world.is_cancelled && world.repairs > 0 && world.was_loaded
            }),
        ]
    }
}

model! {
    at least 50 states;
    without_comes_last: comes_last breaks HAS_FILE;
    without_counts_requests: counts_requests breaks TIDY;
    without_runs_anew: runs_anew breaks TIDY;
    without_needs_from: needs_from breaks HAS_FILE;
    without_owes_work: owes_work breaks LOADED;
    without_pins: pins breaks HAS_FILE;
}
