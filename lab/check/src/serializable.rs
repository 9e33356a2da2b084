//! Serializability of list-append transactions, by cycles in Adya's dependency graph (1999).
//!
//! As in Elle (Kingsbury and Alvaro, 2020), elements are unique, so the longest read of a list
//! gives the order of its versions. Appends that no read shows come after all of those.

use std::collections::BTreeMap;

use anyhow::Result;
use quorate_history::{Anomaly, CheckResult, History, Outcome, Value, abbreviate};

use crate::budget::{Exhausted, Meter};
use crate::graph::Relation::{Realtime, Rw, Wr, Ww};
use crate::graph::{Dependency, Graph, explain};
use crate::select::{MAX_ANOMALIES, Map, Set, count, elements, malformed, unwritten};

const STEPS: &str = r#"txn with steps ["append", key, element] and ["r", key, list]"#;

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

pub(crate) fn check(
    name: &str,
    is_strict: bool,
    history: &History,
    meter: &Meter,
) -> Result<CheckResult> {
    let lists = parse(history)?;
    let mut is_committed: Vec<bool> = history.operations.iter().map(|o| o.is_ok()).collect();
    let mut anomalies = Vec::new();
    let mut ordered = Vec::new();
    for ((_, key), list) in &lists {
        meter.check_time()?;
        let Some(longest) = list
            .reads
            .iter()
            .rev()
            .max_by_key(|read| read.elements.len())
        else {
            continue;
        };
        let defect = list.check_elements(history, key, longest).or_else(|| {
            list.reads
                .iter()
                .find_map(|read| list.check_read(history, key, read, longest))
        });
        match defect {
            Some(anomaly) => anomalies.push(anomaly),
            None => {
                for element in longest.elements {
                    is_committed[list.appends[element].transaction] = true;
                }
                ordered.push((list, longest));
            }
        }
    }
    anomalies.truncate(MAX_ANOMALIES);
    let mut graph = Graph::new(history.operations.len());
    for (list, longest) in ordered {
        list.add_dependencies(longest, &is_committed, &mut graph, meter)?;
    }
    anomalies.extend(cycles(history, &graph, meter));
    if is_strict && anomalies.is_empty() {
        add_real_time(history, &mut graph);
        anomalies = cycles(history, &graph, meter);
    }
    let committed = is_committed
        .iter()
        .filter(|&&is_committed| is_committed)
        .count();
    let summary = format!(
        "{} on {}",
        count(committed, "committed transaction"),
        count(lists.len(), "key")
    );
    Ok(CheckResult::new(name, summary, anomalies))
}

/// The lists by the key of the operation, which names an independent database, and of the step.
fn parse(history: &History) -> Result<BTreeMap<(&str, String), List<'_>>> {
    let mut lists: BTreeMap<_, List<'_>> = BTreeMap::new();
    for (transaction, operation) in history.operations.iter().enumerate() {
        let error = |expected| malformed(history, transaction, expected);
        let has_result = operation.is_ok() && !operation.result.is_null();
        let steps = if has_result {
            &operation.result
        } else {
            &operation.value
        };
        let mut appended: Map<&Value, Vec<&Value>> = Map::default();
        for step in steps
            .as_array()
            .filter(|_| operation.f == "txn")
            .ok_or_else(|| error(STEPS))?
        {
            let Some([f, key, value]) = step.as_array().map(Vec::as_slice) else {
                return Err(error(STEPS));
            };
            let list = lists
                .entry((operation.key.as_str(), key.to_string()))
                .or_default();
            let own = appended.entry(key).or_default();
            match f.as_str() {
                Some("append") => {
                    let previous = own.last().copied();
                    if let Some(append) = previous.and_then(|element| list.appends.get_mut(element))
                    {
                        append.is_last = false;
                    }
                    own.push(value);
                    if list
                        .appends
                        .insert(
                            value,
                            Append {
                                transaction,
                                previous,
                                is_last: true,
                            },
                        )
                        .is_some()
                    {
                        return Err(error("an element that is appended to its key only once"));
                    }
                }
                Some("r") if has_result => {
                    let elements = elements(history, transaction, value)?;
                    list.reads.push(Read {
                        transaction,
                        elements,
                        own: own.clone(),
                    });
                }
                Some("r") if operation.is_ok() => {
                    return Err(error("a result with the lists that it read"));
                }
                Some("r") => {}
                _ => return Err(error(STEPS)),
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

    fn add_dependencies(
        &self,
        longest: &Read<'_>,
        is_committed: &[bool],
        graph: &mut Graph,
        meter: &Meter,
    ) -> Result<(), Exhausted> {
        let writers: Vec<usize> = longest
            .elements
            .iter()
            .map(|element| self.appends[element].transaction)
            .collect();
        let seen: Set<&Value> = longest.elements.iter().collect();
        let unseen = self.appends.iter().filter(|(element, append)| {
            is_committed[append.transaction] && !seen.contains(*element)
        });
        let mut unseen: Vec<usize> = unseen.map(|(_, append)| append.transaction).collect();
        unseen.sort_unstable();
        let writers_after = |length: usize| writers.get(length..=length).unwrap_or(&unseen);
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

/// Adds real-time order with a linear number of edges, through one extra node for each commit.
fn add_real_time(history: &History, graph: &mut Graph) {
    let operations = history.operations.iter().enumerate();
    let mut commits = Vec::new();
    for (index, operation) in operations.clone().filter(|(_, o)| o.is_ok()) {
        let instant = graph.add_node();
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

/// A short cycle of each class that is found.
fn cycles(history: &History, graph: &Graph, meter: &Meter) -> Vec<Anomaly> {
    if graph.order().is_some() {
        return Vec::new();
    }
    let searches = [
        (Ww, &[Realtime, Ww][..]),
        (Wr, &[Realtime, Ww, Wr]),
        (Rw, &[Realtime, Ww, Wr]),
        (Rw, &[Realtime, Ww, Wr, Rw]),
    ];
    let mut anomalies: Vec<Anomaly> = Vec::new();
    for cycle in searches
        .into_iter()
        .filter_map(|(closing, allowed)| graph.cycle(closing, allowed, meter))
    {
        let edges = |relation| {
            cycle
                .iter()
                .filter(|edge| edge.relation == relation)
                .count()
        };
        let class = match (edges(Rw), edges(Wr)) {
            (0, 0) => "G0",
            (0, _) => "G1c",
            (1, _) => "G-single",
            _ => "G2-item",
        };
        let name = format!(
            "{class}{}",
            if edges(Realtime) > 0 { "-realtime" } else { "" }
        );
        if anomalies.iter().all(|anomaly| anomaly.name != name) {
            anomalies.push(explain(history, &name, &cycle));
        }
    }
    anomalies
}
