//! Three fires of one root (PROTOCOL I4): `extract`, then `load`. The root has `overlap: skip` or `allow`, and the step has `queue_all`
//! with room for one waiting run.

use stateright::Property;

const WHOLE_FLOW: &str = "a root that forbids overlap never runs beside a step of its last flow";
const ONE_LOAD: &str = "a step that forbids overlap runs in one flow at a time";
const BOUNDED: &str = "the queue of a step has its limit";

#[derive(Clone, Debug)]
struct Rules {
    /// I4: a root is open until its flow has ended.
    covers_flow: bool,
    /// I4: `apply` checks the overlap of a member at its release.
    at_release: bool,
    /// I4: it checks again at the assignment.
    at_assignment: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    flows: [Flow; 3],
    root_allows: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Flow {
    #[default]
    NotDue,
    Extracts,
    AtGate,
    Loads,
    Skipped,
    Succeeded,
}

use Flow::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    AllowOverlapOfRoot,
    Fire(usize),
    CloseExtract(usize),
    AssignLoad(usize),
    CloseLoad(usize),
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        use Step::*;
        (0..3).flat_map(|flow| [Fire(flow), CloseExtract(flow), AssignLoad(flow), CloseLoad(flow)]).chain([AllowOverlapOfRoot])
    }
}

impl World {
    fn count(&self, state: Flow) -> usize {
        self.flows.iter().filter(|flow| **flow == state).count()
    }
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        let [extracts, waits, loads] = [Extracts, AtGate, Loads].map(|state| world.count(state) > 0);
        let is_root_open = extracts || self.covers_flow && (waits || loads);
        let flows = &mut world.flows;
        match step {
            Step::AllowOverlapOfRoot => world.root_allows = true,
            Step::Fire(it) if flows[it] == NotDue => flows[it] = if is_root_open && !world.root_allows { Skipped } else { Extracts },
            Step::CloseExtract(it) if flows[it] == Extracts => flows[it] = if waits && self.at_release { Skipped } else { AtGate },
            Step::AssignLoad(it) if flows[it] == AtGate && !(loads && self.at_assignment) => flows[it] = Loads,
            Step::CloseLoad(it) if flows[it] == Loads => flows[it] = Succeeded,
            _ => return None,
        }
        Some(())
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(WHOLE_FLOW, |_, world: &World| world.root_allows || world.count(Extracts) + world.count(Loads) <= 1),
            Property::always(ONE_LOAD, |_, world: &World| world.count(Loads) <= 1),
            Property::always(BOUNDED, |_, world: &World| world.count(AtGate) <= 1),
            Property::sometimes("three flows are open", |_, world: &World| world.flows == [Loads, AtGate, Extracts]),
        ]
    }
}

model! {
    at least 200 states;
    without_covers_flow: covers_flow breaks WHOLE_FLOW;
    without_at_release: at_release breaks BOUNDED;
    without_at_assignment: at_assignment breaks ONE_LOAD;
}
