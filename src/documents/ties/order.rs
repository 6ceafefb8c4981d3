//! Orders the steps of jobs: parents before their children, and deletions the other way round.
//!
//! No order exists if the parents of a join move to another root, or if jobs need each other. Such a job is written twice: first without
//! the ties that are in the way, and in a form that starts no run.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::changes::{Change, differences};
use crate::kinds::{AFTER, DELETED_LINKS, NEEDS};
use crate::names::{There, linked_jobs, named_shared};
use crate::plan::{Action, Changes, Step};
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::summaries::JobSummary;
use chrono_flow_model::JobSpec;

use super::check::{self, Refusals};
use super::jobs::{self, Node, Ties};
use super::{graph, hooks};

const IS_ENABLED: &str = field!(JobSpec, is_enabled);

/// The reason why a job is written twice.
#[derive(Clone, Copy, PartialEq)]
enum Interim {
    Join,
    Needs,
    /// A write that pauses or resumes a job binds no deleted link.
    Switch,
}

/// A node, the rank of one of its steps, and the reason if that is not its last step.
type Write = (usize, (usize, usize), Option<Interim>);

/// Removes the steps with invalid ties from the plan, and ranks the others. `is_complete`: all files could be read.
pub fn arrange(plan: &mut Changes, there: &There, is_complete: bool) {
    plan.unchanged -= plan.spare.len();
    plan.steps.append(&mut plan.spare);
    hooks::refuse_unknown_jobs(plan, there);
    let may_prune = is_complete && plan.wrong.is_empty();
    if may_prune {
        plan.undeletable.extend(hooks::still_started(&plan.steps, there));
    }
    let mut all = plan.steps.iter().map(|step| &step.fields).chain(there.values().filter_map(|thing| thing.as_object()));
    if all.all(|job| linked_jobs(job).is_empty() && named_shared(job).is_empty()) {
        return;
    }
    let mut nodes = jobs::nodes(&plan.steps, there, may_prune);
    if may_prune {
        plan.undeletable.extend(check::still_named(&nodes, &plan.steps));
    }
    let mut is_refused = vec![false; plan.steps.len()];
    let writes = loop {
        // After an error, nothing is deleted.
        nodes.iter_mut().for_each(|node| node.is_pruned &= plan.wrong.is_empty() && plan.undeletable.is_empty());
        let refusals = check::refusals(&nodes, &plan.steps, there);
        let refusals = match if refusals.is_empty() { writes(&nodes) } else { Err(refusals) } {
            Ok(writes) => break writes,
            Err(refusals) => refusals,
        };
        for (node, why) in refusals {
            nodes[node].new = None;
            let Some(step) = nodes[node].step else { continue };
            is_refused[step] = true;
            plan.wrong.extend(plan.steps[step].place.clone().map(|place| (place, format!("job `{}`: {why}", nodes[node].name))));
        }
    };
    let mut interims = Vec::new();
    for (node, rank, reason) in writes.into_iter().chain(deletions(&nodes)) {
        let Some(step) = nodes[node].step.map(|step| &mut plan.steps[step]) else { continue };
        step.rank = rank;
        match reason {
            Some(reason) => interims.push(interim(step, reason)),
            None => {
                let rebinding = rebinding(&nodes, &nodes[node]);
                if rebinding.is_some() && step.changes.iter().any(|change| change.path == IS_ENABLED) {
                    interims.push(interim(step, Interim::Switch));
                    step.rank.1 = usize::MAX;
                }
                step.changes.extend(rebinding);
            }
        }
    }
    let accepted = std::mem::take(&mut plan.steps).into_iter().zip(is_refused).filter(|(_, is_refused)| !is_refused);
    for step in accepted.map(|(step, _)| step).chain(interims) {
        if step.action == Action::Change && step.changes.is_empty() && step.note.is_none() {
            plan.unchanged += 1
        } else {
            plan.steps.push(step)
        }
    }
    plan.steps.sort_by_key(|step| ((step.action == Action::Delete).then(|| step.turn()), step.rank));
}

/// The writes of the jobs with documents.
fn writes(nodes: &[Node]) -> Result<Vec<Write>, Refusals> {
    let (parents, old) = (jobs::parents(nodes), jobs::old_parents(nodes));
    let mut server = Server { nodes, children: graph::reversed(&old), roots: graph::roots(&old), parents: old, writes: Vec::new() };
    let is_new = |node: &usize| nodes[*node].old.is_none() && nodes[*node].new.is_some();
    let needs = |node: usize| nodes[node].new.iter().flat_map(|new| &new.needs).copied().filter(is_new);
    let earlier = |is_early: &[bool]| -> Vec<Vec<usize>> {
        (0..nodes.len()).map(|node| needs(node).filter(|need| !is_early[*need]).chain(parents[node].iter().copied()).collect()).collect()
    };
    let mut is_early = vec![false; nodes.len()];
    let depths = graph::depths(&earlier(&is_early));
    (0..nodes.len()).flat_map(needs).for_each(|need| is_early[need] = depths[need].is_none());
    server.writes.extend((0..nodes.len()).filter(|node| is_early[*node]).map(|node| (node, (0, 0), Some(Interim::Needs))));
    let first = server.writes.len().min(1);
    for (depth, node) in graph::sorted(&earlier(&is_early)).into_iter().filter(|(_, node)| nodes[*node].new.is_some()) {
        server.write(node, &parents[node], first + depth, None).map_err(|join| {
            let join = &nodes[join].name;
            [(node, format!("`{AFTER}`: this moves the join `{join}` to another root. Apply a valid document of `{join}` with it"))]
        })?;
    }
    Ok(server.writes)
}

