//! Sealed settings (PROTOCOL F8): an admin changes two settings and replaces the secret, two leaders record the settings, and somebody
//! without the secret changes rows. In every state, the promises ask what a new ledger would import.

use std::collections::BTreeSet;

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const NOTHING_FORGED: &str = "a new ledger imports only settings that were recorded last";
const LOSS_NAMED: &str = "a new ledger imports every recorded setting, or reports a loss";
const OPENS: &str = "the secret opens a database that nobody has tampered with";
const NEVER_BACK: &str = "the database never goes back to older settings";

#[derive(Clone, Debug)]
struct Rules {
    /// A row counts only if the seal lists it.
    only_listed: bool,
    /// A row that the seal lists in vain is reported.
    missing_named: bool,
    /// A write applies only if the database still has the seal that the writer has read.
    seal_compared: bool,
    /// The warning about the old secret lasts until the rows have the new one.
    warns_until_sealed: bool,
    /// A ledger with another secret deletes no row that it can't open.
    keeps_unopened: bool,
}

const ALL: Rules = Rules { only_listed: true, missing_named: true, seal_compared: true, warns_until_sealed: true, keeps_unopened: true };
const CHANGES_MAX: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Row {
    name: usize,
    /// The index of the change that has set it.
    value: u8,
    secret: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Seal {
    index: u8,
    rows: BTreeSet<Row>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    index: u8,
    settings: [Option<u8>; 2],
    /// The controllers know the secrets from the old one to the current one.
    old_secret: u8,
    secret: u8,
    rows: BTreeSet<Row>,
    seal: Seal,
    /// The write of each leader that is on its way: the seal that it has read, and the new one.
    writes: [Option<(Seal, Seal)>; 2],
    /// A row that somebody has copied from the database.
    copy: Option<Row>,
    is_tampered: bool,
    has_gone_back: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Creates or deletes a setting.
    Change(usize),
    Read(usize),
    Write(usize),
    AddSecret,
    DropOldSecret,
    CopyRow,
    ReplayRow,
    RemoveRow,
    /// Controllers with a wrong secret record their own, empty set.
    StartWithWrongSecret,
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::Change(name) if world.index < CHANGES_MAX => {
                world.index += 1;
                world.settings[name] = world.settings[name].xor(Some(world.index));
            }
            Step::Read(leader) if world.writes[leader].is_none() => {
                let rows = (0..2).filter_map(|name| Some(Row { name, value: world.settings[name]?, secret: world.secret })).collect();
                let seal = Some(Seal { index: world.index, rows }).filter(|seal| seal.rows != world.seal.rows)?;
                world.writes[leader] = Some((world.seal.clone(), seal));
            }
            Step::Write(leader) => {
                let (read, new) = world.writes[leader].take()?;
                if read == world.seal || !self.seal_compared {
                    world.has_gone_back |= new.index < world.seal.index;
                    world.rows = &(&world.rows - &read.rows) | &new.rows;
                    world.seal = new;
                }
            }
            Step::AddSecret => world.secret = 1,
            // A write times out within seconds, long before an operator has changed the secret on all nodes.
            Step::DropOldSecret if world.writes == [None, None] => {
                let warns = self.warns_until_sealed && world.seal.rows.iter().any(|row| row.secret != world.secret);
                world.old_secret = (!warns).then_some(world.secret)?;
            }
            Step::CopyRow if world.copy.is_none() => world.copy = world.rows.first().copied(),
            Step::ReplayRow if !world.is_tampered => world.is_tampered = world.rows.insert(world.copy?),
            Step::RemoveRow if !world.is_tampered => world.is_tampered = world.rows.pop_first().is_some(),
            Step::StartWithWrongSecret if !self.keeps_unopened => world.rows.clear(),
            _ => return None,
        }
        Some(())
    }

    fn imported(&self, world: &World) -> BTreeSet<Row> {
        let counts = |row: &Row| row.secret >= world.old_secret && (world.seal.rows.contains(row) || !self.only_listed);
        world.rows.iter().copied().filter(counts).collect()
    }

    fn reports(&self, world: &World) -> bool {
        self.imported(world) != world.rows || (self.missing_named && !world.seal.rows.is_subset(&world.rows))
    }
}

impl Model for Rules {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World::default()]
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        use Step::*;
        steps.extend([0, 1].into_iter().flat_map(|which| [Change(which), Read(which), Write(which)]));
        steps.extend([AddSecret, DropOldSecret, CopyRow, ReplayRow, RemoveRow, StartWithWrongSecret]);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).map(|()| next)
    }

    fn properties(&self) -> Vec<Property<Rules>> {
        vec![
            Property::always(NOTHING_FORGED, |rules: &Rules, world: &World| rules.imported(world).is_subset(&world.seal.rows)),
            Property::always(LOSS_NAMED, |rules: &Rules, world: &World| rules.imported(world) == world.seal.rows || rules.reports(world)),
            Property::always(OPENS, |rules: &Rules, world: &World| world.is_tampered || rules.imported(world) == world.seal.rows),
            Property::always(NEVER_BACK, |_, world: &World| !world.has_gone_back),
            Property::sometimes("the new secret alone opens both settings", |rules: &Rules, world: &World| {
                world.old_secret == 1 && rules.imported(world).len() == 2
            }),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(ALL, 1_000);
}

#[test]
fn without_only_listed() {
    breaks(Rules { only_listed: false, ..ALL }, NOTHING_FORGED);
}

#[test]
fn without_missing_named() {
    breaks(Rules { missing_named: false, ..ALL }, LOSS_NAMED);
}

#[test]
fn without_seal_compared() {
    breaks(Rules { seal_compared: false, ..ALL }, NEVER_BACK);
}

#[test]
fn without_warns_until_sealed() {
    breaks(Rules { warns_until_sealed: false, ..ALL }, OPENS);
}

#[test]
fn without_keeps_unopened() {
    breaks(Rules { keeps_unopened: false, ..ALL }, OPENS);
}
