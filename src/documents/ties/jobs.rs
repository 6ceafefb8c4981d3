//! The jobs of a plan and of the server, with their ties before and after the plan.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::kinds::{AFTER, DELETED_LINKS, Kind, NEEDS};
use crate::names::{There, named_shared, names};
use crate::plan::{Action, Step};
use chrono_flow_api::views::fields::field;
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::{Edge, FanOut, JobSpec};

/// Jobs are positions in the list of nodes.
#[derive(Default)]
pub struct Ties {
    pub after: Vec<usize>,
    pub needs: Vec<usize>,
    pub shared: Vec<(&'static str, String)>,
    pub shards: usize,
    pub is_final: bool,
}

/// A name that a job has, or that a job refers to.
#[derive(Default)]
pub struct Node {
    pub name: String,
    /// None: the server has no such job.
    pub old: Option<Ties>,
    /// None: it has no valid document.
    pub new: Option<Ties>,
    /// Its `deleted_links`. They are not in `old`.
    pub dead: Vec<usize>,
    /// The position of its step in the plan.
    pub step: Option<usize>,
    pub is_pruned: bool,
    /// The job exists, but its ties are unknown.
    pub is_hidden: bool,
}

impl Ties {
    pub fn links(&self) -> impl Iterator<Item = usize> {
        self.after.iter().chain(&self.needs).copied()
    }
}

impl Node {
    /// The ties when all documents are applied. None if there is no such job then.
    pub fn ties(&self) -> Option<&Ties> {
        self.new.as_ref().or(self.old.as_ref())
    }

    /// Whether it may have parents that are not in the graph. It does not count as a root then.
    pub fn is_loose(&self) -> bool {
        self.is_hidden || !self.dead.is_empty()
    }

    /// Whether its document creates it, or changes its place in a flow.
    pub fn moves(&self) -> bool {
        self.new.as_ref().is_some_and(|new| self.old.as_ref().is_none_or(|old| old.after != new.after || old.is_final != new.is_final))
    }
}

/// The parents of each job when the plan is done.
pub fn parents(nodes: &[Node]) -> Vec<Vec<usize>> {
    let of = |node: &Node| {
        let after = node.ties().filter(|_| !node.is_pruned).into_iter().flat_map(|ties| &ties.after);
        after.copied().filter(|parent| nodes[*parent].ties().is_some()).collect()
    };
    nodes.iter().map(of).collect()
}

pub fn old_parents(nodes: &[Node]) -> Vec<Vec<usize>> {
    nodes.iter().map(|node| node.old.as_ref().map_or(Vec::new(), |old| old.after.clone())).collect()
}

pub fn nodes(steps: &[Step], there: &There, may_prune: bool) -> Vec<Node> {
    let jobs = there.iter().filter(|((key, _), _)| *key == Kind::job().key);
    let mut jobs: Vec<_> = jobs.filter_map(|((_, name), job)| Some((name, job.as_object()?))).collect();
    // Sorted, so that the plan is always the same.
    jobs.sort_unstable_by_key(|(name, _)| *name);
    let steps = || steps.iter().enumerate().filter(|(_, step)| step.kind.is_job());
    let mut all = Nodes::default();
    for name in jobs.iter().map(|(name, _)| *name).chain(steps().filter(|(_, step)| step.creates_job()).map(|(_, step)| &step.name)) {
        all.add(name);
    }
    for (node, (_, job)) in jobs.iter().enumerate() {
        let dead = all.list(job.get(DELETED_LINKS), &[]);
        let ties = all.ties(job, &dead);
        for unseen in ties.links().filter(|other| *other >= jobs.len()) {
            (all.nodes[unseen].is_hidden, all.nodes[unseen].old) = (true, Some(Ties::default()));
        }
        (all.nodes[node].old, all.nodes[node].dead) = (Some(ties), dead);
    }
    for (index, step) in steps().filter(|(_, step)| may_prune || step.action != Action::Delete) {
        let (node, new) = (all.find(&step.name), (step.action != Action::Delete).then(|| all.ties(&step.fields, &[])));
        let node = &mut all.nodes[node];
        (node.step, node.is_pruned, node.new) = (Some(index), new.is_none(), new);
    }
    all.nodes
}

#[derive(Default)]
struct Nodes {
    nodes: Vec<Node>,
    /// By the exact name, and by its normal form.
    positions: HashMap<String, usize>,
}

impl Nodes {
    fn add(&mut self, name: &str) -> usize {
        let position = self.nodes.len();
        self.nodes.push(Node { name: name.to_owned(), ..Node::default() });
        self.positions.insert(name.to_owned(), position);
        self.positions.entry(composed(name)).or_insert(position);
        position
    }

    fn find(&mut self, name: &str) -> usize {
        self.positions.get(name).or_else(|| self.positions.get(&composed(name))).copied().unwrap_or_else(|| self.add(name))
    }

    fn list(&mut self, list: Option<&Value>, without: &[usize]) -> Vec<usize> {
        names(list).iter().map(|name| self.find(name)).filter(|node| !without.contains(node)).collect()
    }

    fn ties(&mut self, job: &Map<String, Value>, without: &[usize]) -> Ties {
        let shards = job.get(field!(JobSpec, fan_out)).and_then(|fan_out| fan_out[field!(FanOut, shards)].as_u64());
        Ties {
            after: self.list(job.get(AFTER), without),
            needs: self.list(job.get(NEEDS), without),
            shared: named_shared(job),
            shards: shards.unwrap_or(0) as usize,
            is_final: job.get(AFTER).and_then(|after| Edge::deserialize(&after[0]).ok()).is_some_and(|edge| edge.on.stage().is_final()),
        }
    }
}
