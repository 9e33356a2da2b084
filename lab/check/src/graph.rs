//! A graph of dependencies between operations, with short paths and cycles as proofs.

use std::collections::VecDeque;

use petgraph::algo::{kosaraju_scc, toposort};
use petgraph::graph::{DiGraph, NodeIndex};
use quorate_history::{Anomaly, History};

use crate::budget::Meter;
use crate::select::Map;

/// Why one operation precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Relation {
    /// The second wrote a later version than the first.
    Ww,
    /// The second read what the first wrote.
    Wr,
    /// The first read an earlier version than the second wrote.
    Rw,
    Process,
    Realtime,
}

impl Relation {
    /// A run of such edges is one step of a proof.
    pub fn is_transitive(self) -> bool {
        matches!(self, Self::Process | Self::Realtime)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Dependency {
    pub from: usize,
    pub to: usize,
    pub relation: Relation,
    /// The read that reveals the order of two writes.
    pub witness: Option<usize>,
}

impl Dependency {
    pub fn new(from: usize, to: usize, relation: Relation) -> Self {
        Self {
            from,
            to,
            relation,
            witness: None,
        }
    }

    pub fn ww(from: usize, to: usize, witness: usize) -> Self {
        Self {
            witness: Some(witness),
            ..Self::new(from, to, Relation::Ww)
        }
    }
}

/// Nodes are indices of operations.
#[derive(Clone)]
pub(crate) struct Graph(DiGraph<(), Dependency>);

impl Graph {
    pub fn new(nodes: usize) -> Self {
        let mut graph = Self(DiGraph::default());
        for _ in 0..nodes {
            graph.add_node();
        }
        graph
    }

    pub fn add_node(&mut self) -> usize {
        self.0.add_node(()).index()
    }

    /// Adds an edge, unless it is a loop.
    pub fn add(&mut self, edge: Dependency) {
        if edge.from != edge.to {
            self.0
                .add_edge(NodeIndex::new(edge.from), NodeIndex::new(edge.to), edge);
        }
    }

    /// The estimated memory, including the copy that a search for cycles makes.
    pub fn bytes(&self) -> usize {
        128 * (self.0.node_count() + self.0.edge_count())
    }

    pub fn edges_from(&self, node: usize) -> impl Iterator<Item = &Dependency> {
        self.0.edges(NodeIndex::new(node)).map(|edge| edge.weight())
    }

    /// A topological order, or `None` if there is a cycle.
    pub fn order(&self) -> Option<Vec<usize>> {
        Some(
            toposort(&self.0, None)
                .ok()?
                .into_iter()
                .map(NodeIndex::index)
                .collect(),
        )
    }

    /// The path over `allowed` edges with the fewest data dependencies.
    pub fn path(
        &self,
        from: usize,
        to: usize,
        allowed: impl Fn(&Dependency) -> bool,
    ) -> Option<Vec<Dependency>> {
        let mut reached_by: Map<usize, Option<&Dependency>> = Map::default();
        let mut queue = VecDeque::from([(from, None)]);
        while !reached_by.contains_key(&to) {
            let (node, edge) = queue.pop_front()?;
            if reached_by.contains_key(&node) {
                continue;
            }
            reached_by.insert(node, edge);
            for edge in self.edges_from(node).filter(|edge| allowed(edge)) {
                if edge.relation.is_transitive() {
                    queue.push_front((edge.to, Some(edge)));
                } else {
                    queue.push_back((edge.to, Some(edge)));
                }
            }
        }
        let mut path: Vec<Dependency> = Vec::new();
        for edge in std::iter::successors(reached_by[&to], |edge| reached_by[&edge.from]) {
            match path.last_mut() {
                Some(next) if next.relation == edge.relation && edge.relation.is_transitive() => {
                    next.from = edge.from
                }
                _ => path.push(*edge),
            }
        }
        path.reverse();
        Some(path)
    }

    /// A short cycle of `allowed` edges and one last, `closing` edge. If `closing` is also allowed,
    /// `None` proves that there is none. Otherwise the search is bounded.
    pub fn cycle(
        &self,
        closing: Relation,
        allowed: &[Relation],
        meter: &Meter,
    ) -> Option<Vec<Dependency>> {
        const MAX_TRIES: usize = 1000;
        let is_relevant =
            |edge: &Dependency| edge.relation == closing || allowed.contains(&edge.relation);
        let relevant = self
            .0
            .filter_map(|_, _| Some(()), |_, edge| is_relevant(edge).then_some(()));
        let mut component = vec![0; self.0.node_count()];
        for (number, nodes) in kosaraju_scc(&relevant).into_iter().enumerate() {
            for node in nodes {
                component[node.index()] = number;
            }
        }
        let is_cyclic = |edge: &Dependency| component[edge.from] == component[edge.to];
        let candidates = self
            .0
            .edge_weights()
            .filter(|edge| edge.relation == closing && is_cyclic(edge));
        let meter = meter.share(16);
        let mut shortest: Option<Vec<Dependency>> = None;
        for last in candidates.take(MAX_TRIES) {
            if let Some(mut cycle) = self.path(last.to, last.from, |edge| {
                is_cyclic(edge) && allowed.contains(&edge.relation)
            }) {
                cycle.push(*last);
                shortest = shortest.into_iter().chain([cycle]).min_by_key(Vec::len);
            }
            if shortest.as_ref().is_some_and(|cycle| cycle.len() == 2)
                || meter.check_time().is_err()
            {
                break;
            }
        }
        shortest
    }

    /// A short cycle of a graph that has no topological order.
    pub fn any_cycle(&self, meter: &Meter) -> Vec<Dependency> {
        use Relation::{Process, Rw, Wr, Ww};
        let cycles = [Rw, Ww, Wr]
            .into_iter()
            .filter_map(|closing| self.cycle(closing, &[Ww, Wr, Rw, Process], meter));
        cycles
            .min_by_key(Vec::len)
            .expect("every cycle has a data dependency")
    }
}

/// Puts contradictory dependencies into words. The last one starts at the exposing operation.
pub(crate) fn explain(history: &History, name: &str, edges: &[Dependency]) -> Anomaly {
    let mut cited = Vec::new();
    let mut cite = |index: usize| {
        if cited.contains(&index) {
            return format!("#{index}");
        }
        cited.push(index);
        history.cite(index)
    };
    let mut clauses = Vec::new();
    for edge in edges {
        let (from, to) = (cite(edge.from), cite(edge.to));
        let evidence = edge
            .witness
            .map_or_else(String::new, |read| format!(" according to {}", cite(read)));
        clauses.push(match edge.relation {
            Relation::Ww => format!("{from} wrote before {to}{evidence}"),
            Relation::Wr => format!("{from} was observed by {to}"),
            Relation::Rw => format!("{from} missed the write of {to}"),
            Relation::Process => format!("{from} preceded {to} in its process"),
            Relation::Realtime => format!("{from} completed before {to} began"),
        });
    }
    let (last, others) = clauses.split_last().expect("a proof has an edge");
    let sentence = format!("{}; yet {last}.", others.join("; "));
    cited.extend(edges.last().map(|edge| edge.witness.unwrap_or(edge.from)));
    edges
        .iter()
        .fold(Anomaly::new(name, sentence, cited), |anomaly, edge| {
            anomaly.edge(edge.from, edge.to, <&str>::from(edge.relation))
        })
}
