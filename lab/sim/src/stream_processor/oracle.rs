//! Compares the checkpoints and the committed output with the input.
//!
//! The output is read before each checkpoint completes. Every exactly-once row must follow from the
//! input up to the offsets of the checkpoint before, so a row that is published early fails even if
//! no failure repeats it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::apis::ProduceRequest;
use quorate_kafka::{Batch, Record};
use serde_json::Value;

use super::brokers::Brokers;
use super::checkpoint::CheckpointState;
use super::input::{EVENTS, InputPartition, Offsets, Prefix};
use super::parameters::Parameters;
use super::queries::{Query, Results, Row};
use super::script::CONSUMER_GROUP;
use super::upserts::Upserts;

/// Rows of one output partition whose order is promised.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Sequence {
    /// See [`super::queries::Order`].
    Stream(i32),
    /// The rows of one key in a stream.
    Key(i32, i64),
    /// The backlog of all input partitions, and then the other events.
    Backlog,
}

/// What has been read from one query's topic.
#[derive(Default)]
struct Output {
    /// The next offset of each partition.
    offsets: BTreeMap<i32, i64>,
    /// All rows, or the table of an updating query.
    rows: BTreeSet<Row>,
    positions: BTreeMap<(i32, Sequence), i64>,
}

pub struct Oracle {
    parameters: Parameters,
    pub input: Vec<InputPartition>,
    /// One for each query.
    outputs: Vec<Output>,
    /// The offsets of the last checkpoint.
    pub checkpointed: Offsets,
    /// The offsets of the savepoint from which the job continues.
    restored: Offsets,
    /// The latest result of [`Query::Tumble`].
    pub closed_window: Option<Row>,
    /// Whether there was more than one attempt.
    pub has_restarted: bool,
    pub upserts: Upserts,
    /// Number of output records so far.
    pub records: usize,
}

impl Oracle {
    pub fn new(parameters: &Parameters) -> Self {
        Self {
            parameters: parameters.clone(),
            input: Vec::new(),
            outputs: parameters
                .script
                .queries
                .iter()
                .map(|_| Output::default())
                .collect(),
            checkpointed: Offsets::new(),
            restored: Offsets::new(),
            closed_window: None,
            has_restarted: false,
            upserts: Upserts::default(),
            records: 0,
        }
    }

    pub fn end_offsets(&self) -> Offsets {
        self.input.iter().map(|it| it.records.len()).collect()
    }

    fn results(&self, query: Query, offsets: &[usize]) -> Results {
        let topics = [EVENTS, query.second_topic().unwrap_or_default()];
        let [events, second] = topics.map(|it| Prefix::new(&self.input, offsets, it));
        query.results(&events, &second, self.parameters.script.size_ms)
    }

    fn may_repeat(&self) -> bool {
        self.has_restarted && !self.parameters.is_exactly_once
    }

    /// The offsets in a checkpoint. Each must have the watermark of the records before it.
    pub fn offsets_of(&self, state: &CheckpointState) -> Offsets {
        let sources = state.sources();
        let offset_of = |partition: &InputPartition| {
            let id = (partition.topic, partition.index);
            let mut stored = sources
                .iter()
                .filter(|(topic, it)| (topic.as_str(), it.index) == id);
            let Some((_, first)) = stored.next() else {
                return 0;
            };
            assert!(stored.next().is_none(), "{id:?} is in two key groups");
            let offset = first.next as usize;
            assert!(
                offset <= partition.records.len(),
                "the checkpoint is past the end of {id:?}"
            );
            assert_eq!(
                first.watermark,
                partition.watermark_before(offset),
                "wrong watermark of {id:?} at offset {offset}"
            );
            offset
        };
        self.input.iter().map(offset_of).collect()
    }

