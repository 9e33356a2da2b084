//! One topic of a Kafka source: the discovery of its partitions, their offsets and watermarks.

mod records;

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::{ErrorCode, READ_COMMITTED};
use quorate_kafka_client::{
    Client, Consumer, PartitionReader, Position, Reactor, RetryTask, StartOffset,
};
use quorate_stream_processor_operators::formats::SchemaRequest;
use quorate_stream_sql::{KafkaSource, Source, Startup};

use super::batch::ReadBatch;
use super::commits::GroupCommits;
use super::decoder::RecordDecoder;
use super::read_ahead::{Cursor, ReadAhead};
use super::reader::{MergedReader, PartitionTime, Reader};
use super::seen_columns::{self, SeenColumns};
use crate::connectors::config::{ConnectorConfig, stable_hash};
use crate::connectors::registry::Registry;
use crate::connectors::snapshot::{PartitionSnapshot, TopicSnapshot};
use crate::connectors::status::{ConnectorStatus, Halt};
use crate::planted::planted;

pub(super) struct TopicReader {
    topic: String,
    /// The ID to which the offsets refer, or 0.
    topic_id: u64,
    options: KafkaSource,
    key_groups: u32,
    client: Client,
    consumer: Consumer,
    decoder: RecordDecoder,
    required_columns: Vec<String>,
    awaited_schema: Option<SchemaRequest>,
    groups: BTreeSet<u32>,
    /// The key groups to which the startup mode still applies. A partition that appears in any
    /// other was added while the job ran, and is read from its start.
    starting: BTreeSet<u32>,
    /// The key groups that start at the end of the topic, until a completed checkpoint says where
    /// that was. Each has the epoch of its first snapshot with that position.
    volatile_starts: BTreeMap<u32, Option<u64>>,
    partitions: BTreeMap<i32, PartitionState>,
    /// The topic's partition count, once all partitions of these key groups are assigned.
    discovered: Option<usize>,
    discovery: RetryTask<BTreeMap<i32, Position>>,
    commits: GroupCommits,
    reads: u64,
}

struct PartitionState {
    group: u32,
    watermark: i64,
    watermark_offset: Option<i64>,
    /// The value of `reads` at its last turn.
    last_read: u64,
    /// The timestamp of the last record that was visited.
    timestamp: Option<i64>,
    ahead: ReadAhead,
    columns: SeenColumns,
}

impl PartitionState {
    /// Behind the records that are decoded, which end before `next`.
    fn decoding_cursor(&self, next: i64) -> Cursor {
        Cursor {
            next,
            watermark: self.watermark,
            watermark_offset: self.watermark_offset,
        }
    }

    /// Behind the records that have entered the plan.
    fn cursor(&self, reader: &PartitionReader) -> Cursor {
        let first = self.ahead.records.front();
        first.map_or_else(
            || self.decoding_cursor(reader.position().next),
            |it| it.before,
        )
    }
}

fn isolation(options: &KafkaSource) -> i8 {
    if options.read_committed {
        READ_COMMITTED
    } else {
        0
    }
}

impl TopicReader {
    pub fn new(
        topic: &str,
        options: &KafkaSource,
        columns: usize,
        decompressed_bytes: usize,
        config: &ConnectorConfig,
        reactor: &Reactor,
    ) -> Self {
        let client = config.client(reactor, &options.table.bootstrap_servers.join(","));
        Self {
            topic: topic.into(),
            topic_id: 0,
            options: options.clone(),
            key_groups: config.key_groups,
            consumer: Consumer::new(
                client.clone(),
                topic,
                isolation(options),
                decompressed_bytes,
            ),
            client,
            decoder: RecordDecoder::new(
                &options.table,
                columns,
                config.default_registry.as_deref(),
            ),
            required_columns: seen_columns::required(&options.table),
            awaited_schema: None,
            groups: BTreeSet::new(),
            starting: BTreeSet::new(),
            volatile_starts: BTreeMap::new(),
            partitions: BTreeMap::new(),
            discovered: None,
            discovery: RetryTask::default(),
            commits: GroupCommits::default(),
            reads: 0,
        }
    }

    fn group_of(&self, index: i32) -> u32 {
        (stable_hash(&self.topic) + index as u32) % self.key_groups
    }

    fn readers(&self) -> impl Iterator<Item = (i32, &PartitionState, &PartitionReader)> {
        self.partitions.iter().map(|(index, state)| {
            (
                *index,
                state,
                self.consumer.partition(*index).expect("it is assigned"),
            )
        })
    }

