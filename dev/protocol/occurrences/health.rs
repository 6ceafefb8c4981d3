//! The health of a job whose three days end in any order, and are repaired (PROTOCOL K2).

use stateright::Property;

const LASTS: &str = "the alarm is open while the newest result is a failure";
const ENDS: &str = "no alarm is open while the newest result is a success";

#[derive(Clone, Debug)]
struct Rules {
    /// K2: a success ends no alarm about a later day.
    success_in_order: bool,
    /// K2: a failure opens no alarm if a later day is done.
    failure_in_order: bool,
    /// K2: a success of only some steps ends nothing.
    whole_success: bool,
    /// K2: the health is in the ledger.
    in_ledger: bool,
}

const DAYS: usize = 3;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    /// None until a day has ended.
    is_done: [Option<bool>; DAYS],
    /// The newest day that the alarm is about.
    alarm: Option<usize>,
    newest_done: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Fail(usize),
    Succeed(usize),
    RootSucceedsAlone,
    Restart,
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        (0..DAYS).flat_map(|day| [Step::Fail(day), Step::Succeed(day)]).chain([Step::RootSucceedsAlone, Step::Restart])
    }
}

impl World {
    fn is_failing(&self) -> bool {
        self.is_done.iter().flatten().last() == Some(&false)
    }
}

impl Rules {
    /// Takes a step. None if it is not possible, or changes nothing.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::Fail(day) if world.is_done[day] != Some(true) => {
                world.is_done[day] = Some(false);
                if world.newest_done < Some(day) || !self.failure_in_order {
                    world.alarm = world.alarm.max(Some(day));
                }
            }
            Step::Succeed(day) => {
                world.is_done[day] = Some(true);
                world.newest_done = world.newest_done.max(Some(day));
                world.alarm.take_if(|failed| *failed <= day || !self.success_in_order);
            }
            Step::RootSucceedsAlone if !self.whole_success => world.alarm = None,
            Step::Restart if !self.in_ledger => world.alarm = None,
            _ => return None,
        }
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(LASTS, |_, world: &World| !world.is_failing() || world.alarm.is_some()),
            Property::always(ENDS, |_, world: &World| world.is_failing() || world.alarm.is_none()),
            Property::sometimes("an alarm outlasts a success", |_, world: &World| world.alarm.is_some() && world.newest_done.is_some()),
        ]
    }
}

model! {
    at least 27 states;
    without_success_in_order: success_in_order breaks LASTS;
    without_failure_in_order: failure_in_order breaks ENDS;
    without_whole_success: whole_success breaks LASTS;
    without_in_ledger: in_ledger breaks LASTS;
}
