//! A report needs a recent import (PROTOCOL I8). The import can succeed before or after the edge is written, and the database can be away.

use stateright::Property;

const FRESH: &str = "the report starts only with a recent success";
const WITHOUT_DATABASE: &str = "a success after the edge counts at once";
const EARLIER: &str = "a success before the edge counts once the database has answered";

#[derive(Clone, Debug)]
struct Rules {
    /// I8: `apply` checks the age of the success.
    age_checked: bool,
    /// I8: the run is not admitted ahead of its time.
    never_ahead: bool,
    /// I8: the ledger notes the successes.
    ledger_notes: bool,
    /// I8: the database supplies a success from before the edge.
    database_supplies: bool,
}

const WITHIN: u8 = 1;
const DUE: u8 = 3;
const LAST: u8 = 5;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    now: u8,
    has_edge: bool,
    /// The last success, and whether it came after the edge.
    success: Option<u8>,
    is_after_edge: bool,
    noted: Option<u8>,
    is_database_away: bool,
    has_asked: bool,
    /// The age of the success when the report starts.
    age_at_start: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Tick,
    WriteEdge,
    ImportSucceeds,
    DatabaseComesOrGoes,
    AskDatabase,
    Admit,
}

impl Step {
    fn all() -> [Step; 6] {
        use Step::*;
        [Tick, WriteEdge, ImportSucceeds, DatabaseComesOrGoes, AskDatabase, Admit]
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::Tick if world.now < LAST => world.now += 1,
            Step::WriteEdge => world.has_edge = true,
            Step::ImportSucceeds => {
                (world.success, world.is_after_edge) = (Some(world.now), world.has_edge);
                world.noted = world.success.filter(|_| world.has_edge);
            }
            Step::DatabaseComesOrGoes => world.is_database_away ^= true,
            Step::AskDatabase if world.has_edge && !world.is_database_away => {
                world.has_asked = true;
                world.noted = world.noted.max(world.success.filter(|_| self.database_supplies));
            }
            Step::Admit if world.age_at_start.is_none() && self.may_admit(world) => {
                world.age_at_start = Some(world.now.max(DUE) - world.success?);
            }
            _ => return None,
        }
        Some(())
    }

    fn may_admit(&self, world: &World) -> bool {
        let known = if self.ledger_notes { world.noted } else { world.success.filter(|_| !world.is_database_away) };
        let is_due = world.now + u8::from(!self.never_ahead) >= DUE;
        world.has_edge && is_due && known.is_some_and(|at| world.now - at <= WITHIN || !self.age_checked)
    }

    fn waits_in_vain(&self, world: &World) -> bool {
        world.now >= DUE && world.success.is_some_and(|at| world.now - at <= WITHIN) && !self.may_admit(world)
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(FRESH, |_, world: &World| world.age_at_start.is_none_or(|age| age <= WITHIN)),
            Property::always(WITHOUT_DATABASE, |rules: &Rules, world: &World| !world.is_after_edge || !rules.waits_in_vain(world)),
            Property::always(EARLIER, |rules: &Rules, world: &World| !world.has_asked || !rules.waits_in_vain(world)),
            Property::sometimes("the report starts", |_, world: &World| world.age_at_start.is_some()),
        ]
    }
}

model! {
    at least 300 states;
    without_age_checked: age_checked breaks FRESH;
    without_never_ahead: never_ahead breaks FRESH;
    without_ledger_notes: ledger_notes breaks WITHOUT_DATABASE;
    without_database_supplies: database_supplies breaks EARLIER;
}
