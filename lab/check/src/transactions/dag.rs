//! An acyclic graph that maintains a topological order (Pearce and Kelly, 2006).
//!
//! Invariant: every edge leads to a higher position. petgraph's `Acyclic` has the same algorithm,
//! but takes no initial order and does not return the cycle that an edge would close.

use crate::select::{Map, Set};

pub(super) struct Dag<E> {
    positions: Vec<usize>,
    successors: Vec<Vec<(usize, E)>>,
    predecessors: Vec<Vec<usize>>,
}

impl<E: Copy> Dag<E> {
    /// A graph without edges. `order` is a permutation of its nodes.
    pub fn new(order: &[usize]) -> Self {
        let mut positions = vec![0; order.len()];
        for (position, &node) in order.iter().enumerate() {
            positions[node] = position;
        }
        Self {
            positions,
            successors: vec![Vec::new(); order.len()],
            predecessors: vec![Vec::new(); order.len()],
        }
    }

    pub fn position(&self, node: usize) -> usize {
        self.positions[node]
    }

    /// Adds an edge, or returns a shortest cycle that would end with it.
    pub fn add(&mut self, from: usize, to: usize, edge: E) -> Result<(), Vec<E>> {
        assert_ne!(from, to, "a loop has no topological order");
        if self.positions[from] > self.positions[to] {
            let descendants = self.descendants(to, from).map_err(|mut path| {
                path.push(edge);
                path
            })?;
            let ancestors = self.ancestors(from, to);
            self.reorder(ancestors, descendants);
        }
        self.successors[from].push((to, edge));
        self.predecessors[to].push(from);
        Ok(())
    }

    /// Removes one matching edge, if there is any. The order does not change.
    pub fn remove(&mut self, from: usize, to: usize, matches: impl Fn(&E) -> bool) {
        let successors = &mut self.successors[from];
        if let Some(at) = successors
            .iter()
            .rposition(|(node, edge)| *node == to && matches(edge))
        {
            successors.remove(at);
            let at = self.predecessors[to].iter().rposition(|&node| node == from);
            self.predecessors[to].remove(at.expect("both ends list an edge"));
        }
    }

    /// The nodes before `limit` that `root` reaches, or else a path from `root` to `limit`.
    fn descendants(&self, root: usize, limit: usize) -> Result<Vec<usize>, Vec<E>> {
        let mut parents: Map<usize, (usize, &E)> = Map::default();
        let mut nodes = vec![root];
        let mut visited = 0;
        while let Some(&node) = nodes.get(visited) {
            visited += 1;
            for (next, edge) in &self.successors[node] {
                if *next == limit {
                    let steps = std::iter::successors(Some((node, edge)), |(node, _)| {
                        parents.get(node).copied()
                    });
                    let mut path: Vec<E> = steps.map(|(_, edge)| *edge).collect();
                    path.reverse();
                    return Err(path);
                }
                if self.positions[*next] < self.positions[limit] {
                    parents.entry(*next).or_insert_with(|| {
                        nodes.push(*next);
                        (node, edge)
                    });
                }
            }
        }
        Ok(nodes)
    }

    /// The nodes after `limit` that reach `root`.
    fn ancestors(&self, root: usize, limit: usize) -> Vec<usize> {
        let mut seen = Set::default();
        let mut nodes = vec![root];
        let mut visited = 0;
        while let Some(&node) = nodes.get(visited) {
            visited += 1;
            for &previous in &self.predecessors[node] {
                if self.positions[previous] > self.positions[limit] && seen.insert(previous) {
                    nodes.push(previous);
                }
            }
        }
        nodes
    }

    /// Moves `earlier` before `later`, within the positions that they hold together.
    fn reorder(&mut self, mut earlier: Vec<usize>, mut later: Vec<usize>) {
        earlier.sort_unstable_by_key(|&node| self.positions[node]);
        later.sort_unstable_by_key(|&node| self.positions[node]);
        let nodes = [earlier, later].concat();
        let mut positions: Vec<usize> = nodes.iter().map(|&node| self.positions[node]).collect();
        positions.sort_unstable();
        for (node, position) in nodes.into_iter().zip(positions) {
            self.positions[node] = position;
        }
    }
}
