//! Sources: the partitions in a worker's key groups, and the watermark of each table over them.

mod batch;
mod commits;
mod datagen;
mod decoder;
mod merge;
mod read_ahead;
mod reader;
mod seen_columns;
mod topic;

use std::cmp::Ordering;

use quorate_kafka_client::Reactor;
use quorate_stream_sql::{Operation, Plan, Source, SourceConnector};

pub(super) use batch::ReadBatch;
pub use merge::MergeProgress;

use super::config::ConnectorConfig;
use super::registry::Registry;
use super::snapshot::{SourceSnapshot, TopicSnapshot};
use super::status::{ConnectorStatus, Halt};
use crate::active_node::ActiveNode;
use crate::planted::planted;
use datagen::DatagenReader;
use reader::{PartitionTime, Reader};
use topic::TopicReader;

/// A watermark that is further ahead of the clock is taken as wrong. Local times that are read as
/// UTC are up to 14 hours ahead.
pub(crate) const FAR_AHEAD_MS: i64 = 24 * 3_600_000;

/// A table's event time on one worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceWatermark {
    /// The lowest watermark of the partitions that are not idle. `i64::MIN` until each has one.
    At(i64),
    /// No partition holds the watermark back. The value is their highest, or `i64::MIN`.
    Idle(i64),
}

pub(super) struct Sources {
    entries: Vec<Entry>,
    /// The entry that was read last.
    turn: usize,
    active_node: ActiveNode,
}

struct Entry {
    node: usize,
    fingerprint: u64,
    source: Source,
    reader: Box<dyn Reader>,
    is_merged: bool,
}

impl Entry {
    fn is_idle(&self, partition: &PartitionTime) -> bool {
        if planted!(SilentPartitionIgnored) && partition.watermark == i64::MIN {
            return true;
        }
        partition
            .quiet_ms
            .zip(self.source.idle_timeout_ms)
            .is_some_and(|(quiet, timeout)| quiet >= timeout)
    }

    /// Whether a watermark is further ahead of the clock than the table expects.
    fn is_in_future(&self, partition: &PartitionTime, now: i64) -> bool {
        partition.watermark > now + self.source.max_future_ms.unwrap_or(0)
    }

    /// Names the record that set a partition's watermark.
    fn watermark_record(&self, partition: &PartitionTime) -> String {
        let index = partition.index.expect("a watermark has a partition");
        let place = format!("topic {}, partition {index}", self.reader.name());
        match partition.watermark_offset {
            Some(offset) => format!("{place}, offset {offset}"),
            None => format!("a record of {place}"),
        }
    }
}

impl Sources {
    pub fn new(plan: &Plan, config: &ConnectorConfig, reactor: &Reactor) -> Self {
        let topics = plan.sources().map(|(_, source)| match &source.connector {
            SourceConnector::Datagen(_) => 0,
            SourceConnector::Kafka(options) => options.table.topics.len(),
        });
        let decompressed_bytes = config.decompressed_bytes / topics.sum::<usize>().max(1);
        let mut entries = Vec::new();
        for (index, node) in plan.nodes.iter().enumerate() {
            let Operation::Source(source) = &node.operation else {
                continue;
            };
            let mut add = |reader: Box<dyn Reader>| {
                entries.push(Entry {
                    node: index,
                    fingerprint: node.fingerprint,
                    source: (**source).clone(),
                    reader,
                    is_merged: false,
                });
            };
            match &source.connector {
                SourceConnector::Datagen(options) => add(Box::new(DatagenReader::new(
                    &source.table,
                    options,
                    config.key_groups,
                ))),
                SourceConnector::Kafka(options) => {
                    for topic in &options.table.topics {
                        add(Box::new(TopicReader::new(
                            topic,
                            options,
                            node.columns.len(),
                            decompressed_bytes,
                            config,
                            reactor,
                        )));
                    }
                }
            }
        }
        Self {
            entries,
            turn: 0,
            active_node: config.active_node.clone(),
        }
    }

    pub fn add_group(&mut self, group: u32, snapshot: &SourceSnapshot) {
        for entry in &mut self.entries {
            let stored = snapshot
                .topics
                .iter()
                .find(|it| it.source == entry.fingerprint && it.topic == entry.reader.name());
            entry.reader.add_group(group, stored);
        }
    }

