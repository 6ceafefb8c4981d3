//! Two runs of a folder, whose admin sets a policy while the leader plans (PROTOCOL L1, L2): only worker 0, and one run at once. Worker 1
//! has given itself the label. An urgent team always has a run that waits for the same slots (L3).

use stateright::Property;

const AT_HOME: &str = "under the policy, only a granted worker gets a run";
const WITHIN_LIMIT: &str = "under the policy, no run is assigned beside another one";
const SERVED: &str = "a waiting folder is passed over for at most three seconds";

#[derive(Clone, Debug)]
struct Rules {
    /// L1: only granted labels count.
    distrusts_workers: bool,
    /// L1, L2: `apply` checks each assignment again.
    checks_at_apply: bool,
    /// L2: a run keeps its place while its worker is silent.
    counts_silent: bool,
    /// L3.
    takes_turns: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Run {
    #[default]
    Queued,
    Planned(u8),
    Staged,
    Running,
    Silent,
    Ended,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    runs: [Run; 2],
    has_policy: bool,
    waited_s: u8,
    has_strayed: bool,
    has_exceeded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    SetPolicy,
    Plan(usize, u8),
    Apply(usize),
    /// A second passes, and a slot at the worker of this run becomes free.
    FreeSlot(usize),
    FallSilent(usize),
    End(usize),
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        use Step::*;
        (0..2).flat_map(|run| [Plan(run, 0), Plan(run, 1), Apply(run), FreeSlot(run), FallSilent(run), End(run)]).chain([SetPolicy])
    }
}

impl World {
    fn is_full(&self, counts_silent: bool) -> bool {
        self.runs.iter().any(|run| matches!(run, Run::Staged | Run::Running) || *run == Run::Silent && counts_silent)
    }
}

impl Rules {
    fn allows(&self, world: &World, worker: u8) -> bool {
        !world.has_policy || (worker == 0 || !self.distrusts_workers) && !world.is_full(self.counts_silent)
    }

    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::SetPolicy => world.has_policy = true,
            Step::Plan(run, worker) if world.runs[run] == Run::Queued && self.allows(world, worker) => {
                world.runs[run] = Run::Planned(worker)
            }
            Step::Apply(run) => {
                let Run::Planned(worker) = world.runs[run] else { return None };
                let is_assigned = !self.checks_at_apply || self.allows(world, worker);
                world.has_strayed |= is_assigned && world.has_policy && worker == 1;
                world.has_exceeded |= is_assigned && world.has_policy && world.is_full(true);
                world.runs[run] = if is_assigned { Run::Staged } else { Run::Queued };
            }
            Step::FreeSlot(run) if world.runs[run] == Run::Staged && world.waited_s < 4 => {
                world.waited_s += 1;
                if self.takes_turns && world.waited_s == 3 {
                    world.runs[run] = Run::Running;
                    world.waited_s = 0;
                }
            }
            Step::FallSilent(run) if world.runs[run] == Run::Running => world.runs[run] = Run::Silent,
            Step::End(run) if matches!(world.runs[run], Run::Running | Run::Silent) => world.runs[run] = Run::Ended,
            _ => return None,
        }
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(AT_HOME, |_, world: &World| !world.has_strayed),
            Property::always(WITHIN_LIMIT, |_, world: &World| !world.has_exceeded),
            Property::always(SERVED, |_, world: &World| world.waited_s <= 3),
            Property::sometimes("both runs end", |_, world: &World| world.has_policy && world.runs == [Run::Ended; 2]),
        ]
    }
}

model! {
    at least 100 states;
    without_distrusts_workers: distrusts_workers breaks AT_HOME;
    without_checks_at_apply: checks_at_apply breaks AT_HOME;
    without_counts_silent: counts_silent breaks WITHIN_LIMIT;
    without_takes_turns: takes_turns breaks SERVED;
}
