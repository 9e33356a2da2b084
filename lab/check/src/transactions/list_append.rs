//! The dependencies of list-append transactions.
//!
//! As in Elle (Kingsbury and Alvaro, 2020), elements are unique, so the longest read of a list
//! gives the order of its versions. Appends that no read shows come after all of those.

use std::collections::BTreeMap;

use anyhow::Result;
use quorate_history::{Anomaly, History, Outcome, Value, abbreviate};

use super::analysis::{Analysis, Version};
use super::isolation::Isolation;
use super::steps::{self, Key, Step};
use crate::budget::{Exhausted, Meter};
use crate::graph::Relation::{Rw, Wr};
use crate::graph::{Dependency, Graph};
use crate::select::{Map, Set, elements, malformed, unwritten};

struct Append<'a> {
    transaction: usize,
    /// The element that the same transaction appended to the list before.
    previous: Option<&'a Value>,
    is_last: bool,
}

struct Read<'a> {
    transaction: usize,
    elements: &'a [Value],
    /// What the transaction itself had appended by then.
    own: Vec<&'a Value>,
}

/// The accesses to one key.
#[derive(Default)]
struct List<'a> {
    appends: Map<&'a Value, Append<'a>>,
    reads: Vec<Read<'a>>,
}

pub(super) fn analyze(history: &History, isolation: Isolation, meter: &Meter) -> Result<Analysis> {
    let lists = parse(history)?;
    let mut analysis = Analysis::new(history, lists.len());
    let mut ordered = Vec::new();
    for ((_, key), list) in &lists {
        meter.check_time()?;
        let Some(longest) = list
            .reads
            .iter()
            .rev()
            .max_by_key(|read| read.elements.len())
        else {
            ordered.push((key, list, None));
            continue;
        };
        let defect = list.check_elements(history, key, longest).or_else(|| {
            list.reads
                .iter()
                .find_map(|read| list.check_read(history, key, read, longest))
        });
        match defect {
            Some(anomaly) => analysis.anomalies.push(anomaly),
            None => {
                for element in longest.elements {
                    analysis.is_committed[list.appends[element].transaction] = true;
                }
                ordered.push((key, list, Some(longest)));
            }
        }
    }
    for (key, list, longest) in ordered {
        let unseen = list.unseen_writers(longest, &analysis.is_committed);
        if let Some(longest) = longest {
            list.add_dependencies(longest, &unseen, &mut analysis.graph, meter)?;
        }
        // At the other levels, any topological order of the graph also orders these appends.
        if isolation == Isolation::Snapshot {
            let versions = unseen.into_iter().map(|writer| Version {
                writer,
                readers: Vec::new(),
            });
            analysis.add_unordered(key, versions.collect());
        }
    }
    Ok(analysis)
}

fn parse(history: &History) -> Result<BTreeMap<Key<'_>, List<'_>>> {
    let mut lists: BTreeMap<_, List<'_>> = BTreeMap::new();
    for transaction in 0..history.operations.len() {
        let mut appended: Map<Key<'_>, Vec<&Value>> = Map::default();
        for (key, step) in steps::parse(history, transaction, "append")? {
            let own = appended.entry(key.clone()).or_default();
            let list = lists.entry(key).or_default();
            match step {
                Step::Write(element) => {
                    let previous = own.last().copied();
                    if let Some(append) = previous.and_then(|it| list.appends.get_mut(it)) {
                        append.is_last = false;
                    }
                    own.push(element);
                    let append = Append {
                        transaction,
                        previous,
                        is_last: true,
                    };
                    if list.appends.insert(element, append).is_some() {
                        let expected = "an element that is appended to its key only once";
                        return Err(malformed(history, transaction, expected));
                    }
                }
                Step::Read(value) => list.reads.push(Read {
                    transaction,
                    elements: elements(history, transaction, value)?,
                    own: own.clone(),
                }),
            }
        }
    }
    Ok(lists)
}