/// The edges on the server after the writes so far.
struct Server<'a> {
    nodes: &'a [Node],
    parents: Vec<Vec<usize>>,
    children: Vec<Vec<usize>>,
    roots: Vec<usize>,
    writes: Vec<Write>,
}

impl Server<'_> {
    /// Gives a job these parents. First cuts off the joins that would get two roots. Fails with a join that has no document, because a
    /// second `apply` could not repair it.
    fn write(&mut self, node: usize, parents: &[usize], depth: usize, reason: Option<Interim>) -> Result<(), usize> {
        let mut moves = self.parents[node] != parents;
        // A final step has no children, and its parent no parents. The checks have made sure that those in the way move, too.
        let is_final = |ties: &Option<Ties>| ties.as_ref().is_some_and(|ties| ties.is_final);
        for child in self.children[node].clone().into_iter().filter(|_| !parents.is_empty()) {
            if (is_final(&self.nodes[node].new) || is_final(&self.nodes[child].old)) && self.parents[child].contains(&node) {
                self.write(child, &[], depth, Some(Interim::Join))?;
                moves = true;
            }
        }
        for parent in std::mem::take(&mut self.parents[node]) {
            self.children[parent].retain(|child| *child != node);
        }
        let root = parents.first().map_or(node, |parent| self.roots[*parent]);
        while root != self.roots[node] {
            let below = graph::reach(&self.children, node);
            let stays = |parent: &usize| !below.contains(parent) && !self.nodes[self.roots[*parent]].is_loose();
            match below.iter().copied().find(|step| self.parents[*step].iter().any(stays)) {
                Some(join) if self.nodes[join].new.is_none() && !self.nodes[join].is_pruned => return Err(join),
                Some(join) => self.write(join, &[], depth, Some(Interim::Join))?,
                None => below.iter().for_each(|step| self.roots[*step] = root),
            }
        }
        parents.iter().for_each(|parent| self.children[*parent].push(node));
        self.parents[node] = parents.to_vec();
        // Existing jobs move one at a time, because their order matters. The parents of a join that was cut off may now be none.
        let is_alone = self.nodes[node].old.as_ref().is_some_and(|old| moves || old.after != parents);
        self.writes.push((node, (depth, if is_alone { self.writes.len() + 1 } else { 0 }), reason));
        Ok(())
    }
}

/// The writes of the pruned jobs.
fn deletions(nodes: &[Node]) -> Vec<Write> {
    let ties = |node: usize| nodes[node].old.as_ref().filter(|_| nodes[node].is_pruned);
    let mut links: Vec<Vec<usize>> = (0..nodes.len()).map(|node| ties(node).map_or(Vec::new(), |old| old.links().collect())).collect();
    let mut writes = Vec::new();
    for (node, depth) in graph::depths(&links).into_iter().enumerate() {
        if let Some(old) = ties(node).filter(|old| depth.is_none() && !old.needs.is_empty()) {
            links[node].clone_from(&old.after);
            writes.push((node, Step::BEFORE_DELETIONS, Some(Interim::Needs)));
        }
    }
    let pruned = graph::sorted(&graph::reversed(&links)).into_iter().filter(|(_, node)| nodes[*node].is_pruned);
    writes.into_iter().chain(pruned.map(|(depth, node)| (node, (depth, 0), None))).collect()
}

/// Returns a step that comes before this one, and lets this one start from its result.
fn interim(step: &mut Step, reason: Interim) -> Step {
    let (is_new, is_pruned, schema) = (step.action == Action::Create, step.action == Action::Delete, step.kind.schema());
    let before = step.there.as_object().map_or_else(|| step.fields.clone(), |there| step.kind.fields(there));
    let mut fields = if reason == Interim::Switch { step.fields.clone() } else { before.clone() };
    if is_new || reason == Interim::Join {
        fields.shift_remove(AFTER);
    }
    if reason == Interim::Needs {
        fields.shift_remove(NEEDS);
    }
    if reason != Interim::Join {
        fields.insert(IS_ENABLED.to_owned(), false.into());
    }
    let mut there = Value::Object(fields.clone());
    let first = Step {
        action: if is_new { Action::Create } else { Action::Change },
        fields,
        changes: if is_new { Vec::new() } else { differences(&before.into(), &there, schema) },
        runs_before: String::new(),
        runs_after: String::new(),
        note: Some(match reason {
            Interim::Join => "for a moment without parents, while they move to another root",
            Interim::Switch => "saved twice, because pausing or resuming binds no deleted link",
            Interim::Needs => "for a moment paused and without `needs`, because jobs need each other",
        }),
        ..step.clone()
    };
    if !is_pruned {
        (step.action, step.changes) = (Action::Change, differences(&there, &step.fields.clone().into(), schema));
        step.runs_before.clone_from(&step.runs_after);
    }
    let (id, revision) = (field!(JobSummary, id), field!(JobSummary, revision));
    (there[id], there[revision]) = (step.there[id].clone(), json!(step.there[revision].as_u64().unwrap_or(0) + 1));
    step.there = Arc::new(there);
    first
}

/// Saving a job binds its deleted links to the jobs that have these names now.
fn rebinding(nodes: &[Node], node: &Node) -> Option<Change> {
    let new = node.new.as_ref()?;
    let names = |keep: &dyn Fn(usize) -> bool| node.dead.iter().filter(|link| keep(**link)).map(|link| json!(nodes[*link].name)).collect();
    let (before, after): (Value, Value) =
        (names(&|_| true), names(&|link| nodes[link].ties().is_none() && new.links().any(|own| own == link)));
    (before != after).then(|| Change { path: DELETED_LINKS.to_owned(), before, after, is_secret: false })
}