    /// Follows a completed checkpoint.
    pub fn on_checkpoint(&mut self, state: &CheckpointState) {
        let offsets = self.offsets_of(state);
        assert!(
            self.checkpointed
                .iter()
                .zip(&offsets)
                .all(|(old, new)| old <= new),
            "the checkpoint's offsets fall from {:?} to {offsets:?}",
            self.checkpointed
        );
        self.checkpointed = offsets;
    }

    /// Whether rows follow from the input behind these offsets.
    pub fn has_output_after(&self, offsets: &[usize]) -> bool {
        self.parameters.script.queries.iter().any(|query| {
            let all = self.results(*query, &self.checkpointed);
            !all.keys().eq(self.results(*query, offsets).keys())
        })
    }

    /// Expects the output behind a savepoint's offsets once more.
    pub fn rewind(&mut self, offsets: Offsets) {
        for (at, query) in self.parameters.script.queries.iter().enumerate() {
            self.outputs[at].positions.clear();
            if *query == Query::Projection {
                self.outputs[at].rows = self.results(*query, &offsets).into_keys().collect();
            } else if !query.is_table() {
                // Timers and paused work in the savepoint may still emit earlier rows.
                self.outputs[at].rows.clear();
            }
        }
        self.checkpointed.clone_from(&offsets);
        self.restored = offsets;
    }

    /// Asserts that the consumer group is not ahead of the checkpoint.
    pub fn check_group(&self, brokers: &Brokers) {
        for (partition, offset) in self.input.iter().zip(&self.checkpointed) {
            let committed = brokers.group_offset(CONSUMER_GROUP, partition.topic, partition.index);
            assert!(
                committed <= Some(*offset as i64),
                "the group has offset {committed:?}, and the checkpoint {offset}"
            );
        }
    }

    /// Reads the new output, and panics if it is wrong.
    pub fn read_output(&mut self, brokers: &mut Brokers) {
        for at in 0..self.outputs.len() {
            let query = self.parameters.script.queries[at];
            let topic = self.parameters.topic(query);
            let output = &mut self.outputs[at];
            let mut appended = Vec::new();
            for index in 0..self.parameters.output_partitions {
                let offset = output.offsets.entry(index).or_default();
                let page = brokers
                    .read(&topic, index, *offset)
                    .expect("the topic is readable");
                let end = page.records(|record| {
                    self.records += 1;
                    if query.is_table() {
                        let key = primary_key(record);
                        output.rows.retain(|row| row[0] != key);
                        output.rows.extend(decode(record));
                    } else {
                        appended.push((index, decode(record).expect("the query deletes nothing")));
                    }
                    true
                });
                assert!(end.next >= *offset, "lost output: {topic} has shrunk");
                *offset = end.next;
            }
            if !appended.is_empty() {
                self.check_rows(at, appended);
            }
        }
    }

    fn check_rows(&mut self, at: usize, rows: Vec<(i32, Row)>) {
        let Parameters {
            script,
            is_exactly_once,
            backlog,
            ..
        } = &self.parameters;
        let query = script.queries[at];
        let offsets = if *is_exactly_once {
            self.checkpointed.clone()
        } else {
            self.end_offsets()
        };
        let allowed = self.results(query, &offsets);
        let restored = self.results(query, &self.restored);
        let may_repeat = self.may_repeat();
        let output = &mut self.outputs[at];
        for (partition, row) in rows {
            let Some(order) = allowed.get(&row) else {
                assert!(
                    query != Query::DeadLetters || row[0] != 0,
                    "wrongly late: event {}",
                    row[1]
                );
                panic!(
                    "wrong result: {row:?} of {query:?} does not follow from the input up to {offsets:?}"
                );
            };
            let is_new = output.rows.insert(row);
            if may_repeat {
                continue;
            }
            assert!(is_new, "duplicate output: {row:?} of {query:?}");
            let mut advance = |sequence: Sequence, position: i64| {
                let before = output.positions.insert((partition, sequence), position);
                assert!(
                    before <= Some(position),
                    "out of order: {row:?} of {query:?} has position {position}, after {before:?}"
                );
            };
            if script.has_keyed_sinks || query.has_primary_key() {
                advance(Sequence::Key(order.stream, row[0]), order.position);
            }
            if !restored.contains_key(&row) {
                advance(Sequence::Stream(order.stream), order.position);
                if query == Query::Projection {
                    advance(Sequence::Backlog, order.position.min(backlog + 1));
                }
            }
            if query == Query::Tumble {
                self.closed_window = Some(row);
            }
        }
    }

