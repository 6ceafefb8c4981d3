//! A stored secret (PROTOCOL L4): its job moves between two folders with a worker each, a user changes its value, and an operator replaces
//! the cluster secret on two controllers. Either controller can act as the leader at any time.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const STAYS_IN_FOLDER: &str = "a worker gets only the secret of its own folder";
const OPENS: &str = "every controller can open the value";
const NEWEST_VALUE: &str = "the ledger has the value that the user has set last";

#[derive(Clone, Debug)]
struct Rules {
    /// The leader searches by the name of the assigned revision.
    by_revision: bool,
    /// A controller seals with each secret that it knows.
    seals_twice: bool,
    /// A new seal applies only to the value that the leader has read.
    value_compared: bool,
    /// The warning about the old secret lasts until the value has the new seal.
    warns_until_sealed: bool,
}

const ALL: Rules = Rules { by_revision: true, seals_twice: true, value_compared: true, warns_until_sealed: true };
const CHANGES_MAX: u8 = 2;

/// The cluster secrets of a controller, or of the seals of a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Keys {
    #[default]
    Old,
    Both,
    New,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    controllers: [Keys; 2],
    changes: u8,
    value: u8,
    seals: Keys,
    /// A new seal on its way into the log.
    reseal: Option<(u8, Keys)>,
    folder: u8,
    /// The folder of the assigned revision, and so of the worker.
    assigned: Option<u8>,
    has_leaked: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Set(usize),
    AddSecret(usize),
    DropOldSecret(usize),
    ProposeSeal(usize),
    ApplySeal,
    Move,
    Assign,
    Stage,
}

impl Rules {
    fn seals_of(&self, keys: Keys) -> Keys {
        if keys == Keys::Both && !self.seals_twice { Keys::New } else { keys }
    }

    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let warns = world.controllers.contains(&Keys::Old) || self.warns_until_sealed && world.seals == Keys::Old;
        match step {
            Step::Set(at) if world.changes < CHANGES_MAX => {
                world.changes += 1;
                world.value = world.changes;
                world.seals = self.seals_of(world.controllers[at]);
            }
            Step::AddSecret(at) if world.controllers[at] == Keys::Old => world.controllers[at] = Keys::Both,
            Step::DropOldSecret(at) if !warns => world.controllers[at] = Keys::New,
            Step::ProposeSeal(at) if matches!((world.controllers[at], world.seals), (Keys::Both, Keys::Old) | (Keys::New, Keys::Both)) => {
                world.reseal = Some((world.value, self.seals_of(world.controllers[at])));
            }
            Step::ApplySeal => {
                (world.value, world.seals) = world.reseal.take().filter(|(read, _)| *read == world.value || !self.value_compared)?
            }
            Step::Move => world.folder = 1 - world.folder,
            Step::Assign => world.assigned = Some(world.folder),
            Step::Stage => {
                let worker = world.assigned?;
                world.has_leaked |= worker != if self.by_revision { worker } else { world.folder };
            }
            _ => return None,
        }
        Some(())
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
        steps.extend([0, 1].into_iter().flat_map(|at| [Set(at), AddSecret(at), DropOldSecret(at), ProposeSeal(at)]));
        steps.extend([ApplySeal, Move, Assign, Stage]);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        self.take(&mut next, step).map(|()| next)
    }

    fn properties(&self) -> Vec<Property<Rules>> {
        vec![
            Property::always(STAYS_IN_FOLDER, |_, world: &World| !world.has_leaked),
            Property::always(OPENS, |_, world: &World| {
                world.controllers.iter().all(|keys| *keys == world.seals || [*keys, world.seals].contains(&Keys::Both))
            }),
            Property::always(NEWEST_VALUE, |_, world: &World| world.value == world.changes),
            Property::sometimes("the first value has only the new seal", |_, world: &World| world.changes == 0 && world.seals == Keys::New),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(ALL, 300);
}

#[test]
fn without_by_revision() {
    breaks(Rules { by_revision: false, ..ALL }, STAYS_IN_FOLDER);
}

#[test]
fn without_seals_twice() {
    breaks(Rules { seals_twice: false, ..ALL }, OPENS);
}

#[test]
fn without_value_compared() {
    breaks(Rules { value_compared: false, ..ALL }, NEWEST_VALUE);
}

#[test]
fn without_warns_until_sealed() {
    breaks(Rules { warns_until_sealed: false, ..ALL }, OPENS);
}