    fn assign(&mut self, index: i32, mut position: Position, stored: Option<&PartitionSnapshot>) {
        if !self.options.bounded {
            position.stop = i64::MAX;
        }
        self.consumer.assign(index, position);
        let group = self.group_of(index);
        self.partitions.insert(
            index,
            PartitionState {
                group,
                watermark: stored.map_or(i64::MIN, |it| it.watermark),
                watermark_offset: stored.and_then(|it| it.watermark_offset),
                last_read: 0,
                timestamp: None,
                ahead: ReadAhead::new(),
                columns: SeenColumns::new(
                    stored
                        .map(|it| it.column_offsets.clone())
                        .unwrap_or_default(),
                ),
            },
        );
    }

    /// Whether the first offsets depend on when they are looked up.
    fn starts_at_end(&self) -> bool {
        matches!(
            self.options.startup,
            Startup::Latest | Startup::GroupOffsets { or_latest: true }
        )
    }

    fn start_offset(&self) -> StartOffset {
        match (self.options.startup, self.options.group_id.clone()) {
            (Startup::GroupOffsets { or_latest }, Some(group)) => {
                StartOffset::Committed { group, or_latest }
            }
            (Startup::Latest | Startup::GroupOffsets { or_latest: true }, _) => StartOffset::Latest,
            (Startup::Timestamp(time), _) => StartOffset::Timestamp(time),
            (Startup::Earliest | Startup::GroupOffsets { .. }, _) => StartOffset::Earliest,
        }
    }

    /// Finds the first offsets of the partitions that have none.
    fn discover(&mut self, count: usize, now: i64) {
        self.discovered = None;
        loop {
            if let Some(Ok(positions)) = self.discovery.poll(now) {
                self.discovery.succeed();
                for (index, position) in positions {
                    match self.consumer.partition(index).map(|it| it.position().next) {
                        Some(next) => self.consumer.assign(index, Position { next, ..position }),
                        None => self.assign(index, position, None),
                    }
                    self.starting.remove(&self.group_of(index));
                }
            }
            if self.discovery.is_running() {
                return;
            }
            let missing = (0..count as i32).filter(|index| {
                self.groups.contains(&self.group_of(*index)) && !self.partitions.contains_key(index)
            });
            let (initial, added): (Vec<_>, Vec<_>) =
                missing.partition(|index| self.starting.contains(&self.group_of(*index)));
            // An edit that bounds the source leaves restored partitions without an end.
            let endless = self
                .readers()
                .filter(|(.., it)| it.position().stop == i64::MAX);
            let endless: Vec<_> = endless.map(|(index, ..)| index).collect();
            let (indexes, start) = if !initial.is_empty() {
                (initial, self.start_offset())
            } else if !added.is_empty() && !self.options.bounded {
                (added, StartOffset::Earliest)
            } else if !endless.is_empty() && self.options.bounded {
                (endless, StartOffset::Latest)
            } else {
                self.starting.clear();
                self.discovered = Some(count);
                return;
            };
            self.client.invalidate();
            let (client, topic, isolation) = (
                self.client.clone(),
                self.topic.clone(),
                isolation(&self.options),
            );
            self.discovery.start(self.client.reactor(), async move {
                client.positions(&topic, &indexes, &start, isolation).await
            });
        }
    }
}

impl Reader for TopicReader {
    fn name(&self) -> &str {
        &self.topic
    }

    fn add_group(&mut self, group: u32, snapshot: Option<&TopicSnapshot>) {
        self.groups.insert(group);
        self.discovered = None;
        let Some(snapshot) = snapshot else {
            self.starting.insert(group);
            if self.starts_at_end() {
                self.volatile_starts.insert(group, None);
            }
            return;
        };
        for stored in &snapshot.partitions {
            self.topic_id = snapshot.topic_id;
            self.assign(
                stored.index,
                Position {
                    next: stored.next,
                    stop: stored.stop,
                },
                Some(stored),
            );
        }
    }

    fn snapshot(&mut self, group: u32, epoch: u64) -> Option<TopicSnapshot> {
        if self.starting.contains(&group) {
            return None;
        }
        if let Some(first_epoch) = self.volatile_starts.get_mut(&group) {
            first_epoch.get_or_insert(epoch);
        }
        let own = self.readers().filter(|(_, state, _)| state.group == group);
        let partitions: Vec<_> = own
            .map(|(index, state, reader)| {
                let cursor = state.cursor(reader);
                PartitionSnapshot {
                    index,
                    next: cursor.next,
                    stop: reader.position().stop,
                    watermark: cursor.watermark,
                    watermark_offset: cursor.watermark_offset,
                    column_offsets: state.columns.first_offsets.clone(),
                }
            })
            .collect();
        let offsets = partitions
            .iter()
            .map(|it| ((self.topic.clone(), it.index), it.next));
        self.commits
            .pending
            .entry(epoch)
            .or_default()
            .extend(offsets);
        Some(TopicSnapshot {
            topic_id: self.topic_id,
            partitions,
            ..TopicSnapshot::default()
        })
    }