    pub fn snapshot(&mut self, group: u32, epoch: u64) -> SourceSnapshot {
        let topics = self.entries.iter_mut().filter_map(|entry| {
            let stored = entry.reader.snapshot(group, epoch)?;
            Some(TopicSnapshot {
                source: entry.fingerprint,
                topic: entry.reader.name().into(),
                ..stored
            })
        });
        SourceSnapshot {
            topics: topics.collect(),
        }
    }

    pub fn remove_group(&mut self, group: u32) {
        for entry in &mut self.entries {
            entry.reader.remove_group(group);
        }
    }

    pub fn checkpoint_completed(&mut self, epoch: u64) {
        for entry in &mut self.entries {
            entry.reader.checkpoint_completed(epoch);
        }
    }

    pub fn lower_watermarks(&mut self, after: i64) {
        for entry in &mut self.entries {
            entry.reader.lower_watermarks(after);
        }
    }

    pub fn is_start_durable(&self) -> bool {
        self.entries.iter().all(|it| it.reader.is_start_durable())
    }

    pub fn wants_checkpoint(&self) -> bool {
        self.entries.iter().any(|it| it.reader.wants_checkpoint())
    }

    pub fn poll(&mut self, now: i64) -> Result<(), Halt> {
        self.entries
            .iter_mut()
            .try_for_each(|entry| entry.reader.poll(now))
    }

    pub fn deadlines(&self) -> impl Iterator<Item = i64> {
        self.entries
            .iter()
            .filter_map(|entry| entry.reader.deadline())
    }

    /// Reads from the next topic or generator that has records and is not merged, and returns its node.
    pub fn read(&mut self, registry: &mut Registry, batch: &mut ReadBatch) -> Option<usize> {
        (0..self.entries.len()).find_map(|_| {
            self.turn = (self.turn + 1) % self.entries.len();
            let entry = &mut self.entries[self.turn];
            self.active_node.set(entry.node);
            (!entry.is_merged && entry.reader.read(&entry.source, registry, batch))
                .then_some(entry.node)
        })
    }

    pub fn watermark(&self, node: usize) -> SourceWatermark {
        let (mut lowest, mut highest) = (None::<i64>, i64::MIN);
        for entry in self.entries.iter().filter(|it| it.node == node) {
            entry.reader.visit_partitions(&mut |partition| {
                highest = highest.max(partition.watermark);
                if !entry.is_idle(&partition) {
                    lowest = Some(lowest.unwrap_or(i64::MAX).min(partition.watermark));
                }
            });
        }
        lowest.map_or(SourceWatermark::Idle(highest), SourceWatermark::At)
    }

    pub fn is_finished(&self, node: usize) -> bool {
        self.entries
            .iter()
            .filter(|it| it.node == node)
            .all(|entry| {
                let mut is_finished = match &entry.source.connector {
                    SourceConnector::Kafka(options) => options.bounded,
                    SourceConnector::Datagen(options) => options.rows.is_some(),
                };
                if is_finished {
                    entry.reader.visit_partitions(&mut |_| is_finished = false);
                }
                is_finished
            })
    }

    pub fn report(&self, status: &mut ConnectorStatus, now: i64) {
        for entry in &self.entries {
            entry.reader.report(status);
            entry.reader.visit_partitions(&mut |partition| {
                let highest = status.future_watermark.as_ref().map(|(time, _)| *time);
                if entry.is_in_future(&partition, now) && Some(partition.watermark) > highest {
                    let record = entry.watermark_record(&partition);
                    status.future_watermark = Some((partition.watermark, record));
                }
                let (slot, order) = if entry.is_idle(&partition) {
                    (&mut status.idle_watermark, Ordering::Greater)
                } else {
                    (&mut status.watermark, Ordering::Less)
                };
                let replaces = slot
                    .as_ref()
                    .is_none_or(|(other, _)| partition.watermark.cmp(other) == order);
                if entry.source.watermark.is_some() && replaces {
                    let topic = entry.reader.name();
                    let name = partition
                        .index
                        .map_or(topic.into(), |index| format!("{topic}/{index}"));
                    *slot = Some((partition.watermark, name));
                }
            });
        }
    }
}
