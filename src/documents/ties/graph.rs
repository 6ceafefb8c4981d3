//! Directed graphs. A node is a position in a list, and has the positions of its parents.

use std::collections::BTreeSet;

/// The children of each node.
pub fn reversed(parents: &[Vec<usize>]) -> Vec<Vec<usize>> {
    let mut children = vec![Vec::new(); parents.len()];
    for (node, parents) in parents.iter().enumerate() {
        parents.iter().for_each(|parent| children[*parent].push(node));
    }
    children
}

/// The length of the longest path to each node. None for nodes in a cycle, or after one.
pub fn depths(parents: &[Vec<usize>]) -> Vec<Option<usize>> {
    let (children, mut depths) = (reversed(parents), vec![None; parents.len()]);
    let mut waiting: Vec<usize> = parents.iter().map(Vec::len).collect();
    let mut ready: Vec<usize> = (0..parents.len()).filter(|node| waiting[*node] == 0).collect();
    while let Some(node) = ready.pop() {
        depths[node] = Some(parents[node].iter().filter_map(|parent| depths[*parent]).max().map_or(0, |depth: usize| depth + 1));
        for &child in &children[node] {
            waiting[child] -= 1;
            ready.extend((waiting[child] == 0).then_some(child));
        }
    }
    depths
}

/// Depth and node, with parents before their children. Leaves out nodes without a depth.
pub fn sorted(parents: &[Vec<usize>]) -> Vec<(usize, usize)> {
    let mut nodes: Vec<_> = depths(parents).into_iter().zip(0..).filter_map(|(depth, node)| Some((depth?, node))).collect();
    nodes.sort_unstable();
    nodes
}

/// The root that each node reaches by its first parent.
pub fn roots(parents: &[Vec<usize>]) -> Vec<usize> {
    let mut roots: Vec<usize> = (0..parents.len()).collect();
    for (_, node) in sorted(parents) {
        roots[node] = parents[node].first().map_or(node, |parent| roots[*parent]);
    }
    roots
}

/// Cycles that share no node, each from a node to its ancestors. Empty only if the graph has none.
pub fn cycles(parents: &[Vec<usize>]) -> Vec<Vec<usize>> {
    let (depths, mut is_seen, mut cycles) = (depths(parents), vec![false; parents.len()], Vec::new());
    for start in (0..parents.len()).filter(|node| depths[*node].is_none()) {
        let (mut path, mut next) = (Vec::new(), Some(start));
        while let Some(node) = next.filter(|node| !std::mem::replace(&mut is_seen[*node], true)) {
            path.push(node);
            next = parents[node].iter().copied().find(|parent| depths[*parent].is_none());
        }
        cycles.extend(path.iter().position(|node| Some(*node) == next).map(|at| path.split_off(at)));
    }
    cycles
}

/// A node, and all nodes that these edges lead to from it.
pub fn reach(edges: &[Vec<usize>], start: usize) -> BTreeSet<usize> {
    let (mut found, mut next) = (BTreeSet::from([start]), vec![start]);
    while let Some(node) = next.pop() {
        next.extend(edges[node].iter().filter(|other| found.insert(**other)));
    }
    found
}