    fn remove_group(&mut self, group: u32) {
        self.groups.remove(&group);
        self.starting.remove(&group);
        self.volatile_starts.remove(&group);
        // A lookup in flight may include this key group's partitions.
        self.discovery = RetryTask::default();
        for (index, _) in self
            .partitions
            .extract_if(.., |_, state| state.group == group)
        {
            self.consumer.unassign(index);
        }
    }

    fn visit_partitions(&self, visit: &mut dyn FnMut(PartitionTime)) {
        if self.discovered.is_none() && !self.groups.is_empty() {
            visit(PartitionTime {
                index: None,
                watermark: i64::MIN,
                watermark_offset: None,
                quiet_ms: None,
            });
        }
        for (index, state, reader) in self.readers() {
            let is_drained = state.ahead.records.is_empty();
            if is_drained && reader.is_finished() {
                continue;
            }
            let cursor = state.cursor(reader);
            visit(PartitionTime {
                index: Some(index),
                watermark: cursor.watermark,
                watermark_offset: cursor.watermark_offset,
                quiet_ms: reader.quiet_ms().filter(|_| is_drained),
            });
        }
    }

    fn lower_watermarks(&mut self, after: i64) {
        for state in self.partitions.values_mut() {
            if state.watermark > after {
                (state.watermark, state.watermark_offset) = (i64::MIN, None);
            }
            let cursors = state.ahead.records.iter_mut().map(|it| &mut it.before);
            for cursor in cursors.filter(|it| it.watermark > after) {
                (cursor.watermark, cursor.watermark_offset) = (i64::MIN, None);
            }
        }
    }

    fn is_start_durable(&self) -> bool {
        self.volatile_starts.is_empty()
    }

    fn wants_checkpoint(&self) -> bool {
        self.starting.is_empty() && self.volatile_starts.values().any(Option::is_none)
    }

    fn read(&mut self, source: &Source, registry: &mut Registry, batch: &mut ReadBatch) -> bool {
        self.awaited_schema
            .take_if(|request| !registry.pending.contains_key(request));
        // The partition that is furthest behind goes first, which keeps few windows open.
        let readable = self.readers().filter(|(.., reader)| reader.is_readable());
        let chosen = readable.min_by_key(|(_, state, _)| (state.watermark, state.last_read));
        let Some((index, ..)) = chosen.filter(|_| self.awaited_schema.is_none()) else {
            return false;
        };
        let state = self.partitions.get_mut(&index).expect("it was chosen");
        self.reads += 1;
        state.last_read = self.reads;
        self.decode(index, source, registry, batch, None);
        true
    }

    fn as_topic(&mut self) -> Option<&mut dyn MergedReader> {
        Some(self)
    }

    fn poll(&mut self, now: i64) -> Result<(), Halt> {
        self.consumer.poll();
        if let Some(group) = &self.options.group_id {
            self.commits.poll(&self.client, group, now);
        }
        if self.starts_at_end()
            && self.consumer.is_topic_missing()
            && !planted!(LateTopicStartsAtEnd)
        {
            // Every record will be written after the start, so all partitions count as added.
            self.starting.clear();
        }
        let Some((id, count)) = self
            .consumer
            .metadata()
            .map(|it| (it.id as u64, it.partitions.len()))
        else {
            return Ok(());
        };
        if self.topic_id == 0 {
            self.topic_id = id;
        } else if id != 0 && id != self.topic_id {
            return Err(Halt::TopicReplaced(format!(
                "topic {} was deleted and created again, so the stored offsets do not apply; set \
                 spec.reset to start over",
                self.topic
            )));
        }
        if self.discovered != Some(count) {
            self.discover(count, now);
            self.consumer.poll();
        }
        Ok(())
    }

    fn checkpoint_completed(&mut self, epoch: u64) {
        self.commits.checkpoint_completed(epoch);
        self.volatile_starts
            .retain(|_, first_epoch| first_epoch.is_none_or(|first| first > epoch));
    }

    fn report(&self, status: &mut ConnectorStatus) {
        for (_, state, reader) in self.readers() {
            let decoded = reader.position().next - state.cursor(reader).next;
            status.lag_records += reader.lag() + decoded.unsigned_abs();
            status.oldest_unread_ms = status
                .oldest_unread_ms
                .into_iter()
                .chain(state.timestamp)
                .chain(state.ahead.records.front().and_then(|it| it.timestamp))
                .min();
        }
        let (topic, now) = (&self.topic, self.client.reactor().now());
        let error = self.consumer.error().or(self.discovery.lasting_error(now));
        match error {
            Some(error) if error.has_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                status.awaited_topic.get_or_insert_with(|| topic.clone());
            }
            Some(error) => status
                .errors
                .push(format!("cannot read topic {topic}: {error}")),
            None => {}
        }
        let error = self.commits.task.lasting_error(now);
        status.errors.extend(
            error.map(|error| format!("cannot commit the offsets of topic {topic}: {error}")),
        );
    }
}