    /// Follows an at-least-once write that reaches the brokers.
    pub fn on_produce(&mut self, request: ProduceRequest, checkpoint: u64, is_delayed: bool) {
        for topic in request.topics {
            let mut queries = self.parameters.script.queries.iter();
            if !queries.any(|it| it.is_table() && it.topic() == topic.name) {
                continue;
            }
            for batches in topic.partitions.into_iter().filter_map(|it| it.records) {
                for batch in Batch::all(&batches) {
                    let is_read = batch.for_each_record(1 << 20, |record, _| {
                        let key = (topic.name.clone(), primary_key(record));
                        self.upserts.on_write(key, checkpoint, is_delayed);
                    });
                    assert!(is_read, "the output decodes");
                }
            }
        }
    }

    fn may_be_wrong(&self, query: Query, key: i64) -> bool {
        let key = (query.topic(), key);
        // The histogram's keys are intermediate counts, which a replay in other batches may skip.
        self.upserts.delayed.contains(&key)
            || query == Query::Histogram && self.upserts.aborted.contains(&key)
    }

    /// Whether a final table has a wrong row that no delayed write explains.
    pub fn has_aborted_row(&self) -> bool {
        let outputs = self.parameters.script.queries.iter().zip(&self.outputs);
        outputs
            .filter(|(query, _)| query.is_table())
            .any(|(query, output)| {
                let table =
                    BTreeSet::from_iter(self.results(*query, &self.checkpointed).into_keys());
                let mut wrong = output.rows.symmetric_difference(&table);
                wrong.any(|row| !self.upserts.delayed.contains(&(query.topic(), row[0])))
            })
    }

    /// Describes what is missing from the output that has been read.
    pub fn missing(&self) -> Option<String> {
        let end = self.end_offsets();
        if self.checkpointed != end {
            return Some(format!(
                "the checkpoint has the offsets {:?} of {end:?}",
                self.checkpointed
            ));
        }
        let mut outputs = self.parameters.script.queries.iter().zip(&self.outputs);
        outputs.find_map(|(query, Output { rows, .. })| {
            let mut expected = self.results(*query, &end).into_keys();
            if query.is_table() {
                let table = BTreeSet::from_iter(expected);
                let mut keys = rows.symmetric_difference(&table).map(|row| row[0]);
                let key = keys.find(|key| !self.may_be_wrong(*query, *key))?;
                return Some(format!(
                    "wrong result: key {key} of {query:?} in {rows:?}, not {table:?}"
                ));
            }
            let earlier = self.results(*query, &self.restored);
            let lost = expected.find(|row| !rows.contains(row) && !earlier.contains_key(row))?;
            Some(format!("lost output: {lost:?} of {query:?}"))
        })
    }
}

fn parse(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).expect("the output is JSON")
}

fn number(value: &Value) -> i64 {
    value.as_i64().expect("the column is a number")
}

fn primary_key(record: &Record<'_>) -> i64 {
    number(&parse(record.key.expect("an upsert has a key"))["k"])
}

/// `None` for a tombstone.
fn decode(record: &Record<'_>) -> Option<Row> {
    let row = parse(record.value?);
    Some(match row["reason"].as_str() {
        None => ["k", "a", "b"].map(|column| number(&row[column])),
        Some("late") => [
            0,
            row["row"]["id"]
                .as_i64()
                .unwrap_or_else(|| panic!("wrongly late: {row}")),
            0,
        ],
        Some(_) => [1, number(&row["partition"]), number(&row["offset"])],
    })
}
