//! What the reads of a history prove about its transactions.

use quorate_history::{Anomaly, History};

use crate::graph::Relation::Realtime;
use crate::graph::{Dependency, Graph};

/// A committed transaction's last write to a key, and the other transactions that read it.
#[derive(Clone)]
pub(super) struct Version {
    pub writer: usize,
    pub readers: Vec<usize>,
}

/// Versions of one key whose order no read shows.
#[derive(Clone)]
pub(super) struct Unordered {
    pub key: String,
    pub versions: Vec<Version>,
}

#[derive(Clone)]
pub(super) struct Analysis {
    /// The anomalies that need no cycle.
    pub anomalies: Vec<Anomaly>,
    /// The dependencies that hold in every version order.
    pub graph: Graph,
    /// When each node of the graph completed, in microseconds.
    pub completed: Vec<u64>,
    pub unordered: Vec<Unordered>,
    /// An indeterminate transaction counts as committed only if one of its writes was read.
    pub is_committed: Vec<bool>,
    pub keys: usize,
}

impl Analysis {
    pub fn new(history: &History, keys: usize) -> Self {
        let operations = &history.operations;
        Self {
            anomalies: Vec::new(),
            graph: Graph::new(operations.len()),
            completed: operations.iter().map(|o| o.returned).collect(),
            unordered: Vec::new(),
            is_committed: operations.iter().map(|o| o.is_ok()).collect(),
            keys,
        }
    }

    pub fn add_unordered(&mut self, key: &str, versions: Vec<Version>) {
        if versions.len() > 1 {
            let key = key.to_owned();
            self.unordered.push(Unordered { key, versions });
        }
    }

    /// Adds real-time order with a linear number of edges, through an extra node for each commit.
    pub fn add_real_time(&mut self, history: &History) {
        let graph = &mut self.graph;
        let operations = history.operations.iter().enumerate();
        let mut commits = Vec::new();
        for (index, operation) in operations.clone().filter(|(_, o)| o.is_ok()) {
            let instant = graph.add_node();
            self.completed.push(operation.returned);
            graph.add(Dependency::new(index, instant, Realtime));
            commits.push((operation.returned, instant));
        }
        commits.sort_unstable();
        for pair in commits.windows(2) {
            graph.add(Dependency::new(pair[0].1, pair[1].1, Realtime));
        }
        for (index, operation) in operations {
            let earlier = commits.partition_point(|&(returned, _)| returned < operation.invoked);
            if let Some(&(_, instant)) = commits[..earlier].last() {
                graph.add(Dependency::new(instant, index, Realtime));
            }
        }
    }
}
