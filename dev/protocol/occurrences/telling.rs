//! A job with one retry and `overlap: replace`, whose command fails or hangs (PROTOCOL K3).

use stateright::Property;

const FAILURE: &str = "a failure is told when its occurrence has ended";
const HANGING: &str = "a job that never gets to its end is told";
const QUIET: &str = "nothing is told while a retry may still succeed";

#[derive(Clone, Debug)]
struct Rules {
    /// K3: a failure waits for its retry.
    waits_for_retry: bool,
    /// K3: a retry that never starts reports the failure before it.
    unstarted_retry_tells: bool,
    /// K3: occurrences that are replaced count for the rule about hanging.
    replaced_counts: bool,
}

const FIRES: u8 = 5;
const HANGS_AFTER: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Run {
    First,
    Backoff,
    Retry,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    fires: u8,
    open: Option<Run>,
    /// These three are about the time since the last success.
    has_failed: bool,
    replaced: u8,
    is_told: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Fire,
    Fail,
    Succeed,
    StartRetry,
    Pause,
}

impl Step {
    fn all() -> [Step; 5] {
        use Step::*;
        [Fire, Fail, Succeed, StartRetry, Pause]
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match (step, world.open.take()) {
            (Step::Fire, None) => {}
            (Step::Fire | Step::Pause, Some(Run::Backoff)) => {
                world.has_failed = true;
                world.is_told |= self.unstarted_retry_tells;
            }
            (Step::Fire, Some(_)) => {
                world.replaced += 1;
                world.is_told |= self.replaced_counts && world.replaced >= HANGS_AFTER;
            }
            (Step::Fail, Some(Run::First)) => {
                world.open = Some(Run::Backoff);
                world.is_told |= !self.waits_for_retry;
            }
            (Step::Fail, Some(Run::Retry)) => {
                world.has_failed = true;
                world.is_told = true;
            }
            (Step::StartRetry, Some(Run::Backoff)) => world.open = Some(Run::Retry),
            (Step::Succeed, Some(Run::First | Run::Retry)) => *world = World { fires: world.fires, ..World::default() },
            _ => return None,
        }
        if step == Step::Fire {
            world.fires += 1;
            world.open = Some(Run::First);
        }
        (world.fires <= FIRES).then_some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(FAILURE, |_, world: &World| !world.has_failed || world.is_told),
            Property::always(HANGING, |_, world: &World| world.replaced < HANGS_AFTER || world.is_told),
            Property::always(QUIET, |_, world: &World| !world.is_told || world.has_failed || world.replaced >= HANGS_AFTER),
            Property::sometimes("it hangs without a failure", |_, world: &World| world.is_told && !world.has_failed),
        ]
    }
}

model! {
    at least 50 states;
    without_waits_for_retry: waits_for_retry breaks QUIET;
    without_unstarted_retry_tells: unstarted_retry_tells breaks FAILURE;
    without_replaced_counts: replaced_counts breaks HANGING;
}
