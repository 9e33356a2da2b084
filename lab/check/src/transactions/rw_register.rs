//! The dependencies of rw-register transactions.
//!
//! As in Elle, a value is written to its key only once, so a read names its writer. It does not
//! show which versions came before.

use std::collections::BTreeMap;

use anyhow::Result;
use quorate_history::{Anomaly, History, Outcome, Value, abbreviate};

use super::analysis::{Analysis, Version};
use super::isolation::Isolation;
use super::steps::{self, Key, Step};
use crate::budget::{Exhausted, Meter};
use crate::graph::Relation::{Rw, Wr};
use crate::graph::{Dependency, Graph};
use crate::select::{MAX_ANOMALIES, Map, Set, malformed, unwritten};

struct Read<'a> {
    transaction: usize,
    value: &'a Value,
    /// What the transaction itself had last written by then.
    own: Option<&'a Value>,
}

/// The accesses to one key.
#[derive(Default)]
struct Register<'a> {
    writers: Map<&'a Value, usize>,
    /// The last value that each transaction wrote.
    last_writes: BTreeMap<usize, &'a Value>,
    reads: Vec<Read<'a>>,
}

/// The readers of each version, by its writer. The initial version has none.
type Readers = BTreeMap<Option<usize>, Vec<usize>>;

pub(super) fn analyze(history: &History, isolation: Isolation, meter: &Meter) -> Result<Analysis> {
    let registers = parse(history)?;
    let mut analysis = Analysis::new(history, registers.len());
    let mut readers = Vec::new();
    for ((_, key), register) in &registers {
        meter.check(analysis.graph.bytes())?;
        readers.push(register.add_reads(history, key, &mut analysis));
    }
    // If the `wr` edges have a topological order, that is also a version order without a cycle.
    if isolation == Isolation::ReadCommitted {
        return Ok(analysis);
    }
    for (((_, key), register), mut readers) in registers.iter().zip(readers) {
        if let Some(anomaly) = register.lost_update(history, key, &readers) {
            analysis.anomalies.push(anomaly);
            continue;
        }
        let mut writers: Vec<usize> = register.last_writes.keys().copied().collect();
        writers.retain(|&writer| analysis.is_committed[writer]);
        register.add_overwrites(&writers, &readers, &mut analysis.graph, meter)?;
        let versions = writers.into_iter().map(|writer| Version {
            writer,
            readers: readers.remove(&Some(writer)).unwrap_or_default(),
        });
        analysis.add_unordered(key, versions.collect());
    }
    Ok(analysis)
}

fn parse(history: &History) -> Result<BTreeMap<Key<'_>, Register<'_>>> {
    let mut registers: BTreeMap<_, Register<'_>> = BTreeMap::new();
    for transaction in 0..history.operations.len() {
        for (key, step) in steps::parse(history, transaction, "w")? {
            let register = registers.entry(key).or_default();
            match step {
                Step::Write(value) => {
                    if value.is_null() || register.writers.insert(value, transaction).is_some() {
                        let expected = "a value that is written to its key only once, and is not the initial one";
                        return Err(malformed(history, transaction, expected));
                    }
                    register.last_writes.insert(transaction, value);
                }
                Step::Read(value) => {
                    let own = register.last_writes.get(&transaction).copied();
                    register.reads.push(Read {
                        transaction,
                        value,
                        own,
                    });
                }
            }
        }
    }
    Ok(registers)
}

impl Register<'_> {
    /// Adds the `wr` edges, and the anomalies of single reads.
    fn add_reads(&self, history: &History, key: &str, analysis: &mut Analysis) -> Readers {
        let mut versions = Readers::new();
        for read in self
            .reads
            .iter()
            .filter(|read| read.own != Some(read.value))
        {
            if let Some(anomaly) = self.check_read(history, key, read) {
                if analysis.anomalies.len() < MAX_ANOMALIES {
                    analysis.anomalies.push(anomaly);
                }
                continue;
            }
            let writer = self.writers.get(read.value).copied();
            let readers = versions.entry(writer).or_default();
            if readers.last() != Some(&read.transaction) {
                readers.push(read.transaction);
            }
            if let Some(writer) = writer {
                analysis.is_committed[writer] = true;
                analysis
                    .graph
                    .add(Dependency::new(writer, read.transaction, Wr));
            }
        }
        versions
    }

    /// Checks a read that did not return its transaction's latest write.
    fn check_read(&self, history: &History, key: &str, read: &Read<'_>) -> Option<Anomaly> {
        let reader = read.transaction;
        let observed = || {
            let value = match read.value {
                Value::Null => "the initial value".to_owned(),
                value => abbreviate(value),
            };
            format!("{} read {value} at key {key}", history.cite(reader))
        };
        if let Some(own) = read.own {
            let sentence = format!("{} after it wrote {} there.", observed(), abbreviate(own));
            return Some(Anomaly::new("internal", sentence, [reader]));
        }
        let Some(&writer) = self.writers.get(read.value) else {
            return (!read.value.is_null()).then(|| unwritten(history, reader, read.value, None));
        };
        if writer == reader {
            let sentence = format!("{} before it wrote that value.", observed());
            return Some(Anomaly::new("internal", sentence, [reader]));
        }
        let (name, defect) = if history.operations[writer].outcome == Outcome::Fail {
            ("G1a", "aborted")
        } else if self.last_writes[&writer] != read.value {
            ("G1b", "overwrote it")
        } else {
            return None;
        };
        let sentence = format!(
            "{} from {}, although that transaction {defect}.",
            observed(),
            history.cite(writer)
        );
        Some(Anomaly::new(name, sentence, [writer, reader]).edge(writer, reader, "wr"))
    }

    /// The readers of a version that then wrote the key.
    fn updaters(&self, readers: &[usize]) -> impl Iterator<Item = usize> {
        readers
            .iter()
            .copied()
            .filter(|reader| self.last_writes.contains_key(reader))
    }

    fn lost_update(&self, history: &History, key: &str, readers: &Readers) -> Option<Anomaly> {
        let (first, second) = readers.values().find_map(|readers| {
            let mut updaters = self.updaters(readers);
            updaters.next().zip(updaters.next())
        })?;
        let sentence = format!(
            "{} and {} read the same version of key {key}, and both wrote that key.",
            history.cite(first),
            history.cite(second)
        );
        let anomaly = Anomaly::new("lost-update", sentence, [first, second]);
        Some(anomaly.edge(first, second, "rw").edge(second, first, "rw"))
    }

    /// Adds the `rw` edges that hold in every version order: an update follows the version that it
    /// read, and every write follows the initial version.
    fn add_overwrites(
        &self,
        writers: &[usize],
        readers: &Readers,
        graph: &mut Graph,
        meter: &Meter,
    ) -> Result<(), Exhausted> {
        let mut overwrite = |readers: &[usize], writer: usize| {
            for &reader in readers {
                graph.add(Dependency::new(reader, writer, Rw));
            }
            meter.check(graph.bytes())
        };
        let mut updaters = Set::default();
        for (_, readers) in readers.iter().filter(|(writer, _)| writer.is_some()) {
            for updater in self.updaters(readers) {
                updaters.insert(updater);
                overwrite(readers, updater)?;
            }
        }
        if let Some(readers) = readers.get(&None) {
            // An updater already follows another writer.
            for &writer in writers.iter().filter(|&it| !updaters.contains(it)) {
                overwrite(readers, writer)?;
            }
        }
        Ok(())
    }
}
