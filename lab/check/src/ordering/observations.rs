//! The causal order of a history: the order of each process, and which write each read observed.

use std::collections::BTreeMap;

use anyhow::Result;
use quorate_history::{Anomaly, History, Outcome, Value};

use crate::budget::{Exhausted, Meter};
use crate::graph::{Dependency, Graph, Relation};
use crate::model::Access;
use crate::select::{MAX_ANOMALIES, Map, by_key, elements, in_order, malformed, unwritten};

/// A read, or the comparison of a compare-and-set.
pub(super) struct Read {
    pub index: usize,
    /// The position in [`Observations::keys`].
    pub key: usize,
    /// The observed writes, sorted: none for the initial value, several for a set or siblings.
    pub sources: Vec<usize>,
}

pub(super) struct Key {
    pub is_set: bool,
    /// The writes that took effect, by chain and in its order.
    pub writes: BTreeMap<usize, Vec<usize>>,
}

/// A position in a chain, from 1. The successful operations of a process form a chain. An observed
/// indeterminate write has its own, because it may take effect after its process has moved on.
#[derive(Clone, Copy, Default)]
pub(super) struct Place {
    pub chain: usize,
    position: u32,
}

pub(super) struct Observations<'a> {
    pub history: &'a History,
    pub keys: Vec<Key>,
    /// The successful reads of a key are in order of invocation.
    pub reads: Vec<Read>,
    pub places: Vec<Place>,
    chains: usize,
    /// Whether each operation certainly took effect.
    pub is_effective: Vec<bool>,
    /// Process and wr edges.
    pub graph: Graph,
    /// Reads of values that were not written.
    pub anomalies: Vec<Anomaly>,
    /// One of the reads that are left out because several writes could explain them.
    pub ambiguous_read: Option<usize>,
}

impl<'a> Observations<'a> {
    pub fn of(history: &'a History, meter: &Meter) -> Result<Self> {
        let operations = &history.operations;
        let mut this = Self {
            history,
            keys: Vec::new(),
            reads: Vec::new(),
            places: vec![Place::default(); operations.len()],
            chains: 0,
            is_effective: operations.iter().map(|o| o.is_ok()).collect(),
            graph: Graph::new(operations.len()),
            anomalies: Vec::new(),
            ambiguous_read: None,
        };
        let writes = by_key(history)
            .into_values()
            .map(|indices| this.trace_key(&indices, meter));
        let writes = writes.collect::<Result<Vec<_>>>()?;
        this.link_processes();
        for (key, writes) in this.keys.iter_mut().zip(writes) {
            for write in writes.into_iter().filter(|&write| this.is_effective[write]) {
                key.writes
                    .entry(this.places[write].chain)
                    .or_default()
                    .push(write);
            }
        }
        for read in &this.reads {
            // The last source in each chain implies the others.
            let mut last: Map<usize, (u32, usize)> = Map::default();
            for &source in &read.sources {
                let Place { chain, position } = this.places[source];
                let entry = last.entry(chain).or_default();
                *entry = (position, source).max(*entry);
            }
            for (_, source) in last.into_values() {
                this.graph
                    .add(Dependency::new(source, read.index, Relation::Wr));
            }
            meter.check(this.graph.bytes())?;
        }
        Ok(this)
    }

