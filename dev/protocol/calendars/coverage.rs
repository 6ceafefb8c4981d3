//! Each run handles the time since the last success. Runs fail, the database is behind, and the ledger is lost (PROTOCOL J6).

use stateright::Property;

const NO_GAP: &str = "the successful runs cover all time";
const NEWEST: &str = "a run gets the newest success, unless that was lost with a ledger";

#[derive(Clone, Debug)]
struct Rules {
    only_successes: bool,
    /// The value comes from the ledger, not from the database.
    from_ledger: bool,
    /// The database keeps the value when it deletes the history.
    outlives_history: bool,
    /// A new ledger looks it up.
    looked_up: bool,
}

const LAST: u8 = 5;

/// A time of 0 means none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    due: u8,
    ledger: u8,
    database: u8,
    is_deleted: bool,
    handled_up_to: u8,
    has_lost_success: bool,
    has_gap: bool,
    has_old_value: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Succeed,
    Fail,
    Record,
    DeleteHistory,
    FoundAnew,
}

impl Step {
    fn all() -> [Step; 5] {
        [Step::Succeed, Step::Fail, Step::Record, Step::DeleteHistory, Step::FoundAnew]
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::Succeed | Step::Fail if world.due == LAST => return None,
            Step::Succeed => {
                let given = if self.from_ledger { world.ledger } else { world.database };
                world.has_gap |= given > world.handled_up_to;
                world.has_old_value |= given < world.handled_up_to && !world.has_lost_success;
                world.due += 1;
                (world.ledger, world.handled_up_to, world.has_lost_success) = (world.due, world.due, false);
            }
            Step::Fail => {
                world.due += 1;
                world.ledger = if self.only_successes { world.ledger } else { world.due };
            }
            Step::Record => world.database = world.ledger,
            Step::DeleteHistory if self.outlives_history => return None,
            Step::DeleteHistory => world.is_deleted = true,
            Step::FoundAnew => {
                world.has_lost_success |= world.database < world.ledger;
                world.ledger = if self.looked_up && !world.is_deleted { world.database } else { 0 };
            }
        }
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(NO_GAP, |_, world: &World| !world.has_gap),
            Property::always(NEWEST, |_, world: &World| !world.has_old_value),
            Property::sometimes("a success is lost", |_, world: &World| world.has_lost_success),
        ]
    }
}

model! {
    at least 50 states;
    without_only_successes: only_successes breaks NO_GAP;
    without_from_ledger: from_ledger breaks NEWEST;
    without_outlives_history: outlives_history breaks NEWEST;
    without_looked_up: looked_up breaks NEWEST;
}