impl List<'_> {
    /// Checks that each element was appended, appears once, and follows its transaction's earlier ones.
    fn check_elements(&self, history: &History, key: &str, read: &Read<'_>) -> Option<Anomaly> {
        let reader = read.transaction;
        let mut seen = Set::default();
        for element in read.elements {
            let Some(append) = self.appends.get(element) else {
                return Some(unwritten(history, reader, element, None));
            };
            let writer = append.transaction;
            let (name, defect) = if history.operations[writer].outcome == Outcome::Fail {
                ("G1a", "although that transaction aborted")
            } else if !seen.insert(element) {
                ("duplicate-elements", "twice")
            } else if append
                .previous
                .is_some_and(|previous| !seen.contains(previous))
            {
                (
                    "torn-append",
                    "without that transaction's previous element before it",
                )
            } else {
                continue;
            };
            return Some(bad_element(
                history,
                name,
                [writer, reader],
                key,
                element,
                defect,
            ));
        }
        None
    }

    fn check_read(
        &self,
        history: &History,
        key: &str,
        read: &Read<'_>,
        longest: &Read<'_>,
    ) -> Option<Anomaly> {
        let reader = read.transaction;
        if let Some(at) = read
            .elements
            .iter()
            .zip(longest.elements)
            .position(|(a, b)| a != b)
        {
            let sentence = format!(
                "{} read {} at position {at} of key {key}, but {} read {} there.",
                history.cite(longest.transaction),
                abbreviate(&longest.elements[at]),
                history.cite(reader),
                abbreviate(&read.elements[at]),
            );
            let incompatible = Anomaly::new(
                "incompatible-order",
                sentence,
                [longest.transaction, reader],
            );
            return self
                .check_elements(history, key, read)
                .or(Some(incompatible));
        }
        let (external, own) = read
            .elements
            .split_at(read.elements.len().saturating_sub(read.own.len()));
        let last = external
            .last()
            .map(|element| (element, &self.appends[element]));
        if !own.iter().eq(read.own.iter().copied())
            || last.is_some_and(|(_, append)| append.transaction == reader)
        {
            let sentence = format!(
                "{} read a list at key {key} that does not end with exactly its own earlier appends.",
                history.cite(reader)
            );
            return Some(Anomaly::new("internal", sentence, [reader]));
        }
        let (element, append) = last.filter(|(_, append)| !append.is_last)?;
        Some(bad_element(
            history,
            "G1b",
            [append.transaction, reader],
            key,
            element,
            "but not that transaction's next element",
        ))
    }

    /// The committed transactions with an append that no read shows.
    fn unseen_writers(&self, longest: Option<&Read<'_>>, is_committed: &[bool]) -> Vec<usize> {
        let seen: Set<&Value> = longest.into_iter().flat_map(|it| it.elements).collect();
        let unseen = self.appends.iter().filter(|(element, append)| {
            is_committed[append.transaction] && !seen.contains(*element)
        });
        let mut unseen: Vec<usize> = unseen.map(|(_, append)| append.transaction).collect();
        unseen.sort_unstable();
        unseen.dedup();
        unseen
    }

    fn add_dependencies(
        &self,
        longest: &Read<'_>,
        unseen: &[usize],
        graph: &mut Graph,
        meter: &Meter,
    ) -> Result<(), Exhausted> {
        let writers: Vec<usize> = longest
            .elements
            .iter()
            .map(|element| self.appends[element].transaction)
            .collect();
        let writers_after = |length: usize| writers.get(length..=length).unwrap_or(unseen);
        for (position, &writer) in writers.iter().enumerate() {
            for &next in writers_after(position + 1) {
                graph.add(Dependency::ww(writer, next, longest.transaction));
            }
        }
        for read in &self.reads {
            meter.check(graph.bytes())?;
            let length = read.elements.len() - read.own.len();
            if let Some(&writer) = writers[..length].last() {
                graph.add(Dependency::new(writer, read.transaction, Wr));
            }
            for &next in writers_after(length) {
                graph.add(Dependency::new(read.transaction, next, Rw));
            }
        }
        Ok(())
    }
}

fn bad_element(
    history: &History,
    name: &str,
    [writer, reader]: [usize; 2],
    key: &str,
    element: &Value,
    defect: &str,
) -> Anomaly {
    let sentence = format!(
        "{} read element {} of key {key} from {}, {defect}.",
        history.cite(reader),
        abbreviate(element),
        history.cite(writer)
    );
    Anomaly::new(name, sentence, [writer, reader]).edge(writer, reader, "wr")
}
