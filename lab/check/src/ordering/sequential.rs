//! Sequential consistency (Lamport, 1979): one order of all operations that keeps each process's.
//!
//! The problem is NP-complete even with unique values. The orderings that the reads force are
//! derived first. They expose most violations as a cycle, and leave the search few choices.

use anyhow::Result;
use quorate_history::{Anomaly, History};

use super::causal::{self, Guarantee};
use super::interleaving::Interleaving;
use super::observations::Observations;
use crate::budget::{Exhausted, Meter};
use crate::graph::{Dependency, Graph, Relation, explain};
use crate::minimize::minimize;
use crate::select::{cite_all, in_order};

const ANOMALY: &str = "not-sequential";

pub(super) fn anomalies(history: &History, meter: &Meter) -> Result<Vec<Anomaly>> {
    let observations = Observations::of(history, meter)?;
    let anomalies = causal::anomalies(&observations, &[Guarantee::Causal], meter)?;
    if !anomalies.is_empty() {
        return Ok(anomalies);
    }
    let is_set = |key: usize| observations.keys[key].is_set;
    if let Some(read) = observations
        .reads
        .iter()
        .find(|read| !is_set(read.key) && read.sources.len() > 1)
    {
        let sentence = format!(
            "{} returned several values of one register.",
            history.cite(read.index)
        );
        return Ok(vec![Anomaly::new(
            ANOMALY,
            sentence,
            read.sources.iter().copied().chain([read.index]),
        )]);
    }
    let graph = saturate(&observations, meter)?;
    if graph.order().is_none() {
        return Ok(vec![explain(history, ANOMALY, &graph.any_cycle(meter))]);
    }
    // A read of a set is ordered against every addition, so any topological order is legal.
    let only_sets = observations
        .keys
        .iter()
        .all(|key| key.is_set || key.writes.is_empty());
    if only_sets
        && observations.ambiguous_read.is_none()
        && history.operations.iter().all(|o| o.f != "cas")
    {
        return Ok(Vec::new());
    }
    let interleaving = Interleaving::new(history)?;
    if interleaving.exists(&graph, &observations.is_effective, meter)? {
        return Ok(Vec::new());
    }
    Ok(vec![shrink(history, &interleaving, &meter.share(16))])
}

pub(super) fn is_proven(history: &History, meter: &Meter) -> bool {
    anomalies(history, meter).is_ok_and(|anomalies| anomalies.is_empty())
}

/// Adds edges until there is a cycle or no more follow from this rule: no other write of the key
/// lies between a read and its source.
fn saturate(observations: &Observations<'_>, meter: &Meter) -> Result<Graph, Exhausted> {
    let mut graph = observations.graph.clone();
    let mut has_grown = true;
    while std::mem::take(&mut has_grown)
        && let Some(clocks) = observations.clocks(&graph, meter)?
    {
        for read in &observations.reads {
            meter.check(graph.bytes())?;
            let key = &observations.keys[read.key];
            let source = read.sources.first().copied().filter(|_| !key.is_set);
            for writes in key.writes.values() {
                let overwritten = clocks.before(writes, read.index).last().zip(source);
                let ww =
                    overwritten.map(|(&write, source)| Dependency::ww(write, source, read.index));
                let missed = writes.partition_point(|write| match source {
                    Some(source) => !clocks.precedes(source, *write),
                    None => read.sources.binary_search(write).is_ok(),
                });
                let rw = writes
                    .get(missed)
                    .map(|&write| Dependency::new(read.index, write, Relation::Rw));
                for edge in ww.into_iter().chain(rw) {
                    if edge.from != edge.to && !clocks.precedes(edge.from, edge.to) {
                        graph.add(edge);
                        has_grown = true;
                    }
                }
            }
        }
    }
    Ok(graph)
}

/// The operations that have no legal order even if all others are taken as indeterminate.
fn shrink(history: &History, interleaving: &Interleaving<'_>, meter: &Meter) -> Anomaly {
    let order = in_order(history);
    let successful = order
        .iter()
        .copied()
        .filter(|&index| history.operations[index].is_ok());
    let proof = minimize(successful.collect(), meter, |kept| {
        let mut is_required = vec![false; order.len()];
        kept.iter().for_each(|&index| is_required[index] = true);
        let mut graph = Graph::new(order.len());
        let mut last = crate::select::Map::default();
        for &index in &order {
            let process = history.operations[index].process;
            if let Some(&previous) = last.get(&process) {
                graph.add(Dependency::new(previous, index, Relation::Process));
            }
            if is_required[index] {
                last.insert(process, index);
            }
        }
        interleaving.exists(&graph, &is_required, &meter.share(16)) == Ok(false)
    });
    let sentence = format!(
        "No order that keeps each process's order explains {}, whichever other operations took effect.",
        cite_all(history, &proof)
    );
    Anomaly::new(ANOMALY, sentence, proof)
}
