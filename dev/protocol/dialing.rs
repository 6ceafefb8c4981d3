//! Orders over connections that the worker makes (PROTOCOL C8). The leader stages one run. A firewall may hold back a connection without a
//! word, and the order in it may arrive at any later time. The leader moves the run to another worker if this one declines it.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const ONCE: &str = "the run starts on one worker at most";
const REACHED: &str = "the run can always get to a worker";
/// The firewall spares the last one.
const CONNECTIONS: usize = 3;

#[derive(Clone, Copy, Debug)]
struct Rules {
    /// The worker refuses orders from a connection that a newer one has replaced.
    newest_counts: bool,
    /// The end of a connection is no proof that its order has not arrived.
    end_proves_nothing: bool,
    /// The worker replaces a connection on which it hears nothing.
    notices_silence: bool,
}

const ALL: Rules = Rules { newest_counts: true, end_proves_nothing: true, notices_silence: true };

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Debug)]
struct Connection {
    is_silent: bool,
    is_given_up: bool,
    was_used: bool,
    has_order: bool,
    /// Whether the worker has accepted the run.
    answer: Option<bool>,
}

#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
struct World {
    connections: [Connection; CONNECTIONS],
    /// The newest connection that the worker has made, and the newest with an order.
    offered: usize,
    obeyed: usize,
    /// The worker declines runs, and remembers nothing about them.
    is_full: bool,
    is_settled: bool,
    starts_here: bool,
    starts_elsewhere: bool,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Step {
    Send,
    Arrive(usize),
    Hear,
    GiveUp,
    Redial,
    FirewallDrops,
    SpoolEmpties,
}

impl Model for Rules {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World { is_full: true, ..World::default() }]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        let Connection { is_silent, is_given_up, was_used, answer, .. } = world.connections[world.offered];
        let is_last = world.offered == CONNECTIONS - 1;
        let possible = [
            (Step::Send, !was_used && !world.is_settled),
            (Step::Hear, answer.is_some() && !is_silent && !is_given_up && !world.is_settled),
            (Step::GiveUp, was_used && !is_given_up && !is_last && !world.is_settled),
            (Step::Redial, if is_silent { self.notices_silence } else { is_given_up }),
            (Step::FirewallDrops, !is_silent && !is_last),
            (Step::SpoolEmpties, world.is_full),
        ];
        steps.extend(possible.into_iter().filter(|(_, is_possible)| *is_possible).map(|(step, _)| step));
        steps.extend((0..CONNECTIONS).filter(|number| world.connections[*number].has_order).map(Step::Arrive));
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        let newest = &mut next.connections[world.offered];
        match step {
            Step::Send => (newest.was_used, newest.has_order) = (true, true),
            Step::Arrive(number) => {
                next.connections[number].has_order = false;
                if number >= world.obeyed || !self.newest_counts {
                    (next.obeyed, next.starts_here) = (number, world.starts_here || !world.is_full);
                    next.connections[number].answer = Some(next.starts_here);
                }
            }
            Step::Hear => (next.is_settled, next.starts_elsewhere) = (true, newest.answer == Some(false)),
            Step::GiveUp if self.end_proves_nothing => newest.is_given_up = true,
            Step::GiveUp => (next.is_settled, next.starts_elsewhere) = (true, true),
            Step::Redial => next.offered += 1,
            Step::FirewallDrops => newest.is_silent = true,
            Step::SpoolEmpties => next.is_full = false,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Rules>> {
        vec![
            Property::always(ONCE, |_, world: &World| !(world.starts_here && world.starts_elsewhere)),
            Property::always(REACHED, |rules: &Rules, world: &World| world.is_settled || !rules.next_steps(world).is_empty()),
            Property::sometimes("the run moves", |_, world: &World| world.starts_elsewhere),
            Property::sometimes("the last connection carries it", |_, world: &World| world.starts_here && world.obeyed == CONNECTIONS - 1),
        ]
    }
}

#[test]
fn all_rules_hold() {
    holds(ALL, 300);
}

#[test]
fn without_newest_counts() {
    breaks(Rules { newest_counts: false, ..ALL }, ONCE);
}

#[test]
fn without_end_proves_nothing() {
    breaks(Rules { end_proves_nothing: false, ..ALL }, ONCE);
}

#[test]
fn without_notices_silence() {
    breaks(Rules { notices_silence: false, ..ALL }, REACHED);
}
