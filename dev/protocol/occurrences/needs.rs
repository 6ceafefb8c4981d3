//! The report of the third day needs the import of that day (PROTOCOL K5). Imports end in any order, are repaired, or meet a holiday.

use stateright::Property;

const RIGHT_DAY: &str = "the report may start only with the data of its last working day";
const GOES_ON: &str = "the report may start once it has that data";

#[derive(Clone, Debug)]
struct Rules {
    /// K5: the schedule names the awaited day, even if that has no result yet.
    by_schedule: bool,
    /// K5: later days don't count, so a backfill asks about its own time.
    own_time: bool,
    /// K5: closed days are passed over.
    passes_closed: bool,
    /// K5: manual runs don't count.
    only_scheduled: bool,
}

const DAYS: usize = 4;
const REPORT: usize = 2;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Import {
    #[default]
    Open,
    Closed,
    Failed,
    Done,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    imports: [Import; DAYS],
    has_manual_success: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    End(usize, Import),
    Repeat(usize),
    RunByHand,
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        let ends = (0..DAYS).flat_map(|day| [Import::Closed, Import::Failed, Import::Done].map(|end| Step::End(day, end)));
        ends.chain((0..DAYS).map(Step::Repeat)).chain([Step::RunByHand])
    }
}

impl World {
    fn has_data(&self) -> bool {
        use Import::*;
        matches!(self.imports, [_, _, Done, _] | [_, Done, Closed, _] | [Done, Closed, Closed, _])
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::End(day, end) if world.imports[day] == Import::Open => world.imports[day] = end,
            Step::Repeat(day) if matches!(world.imports[day], Import::Failed | Import::Done) => world.imports[day] = Import::Open,
            Step::RunByHand => world.has_manual_success = true,
            _ => return None,
        }
        Some(())
    }

    fn may_start(&self, world: &World) -> bool {
        let days = if self.own_time { &world.imports[..=REPORT] } else { &world.imports };
        let awaited = days.iter().rfind(|import| match import {
            Import::Open => self.by_schedule,
            Import::Closed => !self.passes_closed,
            Import::Failed | Import::Done => true,
        });
        awaited == Some(&Import::Done) || world.has_manual_success && !self.only_scheduled
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(RIGHT_DAY, |rules: &Rules, world: &World| !rules.may_start(world) || world.has_data()),
            Property::always(GOES_ON, |rules: &Rules, world: &World| rules.may_start(world) || !world.has_data()),
            Property::sometimes("the report may start", Rules::may_start),
        ]
    }
}

model! {
    at least 500 states;
    without_by_schedule: by_schedule breaks RIGHT_DAY;
    without_own_time: own_time breaks RIGHT_DAY;
    without_passes_closed: passes_closed breaks GOES_ON;
    without_only_scheduled: only_scheduled breaks RIGHT_DAY;
}
