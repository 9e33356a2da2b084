//! Computes the script's results from the input, and compares them with the committed output.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka_client::fake::{FakeCluster, FakeRecord};
use serde_json::Value;

use super::parameters::{JOINED_IDS, Parameters, WINDOW_MS};

/// A key and the number of a window.
type Window = (i64, i64);

#[derive(Default)]
pub struct Oracle {
    is_exactly_once: bool,
    /// Whether every partition's order is promised: nothing repeats, and the level never rises.
    pub is_ordered: bool,
    /// The events up to this ID are in time order, which they keep over all input partitions.
    backlog: i64,
    /// The key and the input partition of each event.
    keys: BTreeMap<i64, i64>,
    partitions: BTreeMap<i64, usize>,
    /// Events have the IDs from 1 to this.
    events: i64,
    counts: BTreeMap<i64, i64>,
    totals: BTreeMap<Window, i64>,
    /// A window whose result is committed.
    closed: Option<Window>,
    pub late: BTreeSet<i64>,
    pub undecodable: usize,
    /// Whether there was more than one attempt.
    pub has_restarted: bool,
}

fn parse(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).expect("the output is JSON")
}

fn number(value: &Value) -> i64 {
    value.as_i64().expect("the column is a number")
}

/// The committed rows of a topic, with their partitions.
fn rows(kafka: &FakeCluster, topic: &str) -> Vec<(i32, Value)> {
    let row = |it: &FakeRecord| {
        let value = it.value.as_ref().expect("the topic is append-only");
        (it.partition, parse(value))
    };
    kafka.read_committed(topic).iter().map(row).collect()
}

/// Asserts that a row's position is not below the last one of its stream.
fn assert_order<S: Ord>(last: &mut BTreeMap<S, i64>, stream: S, position: i64, row: &Value) {
    let before = last.insert(stream, position);
    assert!(
        before <= Some(position),
        "out of order: {row} after {before:?}"
    );
}

impl Oracle {
    pub fn new(parameters: &Parameters) -> Self {
        Self {
            is_exactly_once: parameters.is_exactly_once,
            is_ordered: parameters.is_exactly_once && parameters.upgrade_at_ms.is_none(),
            backlog: parameters.backlog,
            ..Self::default()
        }
    }

    /// Notes the input partition of the latest event, unless that is appended already.
    pub fn on_append(&mut self, partition: usize) {
        self.partitions.entry(self.events).or_insert(partition);
    }

    fn record(&mut self, key: i64, time: i64) -> String {
        self.events += 1;
        self.keys.insert(self.events, key);
        *self.counts.entry(key).or_default() += 1;
        format!(r#"{{"id":{},"k":{key},"ms":{time}}}"#, self.events)
    }

    pub fn event(&mut self, key: i64, time: i64) -> String {
        *self.totals.entry((key, time / WINDOW_MS)).or_default() += self.events + 1;
        self.record(key, time)
    }

    /// An event for a closed window. At least once, a replay could open that window again.
    pub fn late_event(&mut self) -> Option<String> {
        let (key, window) = self.closed.filter(|_| self.is_exactly_once)?;
        self.late.insert(self.events + 1);
        Some(self.record(key, window * WINDOW_MS))
    }

    /// An event whose window never closes.
    pub fn final_event(&mut self) -> String {
        self.record(0, 1 << 40)
    }

    pub fn undecodable_record(&mut self) -> String {
        self.undecodable += 1;
        "not JSON".into()
    }

    /// Panics on wrong output. Returns what is still missing.
    pub fn check(&mut self, kafka: &FakeCluster) -> Option<String> {
        let is_exactly_once = self.is_exactly_once;
        let once = |is_new: bool, row: &Value| {
            assert!(is_new || !is_exactly_once, "duplicate output: {row}")
        };
        let (mut copies, mut late, mut undecodable) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let mut last_ids = BTreeMap::new();
        let mut last_of_backlog = BTreeMap::new();
        for (partition, row) in rows(kafka, "copies") {
            let id = number(&row["id"]);
            once(copies.insert(id), &row);
            if self.is_ordered {
                assert_order(&mut last_ids, (self.partitions[&id], partition), id, &row);
                let position = id.min(self.backlog + 1);
                assert_order(&mut last_of_backlog, partition, position, &row);
            }
        }
        let mut pairs = BTreeSet::new();
        for (_, row) in rows(kafka, "pairs") {
            let [a, b] = ["a", "b"].map(|column| number(&row[column]));
            assert_eq!(self.keys[&a], self.keys[&b], "wrong result: {row}");
            once(pairs.insert((a, b)), &row);
        }
        let joined = JOINED_IDS.iter().filter_map(|id| self.keys.get(id));
        let all_pairs: i64 = joined.map(|key| self.counts[key]).sum();
        for (_, row) in rows(kafka, "dead-letters") {
            if row["reason"] == "late" {
                let id = number(&row["row"]["id"]);
                assert!(self.late.contains(&id), "wrongly late: {row}");
                once(late.insert(id), &row);
            } else {
                once(
                    undecodable.insert((number(&row["partition"]), number(&row["offset"]))),
                    &row,
                );
            }
        }
        let mut windows = BTreeSet::new();
        let mut last_windows = BTreeMap::new();
        for (partition, row) in rows(kafka, "windows") {
            let window = (number(&row["k"]), number(&row["ms"]) / WINDOW_MS);
            assert_eq!(
                Some(&number(&row["total"])),
                self.totals.get(&window),
                "wrong result: {row}"
            );
            once(windows.insert(window), &row);
            if is_exactly_once {
                // Each key keeps its order even while the feature level rises.
                let key = (!self.is_ordered).then_some(window.0);
                assert_order(&mut last_windows, (partition, key), window.1, &row);
            }
            self.closed = Some(window);
        }
        let counts = [
            ("events", copies.len(), self.events as usize),
            ("windows", windows.len(), self.totals.len()),
            ("pairs", pairs.len(), all_pairs as usize),
            ("late events", late.len(), self.late.len()),
            ("undecodable records", undecodable.len(), self.undecodable),
        ];
        let missing = counts.iter().find(|(_, found, expected)| found != expected);
        let missing = missing
            .map(|(what, found, expected)| format!("lost output: {found} of {expected} {what}"));
        missing.or_else(|| self.check_histogram(kafka))
    }

    fn check_histogram(&self, kafka: &FakeCluster) -> Option<String> {
        if self.has_restarted && !self.is_exactly_once {
            // A delayed write of an earlier attempt can replace a newer value.
            return None;
        }
        let (mut found, mut expected) = (BTreeMap::new(), BTreeMap::new());
        for record in kafka.read_committed("histogram") {
            let key = number(&parse(&record.key.expect("an upsert has a key"))["n"]);
            match record.value {
                Some(value) => found.insert(key, number(&parse(&value)["total"])),
                None => found.remove(&key),
            };
        }
        for count in self.counts.values() {
            *expected.entry(*count).or_default() += 1;
        }
        (found != expected)
            .then(|| format!("wrong result: the histogram is {found:?}, not {expected:?}"))
    }
}
