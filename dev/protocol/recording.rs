//! Recording (PROTOCOL F1, F2, F4): the ledger's data goes into the database, and only then may the ledger forget it.
//!
//! Three entries about two runs must be recorded: the first run is lost, the second has a row that the database refuses, and then the true
//! outcome of the first arrives. Two jobs have swapped their names. A deposed leader may write late, and the power of the database may
//! fail.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const HAS_ROW: &str = "a run that the ledger has forgotten has its row, or was set aside visibly";
const NEWEST_STAYS: &str = "a row never goes back to an older outcome";
const NOT_HELD_UP: &str = "a row that can't be written holds up no other";
const PROMPT: &str = "a change never waits until runs are recorded";

#[derive(Clone, Debug)]
struct Rules {
    /// F1: a write applies only if its index is greater than that of the row.
    greater_index: bool,
    /// F2: changes have their own lane.
    two_lanes: bool,
    /// F2: `Recorded` covers only rows that are written without a gap.
    no_gap: bool,
    /// F2: SQLite has synced before `Recorded` is proposed.
    synced: bool,
    /// F4: there is no unique index on names, so jobs can be written in any order.
    no_unique_index: bool,
    /// F4: a row that can't be written is set aside.
    set_aside: bool,
}

const ALL: Rules = Rules { greater_index: true, two_lanes: true, no_gap: true, synced: true, no_unique_index: true, set_aside: true };

/// The run of each entry. The database refuses the row of the second run.
const RUN_OF: [usize; 3] = [0, 1, 0];
const REFUSED: usize = 1;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    /// How many entries the ledger has, and how many of them it has forgotten because they are recorded.
    entries: usize,
    forgotten: usize,
    /// The entries that the leader's recorder has written since it started.
    is_written: [bool; 3],
    database: Database,
    /// The data on its disk.
    synced: Database,
    names: [char; 2],
    may_write_late: bool,
    may_lose_power: bool,
    has_gone_back: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Database {
    /// For each run, the entry that its row comes from.
    rows: [Option<usize>; 2],
    has_set_aside: bool,
}

/// The names of the two jobs in the ledger, after and before the swap.
const NAMES: [char; 2] = ['b', 'a'];
const NAMES_BEFORE: [char; 2] = ['a', 'b'];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Close,
    Write { entry: usize },
    Sync,
    Forget,
    WriteJob { job: usize },
    DeposedWrites { entry: usize },
    LosePower,
}

#[derive(Clone, Debug)]
struct Recording {
    rules: Rules,
}

impl Recording {
    /// Takes a step. Returns false if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> bool {
        match step {
            Step::Close if world.entries < RUN_OF.len() => world.entries += 1,
            Step::Write { entry } if (world.forgotten..world.entries).contains(&entry) && !world.is_written[entry] => {
                if !self.write(world, entry) {
                    return false;
                }
                world.is_written[entry] = true;
                if self.rules.synced {
                    world.synced = world.database;
                }
            }
            Step::Sync if world.synced != world.database => world.synced = world.database,
            Step::Forget => {
                let is_written = |entry: &usize| world.is_written[*entry];
                let up_to = match self.rules.no_gap {
                    true => (world.forgotten..world.entries).take_while(is_written).last(),
                    false => (world.forgotten..world.entries).rfind(is_written),
                };
                let Some(up_to) = up_to else { return false };
                world.forgotten = up_to + 1;
            }
            Step::WriteJob { job } if world.names[job] != NAMES[job] => {
                let is_taken = world.names.contains(&NAMES[job]) && !self.rules.no_unique_index;
                let has_to_wait = world.forgotten < world.entries && !self.rules.two_lanes;
                if is_taken || has_to_wait {
                    return false;
                }
                world.names[job] = NAMES[job];
            }
            Step::DeposedWrites { entry } if world.may_write_late && entry < world.entries => {
                world.may_write_late = false;
                return self.write(world, entry);
            }
            Step::LosePower if world.may_lose_power => {
                world.may_lose_power = false;
                world.database = world.synced;
                world.is_written = [false; 3]; // The recorder continues after the forgotten entries.
            }
            _ => return false,
        }
        true
    }

    /// Writes the row of an entry, unless the database refuses it.
    fn write(&self, world: &mut World, entry: usize) -> bool {
        let run = RUN_OF[entry];
        if run == REFUSED {
            world.database.has_set_aside = self.rules.set_aside;
            return self.rules.set_aside;
        }
        let row = &mut world.database.rows[run];
        if row.is_none_or(|there| there < entry) || !self.rules.greater_index {
            world.has_gone_back |= row.is_some_and(|there| there > entry);
            *row = Some(entry);
        }
        true
    }

    fn steps() -> impl Iterator<Item = Step> {
        let of_entries = (0..RUN_OF.len()).flat_map(|entry| [Step::Write { entry }, Step::DeposedWrites { entry }]);
        let of_jobs = (0..NAMES.len()).map(|job| Step::WriteJob { job });
        [Step::Close, Step::Sync, Step::Forget, Step::LosePower].into_iter().chain(of_entries).chain(of_jobs)
    }

    fn can(&self, world: &World, is_meant: fn(&Step) -> bool) -> bool {
        Recording::steps().filter(is_meant).any(|step| self.next_state(world, step).is_some())
    }
}

impl Model for Recording {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World {
            entries: 0,
            forgotten: 0,
            is_written: [false; 3],
            database: Database::default(),
            synced: Database::default(),
            names: NAMES_BEFORE,
            may_write_late: true,
            may_lose_power: true,
            has_gone_back: false,
        }]
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        steps.extend(Recording::steps());
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Recording>> {
        vec![
            Property::always(HAS_ROW, |_, world: &World| {
                (0..world.forgotten).all(|entry| match RUN_OF[entry] {
                    REFUSED => world.database.has_set_aside,
                    run => world.database.rows[run].is_some_and(|there| there >= entry),
                })
            }),
            Property::always(NEWEST_STAYS, |_, world: &World| !world.has_gone_back),
            Property::always(NOT_HELD_UP, |model: &Recording, world: &World| {
                let is_done = world.forgotten == RUN_OF.len() && world.names == NAMES;
                is_done || model.can(world, |step| !matches!(step, Step::DeposedWrites { .. } | Step::LosePower))
            }),
            Property::always(PROMPT, |model: &Recording, world: &World| {
                world.names == NAMES || model.can(world, |step| matches!(step, Step::WriteJob { .. }))
            }),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(Recording { rules: ALL }, 1_000);
}

fn breaks_without(promise: &'static str, without: fn(&mut Rules)) {
    let mut rules = ALL;
    without(&mut rules);
    breaks(Recording { rules }, promise);
}

#[test]
fn without_greater_index() {
    breaks_without(NEWEST_STAYS, |rules| rules.greater_index = false);
}

#[test]
fn without_two_lanes() {
    breaks_without(PROMPT, |rules| rules.two_lanes = false);
}

#[test]
fn without_no_gap() {
    breaks_without(HAS_ROW, |rules| rules.no_gap = false);
}

#[test]
fn without_synced() {
    breaks_without(HAS_ROW, |rules| rules.synced = false);
}

#[test]
fn without_no_unique_index() {
    breaks_without(NOT_HELD_UP, |rules| rules.no_unique_index = false);
}

#[test]
fn without_set_aside() {
    breaks_without(NOT_HELD_UP, |rules| rules.set_aside = false);
}
