//! Sinks: records are grouped by shard, sent to the shard's key group, and published from there.

mod compaction;
mod encoder;
mod merge;
mod outbox;
mod progress;
mod publish;
mod records;
mod target;
mod topic;
mod writer;

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BufMut, Bytes};
use quorate_kafka_client::{ProducerRecord, Reactor};
use quorate_stream_sql::KafkaSink;

pub(super) use encoder::RecordEncoder;
pub(crate) use merge::OutputMerge;
pub use progress::SINK_SHARDS;
pub(super) use topic::TopicKind;

use super::config::ConnectorConfig;
use super::snapshot::{Destination, OutboxSnapshot, SinkSnapshot, StoredChunk};
use super::status::{ConnectorStatus, Halt};
use compaction::CompactionCheck;
use outbox::{OPEN, Outbox};
use target::Target;
use writer::Writer;

/// The full chunks in [`ConnectorConfig::output_bytes`].
pub(crate) const CHUNKS_PER_CHECKPOINT: usize = 8;
/// The multiple of that size from which a worker's unpublished output stops the sources.
const MAX_UNPUBLISHED_CHECKPOINTS: usize = 4;

pub(super) struct Sinks {
    config: ConnectorConfig,
    reactor: Reactor,
    /// Every worker numbers the targets alike.
    targets: Vec<Target>,
    /// For each target, the first with the same topic and writer. They share ordered chunks.
    first_of_topic: Vec<u32>,
    /// One for each upsert topic. The owner of shard 0 runs them.
    compaction_checks: Vec<CompactionCheck>,
    /// Chunks under construction, by target and shard. Each starts with those two numbers. The
    /// target's partition count and sticky partition follow.
    open: BTreeMap<(u32, u32), Vec<u8>>,
    closed: Vec<(u32, Bytes)>,
    /// The shards of this worker.
    shards: BTreeSet<u32>,
    writers: Vec<Writer>,
    /// Writers of output from before an edit or a restore, which are dropped once it is published.
    retired: Vec<Writer>,
    completed: u64,
    /// Follows each record in its chunk, while the output of several workers is merged.
    pub record_time: Option<i64>,
}

impl Sinks {
    pub fn new(config: &ConnectorConfig, reactor: &Reactor) -> Self {
        Self {
            config: config.clone(),
            reactor: reactor.clone(),
            targets: Vec::new(),
            first_of_topic: Vec::new(),
            compaction_checks: Vec::new(),
            open: BTreeMap::new(),
            closed: Vec::new(),
            shards: BTreeSet::new(),
            writers: Vec::new(),
            retired: Vec::new(),
            completed: 0,
            record_time: None,
        }
    }

    /// Registers a topic, and returns its number. It shares the transactions of `sink`, if any.
    pub fn add_target(
        &mut self,
        topic: &str,
        kind: TopicKind,
        brokers: &[String],
        sink: Option<&KafkaSink>,
    ) -> u32 {
        let destination = Destination {
            job: self.config.job.clone(),
            generation: self.config.generation.clone(),
            brokers: brokers.join(","),
            exactly_once: sink
                .and_then(|it| it.exactly_once)
                .unwrap_or(self.config.exactly_once),
            transactional_id_prefix: sink.and_then(|it| it.transactional_id_prefix.clone()),
            transaction_timeout_ms: sink.and_then(|it| it.transaction_timeout_ms),
        };
        let known = self
            .writers
            .iter()
            .position(|it| it.destination == destination);
        let writer = known.unwrap_or(self.writers.len());
        let is_fixed = kind != TopicKind::Late && sink.is_some_and(|it| it.is_fixed);
        let same = self
            .targets
            .iter()
            .position(|it| it.topic == topic && it.writer == writer && it.is_fixed == is_fixed);
        self.first_of_topic
            .push(same.unwrap_or(self.targets.len()) as u32);
        self.targets
            .push(Target::new(topic, kind, writer, is_fixed));
        if known.is_none() {
            self.writers.push(self.writer(destination));
        }
        if kind == TopicKind::Upsert {
            let client = self.writers[writer].client.clone();
            self.compaction_checks
                .push(CompactionCheck::new(client, topic));
        }
        self.targets.len() as u32 - 1
    }

    fn writer(&self, destination: Destination) -> Writer {
        let client = self.config.client(&self.reactor, &destination.brokers);
        Writer::new(destination, client)
    }

    pub fn write(&mut self, target: u32, record: ProducerRecord<'_>) {
        self.write_at(target, record, self.record_time);
    }