    /// Finds the sources of one key's reads, and returns its writes.
    fn trace_key(&mut self, indices: &[usize], meter: &Meter) -> Result<Vec<usize>> {
        let history = self.history;
        let operations = &history.operations;
        let has = |f: &str| indices.iter().any(|&index| operations[index].f == f);
        let (key, is_set) = (self.keys.len(), has("add"));
        self.keys.push(Key {
            is_set,
            writes: BTreeMap::new(),
        });
        if has("append") || has("acquire") || has("release") {
            self.ambiguous_read = indices.last().copied();
            return Ok(Vec::new());
        }
        let access = |index: usize| match operations[index].f.as_str() {
            "add" => Ok(Access {
                compared: None,
                written: Some(&operations[index].value),
                is_mismatch: false,
            }),
            f if is_set && f != "read" => Err(malformed(history, index, "add or read")),
            _ => Access::of(history, index),
        };
        let mut writes = Vec::new();
        let mut writers: Map<&Value, Vec<usize>> = Map::default();
        let mut failed = Map::default();
        for &index in indices {
            let Access {
                compared, written, ..
            } = access(index)?;
            let Some(value) = written.filter(|_| written != compared) else {
                continue;
            };
            if operations[index].outcome == Outcome::Fail {
                failed.insert(value, index);
            } else {
                writers.entry(value).or_default().push(index);
                writes.push(index);
            }
        }
        let mut effective: Vec<usize> = indices
            .iter()
            .rev()
            .copied()
            .filter(|&index| operations[index].is_ok())
            .collect();
        while let Some(index) = effective.pop() {
            meter.check_time()?;
            let Access {
                compared: Some(value),
                is_mismatch: false,
                ..
            } = access(index)?
            else {
                continue;
            };
            let is_collection =
                is_set || (value.is_array() || value.is_null()) && !writers.contains_key(value);
            let values = if is_collection {
                elements(history, index, value)?
            } else {
                std::slice::from_ref(value)
            };
            let mut is_ambiguous =
                !is_set && values.iter().all(Value::is_null) && writers.contains_key(&Value::Null);
            let mut sources = Vec::new();
            for value in values {
                match writers.get(value).map(Vec::as_slice) {
                    Some(&[source]) => sources.push(source),
                    Some(_) => is_ambiguous = true,
                    None if self.anomalies.len() >= MAX_ANOMALIES => {}
                    None => self.anomalies.push(unwritten(
                        history,
                        index,
                        value,
                        failed.get(value).copied(),
                    )),
                }
            }
            if is_ambiguous {
                self.ambiguous_read.get_or_insert(index);
                continue;
            }
            for &source in &sources {
                if !std::mem::replace(&mut self.is_effective[source], true) {
                    effective.push(source);
                }
            }
            sources.sort_unstable();
            self.reads.push(Read {
                index,
                key,
                sources,
            });
        }
        Ok(writes)
    }

    fn link_processes(&mut self) {
        let mut last_ok: Map<u64, usize> = Map::default();
        for index in in_order(self.history) {
            let operation = &self.history.operations[index];
            let previous = last_ok.get(&operation.process).copied();
            if let Some(previous) = previous {
                self.graph
                    .add(Dependency::new(previous, index, Relation::Process));
            }
            if let Some(previous) = previous.filter(|_| operation.is_ok()) {
                self.places[index] = self.places[previous];
                self.places[index].position += 1;
            } else if self.is_effective[index] {
                self.places[index] = Place {
                    chain: self.chains,
                    position: 1,
                };
                self.chains += 1;
            }
            if operation.is_ok() {
                last_ok.insert(operation.process, index);
            }
        }
    }

    /// Reachability in `graph`, which extends the causal order. `None` if it has a cycle.
    pub fn clocks(&self, graph: &Graph, meter: &Meter) -> Result<Option<Clocks<'_>>, Exhausted> {
        let Some(order) = graph.order() else {
            return Ok(None);
        };
        let width = self.chains;
        meter.check(graph.bytes() + 4 * width * order.len())?;
        let mut entries = vec![0; width * order.len()];
        for node in order.into_iter().filter(|&node| self.is_effective[node]) {
            meter.check_time()?;
            let mut clock = entries[node * width..][..width].to_vec();
            clock[self.places[node].chain] = self.places[node].position;
            for edge in graph.edges_from(node) {
                for (entry, &known) in entries[edge.to * width..].iter_mut().zip(&clock) {
                    *entry = known.max(*entry);
                }
            }
        }
        Ok(Some(Clocks {
            places: &self.places,
            width,
            entries,
        }))
    }
}

/// A vector clock for each operation, over the chains.
pub(super) struct Clocks<'a> {
    places: &'a [Place],
    width: usize,
    entries: Vec<u32>,
}

impl Clocks<'_> {
    /// Whether `first`, which took effect, strictly precedes `second`.
    pub fn precedes(&self, first: usize, second: usize) -> bool {
        let Place { chain, position } = self.places[first];
        position <= self.entries[second * self.width + chain]
    }

    /// Those of one chain's writes that precede an operation.
    pub fn before<'w>(&self, writes: &'w [usize], index: usize) -> &'w [usize] {
        &writes[..writes.partition_point(|&write| self.precedes(write, index))]
    }
}
