//! Causal consistency and the session guarantees (Terry and others, 1994).
//!
//! A guarantee names the writes that a read must reflect. A set must contain them. A register must
//! return one of them or a later write, in an order of writes that extends the causal order. Each
//! process may have its own order, so causal memory and last-writer-wins stores both pass.

use std::collections::BTreeMap;

use quorate_history::Anomaly;

use super::observations::{Clocks, Observations, Read};
use crate::budget::{Exhausted, Meter};
use crate::graph::{Dependency, Relation, explain};
use crate::select::{MAX_ANOMALIES, Map};

/// The writes that a read must reflect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Guarantee {
    /// Those of its process.
    ReadYourWrites,
    /// Those that its process has read.
    MonotonicReads,
    /// Its whole causal past, which adds monotonic writes and writes follow reads.
    Causal,
}

pub(super) fn anomalies(
    observations: &Observations<'_>,
    guarantees: &[Guarantee],
    meter: &Meter,
) -> Result<Vec<Anomaly>, Exhausted> {
    if !observations.anomalies.is_empty() {
        return Ok(observations.anomalies.clone());
    }
    let Some(clocks) = observations.clocks(&observations.graph, meter)? else {
        let cycle = observations.graph.any_cycle(meter);
        return Ok(vec![explain(
            observations.history,
            "cyclic-causality",
            &cycle,
        )]);
    };
    let order = CausalOrder {
        observations,
        clocks,
        meter,
    };
    let mut anomalies = BTreeMap::new();
    for &guarantee in guarantees {
        let outcome = order.check(guarantee, &mut anomalies);
        if anomalies.is_empty() {
            outcome?;
        }
    }
    Ok(anomalies.into_values().collect())
}

struct CausalOrder<'a> {
    observations: &'a Observations<'a>,
    clocks: Clocks<'a>,
    meter: &'a Meter,
}

impl CausalOrder<'_> {
    /// Adds at most one anomaly for each read.
    fn check(
        &self,
        guarantee: Guarantee,
        anomalies: &mut BTreeMap<usize, Anomaly>,
    ) -> Result<(), Exhausted> {
        let Observations {
            keys,
            reads,
            places,
            graph,
            ..
        } = self.observations;
        let limit = anomalies.len() + MAX_ANOMALIES;
        let mut previous_reads: Map<(usize, usize), &Read> = Map::default();
        let mut conflicts = Vec::new();
        for read in reads {
            self.meter.check(graph.bytes() + 256 * conflicts.len())?;
            let (key, chain) = (&keys[read.key], places[read.index].chain);
            let mut expected: Vec<usize> = Vec::new();
            if guarantee == Guarantee::MonotonicReads {
                let previous = previous_reads.insert((chain, read.key), read);
                expected.extend(previous.iter().flat_map(|read| &read.sources));
            } else {
                let chains = key
                    .writes
                    .iter()
                    .filter(|(other, _)| guarantee == Guarantee::Causal || **other == chain);
                for (_, writes) in chains {
                    let past = self.clocks.before(writes, read.index);
                    expected.extend(past.iter().rev().take(if key.is_set {
                        past.len()
                    } else {
                        1
                    }));
                }
            }
            expected.retain(|write| read.sources.binary_search(write).is_err());
            // The process's own write makes the shortest proof.
            expected.sort_by_key(|&write| places[write].chain != chain);
            for write in expected {
                if key.is_set
                    || read
                        .sources
                        .iter()
                        .all(|&source| self.clocks.precedes(source, write))
                {
                    anomalies
                        .entry(read.index)
                        .or_insert_with(|| self.missed_write(guarantee, read, write));
                    break;
                }
                if let [source] = read.sources[..]
                    && !self.clocks.precedes(write, source)
                {
                    conflicts.push((chain, Dependency::ww(write, source, read.index)));
                }
            }
            if anomalies.len() >= limit {
                break;
            }
        }
        if anomalies.is_empty() {
            anomalies.extend(self.contradiction(conflicts)?);
        }
        Ok(())
    }

    /// Finds a process whose reads order concurrent writes in both ways.
    fn contradiction(
        &self,
        mut conflicts: Vec<(usize, Dependency)>,
    ) -> Result<Option<(usize, Anomaly)>, Exhausted> {
        let cyclic_graph = |conflicts: &[(usize, Dependency)]| {
            let mut graph = self.observations.graph.clone();
            conflicts.iter().for_each(|&(_, edge)| graph.add(edge));
            graph.order().is_none().then_some(graph)
        };
        // Most systems have one order for all processes, which a single pass confirms.
        if cyclic_graph(&conflicts).is_none() {
            return Ok(None);
        }
        conflicts.sort_by_key(|&(chain, _)| chain);
        for of_process in conflicts.chunk_by(|a, b| a.0 == b.0) {
            self.meter.check_time()?;
            if let Some(graph) = cyclic_graph(of_process) {
                let cycle = graph.any_cycle(self.meter);
                let read = cycle.iter().filter_map(|edge| edge.witness).max();
                let anomaly = explain(self.observations.history, "monotonic-reads", &cycle);
                return Ok(Some((
                    read.expect("the causal order has no cycle"),
                    anomaly,
                )));
            }
        }
        Ok(None)
    }

    /// Names the violated guarantee by how the write reaches the read.
    fn missed_write(&self, guarantee: Guarantee, read: &Read, write: usize) -> Anomaly {
        use Relation::{Process, Rw, Wr};
        let path = |from, to| {
            let leads_there =
                |edge: &Dependency| edge.to == to || self.clocks.precedes(edge.to, to);
            self.observations
                .graph
                .path(from, to, leads_there)
                .expect("the clocks order them")
        };
        let Observations { reads, places, .. } = self.observations;
        let is_own = |index: usize| places[index].chain == places[read.index].chain;
        let earlier_read = reads.iter().rfind(|other| {
            is_own(other.index)
                && self.clocks.precedes(other.index, read.index)
                && other.sources.binary_search(&write).is_ok()
        });
        let mut edges = match earlier_read {
            Some(earlier) if !is_own(write) || guarantee == Guarantee::MonotonicReads => vec![
                Dependency::new(write, earlier.index, Wr),
                Dependency::new(earlier.index, read.index, Process),
            ],
            _ => path(write, read.index),
        };
        let name = match edges.iter().map(|edge| edge.relation).collect::<Vec<_>>()[..] {
            [Process] => "read-your-writes",
            [Wr, Process] => "monotonic-reads",
            [Process, Wr] | [Process, Wr, Process] => "monotonic-writes",
            _ => "writes-follow-reads",
        };
        if let Some(&source) = read.sources.first()
            && !self.observations.keys[read.key].is_set
        {
            edges.splice(..0, path(source, write));
        }
        edges.push(Dependency::new(read.index, write, Rw));
        explain(self.observations.history, name, &edges)
    }
}