    fn write_at(&mut self, target: u32, record: ProducerRecord<'_>, time: Option<i64>) {
        let time = time.into_iter().flat_map(i64::to_be_bytes);
        let target = self.first_of_topic[target as usize];
        let Some(shard) = self.targets[target as usize].shard_of(record, self.reactor.now()) else {
            self.targets[target as usize].unpartitioned.extend(time);
            return;
        };
        let chunk = self.open.entry((target, shard)).or_default();
        if chunk.is_empty() {
            chunk.put_u32(target);
            chunk.put_u32(shard);
            chunk.put_u32(self.targets[target as usize].partitions);
            chunk.put_u32(self.targets[target as usize].sticky);
        }
        records::put(chunk, record);
        chunk.extend(time);
        if chunk.len() >= self.config.output_bytes / CHUNKS_PER_CHECKPOINT {
            self.closed
                .push((shard % self.config.key_groups, close(chunk)));
        }
    }

    fn close_chunks(&mut self) {
        for ((_, shard), chunk) in self.open.iter_mut().filter(|(_, chunk)| !chunk.is_empty()) {
            self.closed
                .push((shard % self.config.key_groups, close(chunk)));
        }
        self.targets.iter_mut().for_each(Target::rotate);
    }

    pub fn take_output(&mut self) -> Vec<(u32, Bytes)> {
        self.close_chunks();
        std::mem::take(&mut self.closed)
    }

    pub fn accept(&mut self, group: u32, mut records: Bytes) {
        let (target, shard) = (records.get_u32(), records.get_u32());
        assert_eq!(shard % self.config.key_groups, group);
        let (partitions, sticky) = (records.get_u32(), records.get_u32());
        let target = &self.targets[target as usize];
        let outbox = self.writers[target.writer]
            .outboxes
            .get_mut(&shard)
            .expect("the key group's sinks were added");
        outbox.push(StoredChunk {
            epoch: OPEN,
            topic: target.topic.clone(),
            records,
            accepted_ms: self.reactor.now(),
            partitions,
            sticky,
        });
    }

    /// Applies the partition counts that have arrived, and writes the records that waited for them.
    fn poll_targets(&mut self, now: i64) {
        for index in 0..self.targets.len() {
            let target = &mut self.targets[index];
            let Some(partitions) = target.poll(&self.writers[target.writer].client, now) else {
                continue;
            };
            self.close_chunks();
            let target = &mut self.targets[index];
            target.partitions = partitions;
            target.sticky %= partitions;
            target.waits_since_ms = None;
            let waiting = std::mem::take(&mut target.unpartitioned);
            let mut rest = &waiting[..];
            while let Some(record) = records::take(&mut rest) {
                let time = self.record_time.map(|_| rest.get_i64());
                self.write_at(index as u32, record, time);
            }
        }
    }

    pub fn has_unpartitioned_output(&self) -> bool {
        self.targets.iter().any(|it| !it.unpartitioned.is_empty())
    }

    pub fn has_output_of_earlier_level(&self) -> bool {
        let mut first = self.outboxes().filter_map(|it| it.chunks.front());
        first.any(|chunk| chunk.partitions == 0)
    }

    fn shards_of(&self, group: u32) -> impl Iterator<Item = u32> + use<> {
        (group..SINK_SHARDS).step_by(self.config.key_groups as usize)
    }

    pub fn add_group(&mut self, group: u32, snapshot: SinkSnapshot, epoch: u64) {
        for shard in self.shards_of(group) {
            self.shards.insert(shard);
            for writer in &mut self.writers {
                writer
                    .outboxes
                    .insert(shard, Outbox::restore(epoch, epoch, Vec::new()));
            }
        }
        for stored in snapshot.outboxes {
            let outbox = Outbox::restore(epoch, stored.published, stored.chunks);
            if let Some(writer) = self
                .writers
                .iter_mut()
                .find(|it| it.destination == stored.destination)
            {
                writer.outboxes.insert(stored.shard, outbox);
            } else if !outbox.chunks.is_empty() {
                let mut writer = self.writer(stored.destination);
                writer.outboxes.insert(stored.shard, outbox);
                self.retired.push(writer);
            }
        }
    }

