//! Edits during a flow (PROTOCOL I2): job 0 is a root. Two clients give the jobs 1 and 2 any parents, and somebody pauses job 2. A
//! controller checks each edit when it comes in, and `apply` gets it later.

use stateright::Property;

const ONE_ROOT: &str = "each job goes back to one root, without a cycle";
const GOES_ON: &str = "no step waits for a parent that will never run";
const PAUSED: &str = "a paused step does not run";

#[derive(Clone, Debug)]
struct Rules {
    /// I2: `apply` checks the graph.
    apply_checks: bool,
    /// I2: a flow copies its edges.
    edges_copied: bool,
    /// I2: a step goes by its current revision.
    current_revision: bool,
}

/// The parents of each job. Sets of jobs are bits.
type Graph = [u8; 3];
const PAUSABLE: usize = 2;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    graph: Graph,
    proposed: [Option<u8>; 3],
    is_paused: bool,
    flow: Option<Flow>,
    has_run_paused: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Flow {
    graph: Graph,
    was_paused: bool,
    pending: u8,
    ended: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Propose { job: usize, parents: u8 },
    Apply(usize),
    Pause,
    Launch,
    RunOrSkip(usize),
}

impl Step {
    fn all() -> impl Iterator<Item = Step> {
        use Step::*;
        let edits = (1..3).flat_map(|job| (0..8).map(move |parents| Propose { job, parents }).chain([Apply(job)]));
        edits.chain((0..3).map(RunOrSkip)).chain([Pause, Launch])
    }
}

fn jobs(set: u8) -> impl Iterator<Item = usize> {
    (0..3).filter(move |job| set & 1 << job != 0)
}

fn ancestors(graph: Graph, job: usize) -> u8 {
    (0..3).fold(graph[job], |found, _| jobs(found).fold(found, |found, it| found | graph[it]))
}

fn is_valid(graph: Graph) -> bool {
    (0..3).all(|job| ancestors(graph, job) & 1 << job == 0 && jobs(ancestors(graph, job)).filter(|it| graph[*it] == 0).count() <= 1)
}

fn edited(mut graph: Graph, job: usize, parents: u8) -> Graph {
    graph[job] = parents;
    graph
}

impl Rules {
    /// Takes a step. None if it is not possible.
    fn take(&self, world: &mut World, step: Step) -> Option<()> {
        match step {
            Step::Propose { job, parents } if is_valid(edited(world.graph, job, parents)) => world.proposed[job] = Some(parents),
            Step::Apply(job) => {
                let graph = edited(world.graph, job, world.proposed[job].take()?);
                if is_valid(graph) || !self.apply_checks {
                    world.graph = graph;
                }
            }
            Step::Pause => world.is_paused = true,
            Step::Launch if world.flow.is_none() => {
                let pending = (0..3).filter(|job| *job == 0 || ancestors(world.graph, *job) & 1 != 0).map(|job| 1 << job).sum();
                world.flow = Some(Flow { graph: world.graph, was_paused: world.is_paused, pending, ended: 0 });
            }
            Step::RunOrSkip(job) if self.is_ready(world, world.flow?, job) => {
                let flow = world.flow.as_mut()?;
                let is_skipped = if self.current_revision { world.is_paused } else { flow.was_paused };
                world.has_run_paused |= job == PAUSABLE && world.is_paused && !is_skipped;
                flow.pending ^= 1 << job;
                flow.ended |= 1 << job;
            }
            _ => return None,
        }
        Some(())
    }

    fn is_ready(&self, world: &World, flow: Flow, job: usize) -> bool {
        let graph = if self.edges_copied { flow.graph } else { world.graph };
        flow.pending & 1 << job != 0 && graph[job] & !flow.ended == 0
    }

    fn promises() -> Vec<Property<Rules>> {
        vec![
            Property::always(ONE_ROOT, |_, world: &World| is_valid(world.graph)),
            Property::always(GOES_ON, |rules: &Rules, world: &World| {
                world.flow.is_none_or(|flow| flow.pending == 0 || (0..3).any(|job| rules.is_ready(world, flow, job)))
            }),
            Property::always(PAUSED, |_, world: &World| !world.has_run_paused),
            Property::sometimes("a flow ends with edges that are gone", |_, world: &World| {
                world.flow.is_some_and(|flow| flow.ended == 0b111) && world.graph == [0; 3]
            }),
        ]
    }
}

model! {
    at least 5_000 states;
    without_apply_checks: apply_checks breaks ONE_ROOT;
    without_edges_copied: edges_copied breaks GOES_ON;
    without_current_revision: current_revision breaks PAUSED;
}
