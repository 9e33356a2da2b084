//! Finds the dependency cycles that an isolation level forbids, and gives them Elle's names.

use quorate_history::{Anomaly, History};

use super::isolation::Isolation;
use crate::budget::Meter;
use crate::graph::Relation::{self, Realtime, Rw, Wr, Ww};
use crate::graph::{Dependency, Graph, explain};

/// A short cycle of each class that is found. Under snapshot isolation, some can be missed.
pub(super) fn find(
    history: &History,
    isolation: Isolation,
    graph: &Graph,
    meter: &Meter,
) -> Vec<Anomaly> {
    if graph.order().is_some() {
        return Vec::new();
    }
    let g0 = (Ww, &[Realtime, Ww][..]);
    let g1c = (Wr, &[Realtime, Ww, Wr][..]);
    let g_single = (Rw, &[Realtime, Ww, Wr][..]);
    let g2 = (Rw, &[Realtime, Ww, Wr, Rw][..]);
    let searches = match isolation {
        Isolation::ReadCommitted => vec![g0, g1c],
        Isolation::Snapshot => vec![g0, g1c, g_single],
        Isolation::Serializable | Isolation::StrictSerializable => vec![g0, g1c, g_single, g2],
    };
    let mut anomalies: Vec<Anomaly> = Vec::new();
    for (closing, allowed) in searches {
        if let Some(cycle) = graph.cycle(closing, allowed, meter) {
            let name = classify(isolation, &cycle);
            if anomalies.iter().all(|anomaly| anomaly.name != name) {
                anomalies.push(explain(history, &name, &cycle));
            }
        }
    }
    anomalies
}

/// The name of a cycle that `isolation` forbids.
pub(super) fn classify(isolation: Isolation, cycle: &[Dependency]) -> String {
    let class = match (count_edges(cycle, Rw), count_edges(cycle, Wr)) {
        (0, 0) => "G0",
        (0, _) => "G1c",
        (1, _) => "G-single",
        _ if isolation == Isolation::Snapshot => "G-nonadjacent",
        _ => "G2-item",
    };
    match count_edges(cycle, Realtime) {
        0 => class.to_owned(),
        _ => format!("{class}-realtime"),
    }
}

pub(super) fn count_edges(cycle: &[Dependency], relation: Relation) -> usize {
    cycle
        .iter()
        .filter(|edge| edge.relation == relation)
        .count()
}