    pub fn snapshot(&mut self, group: u32, epoch: u64) -> SinkSnapshot {
        let mut outboxes = Vec::new();
        for shard in self.shards_of(group) {
            for outbox in self
                .writers
                .iter_mut()
                .filter_map(|it| it.outboxes.get_mut(&shard))
            {
                outbox.seal(epoch);
            }
            for writer in self.all_writers() {
                outboxes.extend(writer.outboxes.get(&shard).map(|outbox| OutboxSnapshot {
                    destination: writer.destination.clone(),
                    shard,
                    published: outbox.published,
                    chunks: outbox.chunks.iter().cloned().collect(),
                }));
            }
        }
        SinkSnapshot { outboxes }
    }

    pub fn remove_group(&mut self, group: u32) {
        for shard in self.shards_of(group) {
            self.shards.remove(&shard);
            for writer in self.retired.iter_mut().chain(&mut self.writers) {
                writer.remove(shard);
            }
        }
    }

    pub fn checkpoint_completed(&mut self, epoch: u64) {
        self.completed = self.completed.max(epoch);
    }

    pub fn poll(&mut self, now: i64) -> Result<(), Halt> {
        self.poll_targets(now);
        for check in &mut self.compaction_checks {
            check.poll(self.shards.contains(&0), now);
        }
        for writer in &mut self.retired {
            let is_own = (&writer.destination.job, &writer.destination.generation)
                == (&self.config.job, &self.config.generation);
            writer.poll(
                is_own.then_some(self.completed),
                self.config.transaction_bytes,
                now,
            )?;
        }
        self.retired
            .retain(|writer| writer.outboxes.values().any(|it| !it.chunks.is_empty()));
        for writer in &mut self.writers {
            // Older output comes first, and its writer may use the same transactional ID.
            if self
                .retired
                .iter()
                .all(|it| it.destination.brokers != writer.destination.brokers)
            {
                writer.poll(Some(self.completed), self.config.transaction_bytes, now)?;
            }
        }
        Ok(())
    }

    fn all_writers(&self) -> impl Iterator<Item = &Writer> {
        self.retired.iter().chain(&self.writers)
    }

    fn outboxes(&self) -> impl Iterator<Item = &Outbox> {
        self.all_writers()
            .flat_map(|writer| writer.outboxes.values())
    }

    pub fn is_recovered(&self) -> bool {
        self.writers.iter().all(Writer::is_recovered)
    }

    pub fn is_flushed(&self) -> bool {
        let unfenced = self.all_writers().filter(|it| !it.destination.exactly_once);
        unfenced
            .flat_map(|it| it.outboxes.values())
            .all(|it| it.chunks.is_empty())
    }

    pub fn is_full(&self) -> bool {
        let unpartitioned = self.targets.iter().map(|it| it.unpartitioned.len());
        let stored = self.outboxes().map(|it| it.bytes);
        stored.chain(unpartitioned).sum::<usize>()
            >= MAX_UNPUBLISHED_CHECKPOINTS * self.config.output_bytes
    }

    /// False while an earlier epoch is unpublished, because the checkpoint would store it again.
    pub fn wants_checkpoint(&self) -> bool {
        let waiting = self.writers.iter().filter(|it| it.destination.exactly_once);
        let mut outboxes = waiting.flat_map(|it| it.outboxes.values());
        outboxes.clone().map(|it| it.open_bytes).sum::<usize>() >= self.config.output_bytes
            && outboxes.all(|it| it.open_bytes == it.bytes)
    }

    pub fn is_drained(&self) -> bool {
        self.closed.is_empty()
            && !self.has_unpartitioned_output()
            && self.open.values().all(Vec::is_empty)
            && self.outboxes().all(|it| it.chunks.is_empty())
    }

    pub fn report(&self, status: &mut ConnectorStatus) {
        status.oldest_unpublished_ms = self
            .outboxes()
            .filter_map(|it| Some(it.chunks.front()?.accepted_ms))
            .chain(self.targets.iter().filter_map(|it| it.waits_since_ms))
            .min();
        status.uncompacted_sink = self
            .compaction_checks
            .iter()
            .find_map(CompactionCheck::problem);
        let now = self.reactor.now();
        let errors = self
            .all_writers()
            .filter_map(|it| it.error(now))
            .chain(self.targets.iter().filter_map(|it| it.error(now)));
        status
            .errors
            .extend(errors.map(|error| format!("cannot publish output: {error}")));
    }
}

/// Copies the chunk, so that the outbox holds no spare capacity and the buffer is reused.
fn close(chunk: &mut Vec<u8>) -> Bytes {
    let bytes = Bytes::copy_from_slice(chunk);
    chunk.clear();
    bytes
}
