//! A worker's sources and sinks.
//!
//! Source partitions and sink shards belong to key groups, and are checkpointed and moved with
//! them. Any worker encodes a sink's rows. The records travel to their shard's outbox, which is part
//! of the checkpoint, so no open transaction has to survive a failure. Times are Unix milliseconds.

mod config;
mod dead_letter;
mod registry;
mod sink;
mod snapshot;
mod source;
mod status;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use prost::Message;
use quorate_kafka::NewRecord;
use quorate_kafka_client::{Call, Reactor, Reply};
use quorate_stream_processor_operators::formats::{SchemaRequest, SchemaResponse};
use quorate_stream_processor_operators::{Change, Rejected, Rejection};
use quorate_stream_sql::{Field, Operation, Plan, SinkConnector, Value};

pub use config::ConnectorConfig;
pub use sink::SINK_SHARDS;
pub(crate) use sink::{CHUNKS_PER_CHECKPOINT, OutputMerge};
pub(crate) use source::FAR_AHEAD_MS;
pub use source::{MergeProgress, SourceWatermark};
pub use status::{ConnectorStatus, Halt};

use dead_letter::{BadRecord, shorten};
use registry::Registry;
use sink::{RecordEncoder, Sinks, TopicKind};
use source::{ReadBatch, Sources};

const CHANGES_ADVICE: &str = "correct spec.sql. This is a change of a row, so skipping it with spec.deadLetter \
                              would leave the results wrong";
const INCOMPLETE_ROW_ADVICE: &str = "to get past this event, set spec.deadLetter. Its row is then missing from the \
                                     results until that snapshot arrives";
const OVERFLOW_ADVICE: &str = "cast its argument to a wider type in spec.sql and set spec.reset, or set \
                               spec.deadLetter to leave such results out";
const LOST_CHANGES_ADVICE: &str = "the results lack these changes. Write the whole table to a new topic, and read that \
                                   with spec.reset into a new sink topic";
const TRUNCATE_ADVICE: &str = "skipping it would leave the deleted rows in the results. Write the whole table to a \
                               new topic with one partition, and read that with a PRIMARY KEY and spec.reset into a \
                               new sink topic";
const DROPPED_COLUMN_ADVICE: &str = "the database has renamed or dropped it, and reading it as NULL would change the \
                                     results. Stop using it in spec.sql, or set the format's option \
                                     'ignore-dropped-columns' to read it as NULL";

/// Changes of one source. There may be none, if only an offset has advanced.
pub struct SourceBatch {
    /// The source's index in the plan.
    pub node: usize,
    pub changes: Vec<Change>,
}

/// The connectors of one worker in one attempt.
pub struct Connectors {
    reactor: Reactor,
    registry: Registry,
    sources: Sources,
    sinks: Sinks,
    nodes: Vec<NodeEntry>,
    dead_letter_target: Option<u32>,
    /// Where late rows go without a dead-letter topic, once `keeps_late_rows` is set.
    late_target: Option<u32>,
    keeps_late_rows: bool,
    counters: ConnectorStatus,
    halt: Option<Halt>,
    may_send_log_positions: bool,
}

struct NodeEntry {
    id: String,
    /// The columns of each input.
    inputs: Vec<Vec<Field>>,
    columns: Vec<Field>,
    /// Whether it reads changes of rows, so that skipping one leaves an outdated row in the results.
    reads_changes: bool,
    /// The encoder and the target of a Kafka sink.
    sink: Option<(RecordEncoder, u32)>,
}

impl Connectors {
    /// Connectors without key groups.
    pub fn new(plan: &Plan, config: ConnectorConfig, now: i64) -> Self {
        let reactor = Reactor::new(config.first_call_id);
        reactor.advance(now);
        let (mut registry, mut sinks) = (Registry::default(), Sinks::new(&config, &reactor));
        let mut nodes = Vec::new();
        for node in &plan.nodes {
            let inputs = node
                .inputs
                .iter()
                .map(|input| plan.nodes[input.node].columns.clone());
            let mut entry = NodeEntry {
                id: node.id.clone(),
                inputs: inputs.collect(),
                columns: node.columns.clone(),
                reads_changes: node.inputs.is_empty() && node.updating
                    || node.inputs.iter().any(|it| plan.nodes[it.node].updating),
                sink: None,
            };
            if let Operation::Sink(sink) = &node.operation
                && let SinkConnector::Kafka(sink) = &sink.connector
            {
                let table = &sink.table;
                let encoder =
                    RecordEncoder::new(table, config.default_registry.as_deref(), &mut registry);
                let kind = TopicKind::of(sink);
                entry.sink = Some((
                    encoder,
                    sinks.add_target(&table.topics[0], kind, &table.bootstrap_servers, Some(sink)),
                ));
            }
            nodes.push(entry);
        }
        let dead_letter_target = config.dead_letter_topic.as_ref().map(|topic| {
            let table = plan
                .kafka_tables()
                .into_iter()
                .next()
                .filter(|_| config.default_brokers.is_none());
            let brokers = table.map_or(&[][..], |it| &it.bootstrap_servers);
            sinks.add_target(topic, TopicKind::Append, brokers, None)
        });
        // It comes last and adds no writer, so members without it agree on all other targets.
        let late_target = plan.late_row_sink().map(|sink| {
            let topic = format!("{}.late", config.job);
            sinks.add_target(
                &topic,
                TopicKind::Late,
                &sink.table.bootstrap_servers,
                Some(sink),
            )
        });
        Self {
            sources: Sources::new(plan, &config, &reactor),
            reactor,
            registry,
            sinks,
            nodes,
            dead_letter_target,
            late_target,
            keeps_late_rows: false,
            counters: ConnectorStatus::default(),
            halt: None,
            may_send_log_positions: false,
        }
    }

    /// Stores a broker's reply for the next [`Self::poll`].
    pub fn on_reply(&mut self, reply: Reply) {
        self.reactor.on_reply(reply);
    }

    /// Stores a schema registry's response.
    pub fn on_schema(&mut self, response: SchemaResponse) {
        self.registry.on_response(response);
    }

    /// Handles replies and timers, and starts requests. It is due after any other change.
    pub fn poll(&mut self, now: i64) {
        self.reactor.advance(now);
        if !matches!(self.halt, Some(Halt::OutputAhead(_)))
            && let Err(halt) = self.sinks.poll(now).and(self.sources.poll(now))
        {
            self.halt = Some(halt);
        }
    }

    /// The requests to brokers.
    pub fn take_calls(&mut self) -> Vec<Call> {
        self.reactor.take_calls()
    }

    /// The requests to schema registries.
    pub fn take_schema_requests(&mut self) -> Vec<SchemaRequest> {
        std::mem::take(&mut self.registry.unsent)
    }

    /// When a backoff ends or a generated row is due, after the last poll.
    pub fn next_deadline(&self) -> Option<i64> {
        let now = self.reactor.now();
        self.sources
            .deadlines()
            .filter(|due| *due > now)
            .chain(self.reactor.next_deadline())
            .min()
    }

    /// Takes over a key group's source partitions.
    pub fn add_sources(&mut self, group: u32, snapshot: Option<Bytes>) -> Result<(), String> {
        self.sources.add_group(group, &snapshot::decode(snapshot)?);
        Ok(())
    }

    /// A key group's offsets and watermarks, where the barrier is injected.
    pub fn snapshot_sources(&mut self, group: u32, epoch: u64) -> Bytes {
        self.sources.snapshot(group, epoch).encode_to_vec().into()
    }

    /// Gives up a key group's source partitions.
    pub fn remove_sources(&mut self, group: u32) {
        self.sources.remove_group(group);
        // The record may have left with its partition. If not, the next read finds it again.
        self.halt.take_if(|halt| halt.allows_checkpoints());
    }

    /// Decodes up to `max_rows` fetched records.
    pub fn read(&mut self, max_rows: usize, now: i64) -> Option<SourceBatch> {
        if self.halt.is_some() {
            return None;
        }
        let mut batch = self.new_batch(max_rows, now);
        let node = self.sources.read(&mut self.registry, &mut batch)?;
        for record in &batch.bad_records {
            self.reject_record(node, record, now);
        }
        self.counters.records_in += batch.changes.len() as u64;
        Some(SourceBatch {
            node,
            changes: batch.changes,
        })
    }

    fn new_batch(&self, room: usize, now: i64) -> ReadBatch {
        ReadBatch {
            may_send_log_positions: self.may_send_log_positions,
            ..ReadBatch::new(room, self.dead_letter_target.is_some(), now)
        }
    }

    /// Lets sources append the log position of a Debezium event to its rows from now on.
    pub fn enable_log_positions(&mut self) {
        self.may_send_log_positions = true;
    }

    /// Writes late rows to the topic `JOB.late` from now on, unless there is a dead-letter topic.
    pub fn keep_late_rows(&mut self) {
        self.keeps_late_rows = true;
    }

    /// Leaves the topics of these source nodes to [`Self::read_merged`].
    pub fn enable_merge(&mut self, is_merged: impl Fn(usize) -> bool) {
        self.sources.enable_merge(is_merged);
    }

    pub fn is_merging(&self) -> bool {
        self.sources.is_merging()
    }

    /// Decodes up to `max_bytes` of each merged topic.
    pub fn read_ahead(&mut self, max_bytes: usize) {
        let mut scratch = self.new_batch(0, self.reactor.now());
        self.sources
            .read_ahead(&mut self.registry, &mut scratch, max_bytes);
    }

    pub fn merge_progress(&mut self) -> MergeProgress {
        self.sources.merge_progress(self.reactor.now())
    }

    /// Takes decoded records up to the time `until`, in batches of one time each.
    pub fn read_merged(&mut self, until: i64, max_rows: usize) -> Vec<(i64, SourceBatch)> {
        let mut batches = Vec::<(i64, SourceBatch)>::new();
        if self.halt.is_some() {
            return batches;
        }
        let mut bad_records = Vec::new();
        self.sources
            .read_merged(until, max_rows, |node, record, changes| {
                bad_records.extend(record.bad_record.map(|it| (node, it)));
                self.counters.records_in += changes.len() as u64;
                match batches.last_mut() {
                    Some((time, batch)) if (*time, batch.node) == (record.time, node) => {
                        batch.changes.extend(changes);
                    }
                    last => {
                        let expected = last.map_or(1, |(_, batch)| batch.changes.len());
                        let mut batch = SourceBatch {
                            node,
                            changes: Vec::with_capacity(expected),
                        };
                        batch.changes.extend(changes);
                        batches.push((record.time, batch));
                    }
                }
            });
        for (node, record) in bad_records {
            self.reject_record(node, &record, self.reactor.now());
        }
        batches
    }

    /// Writes this time behind the next records, for an `OutputMerge`. Whether there is one may
    /// change only at a barrier.
    pub fn set_record_time(&mut self, time: Option<i64>) {
        self.sinks.record_time = time;
    }

    /// A source's watermark after the rows that have been read.
    pub fn watermark(&self, node: usize) -> SourceWatermark {
        self.sources.watermark(node)
    }

    /// Forgets the partitions' watermarks that are later than `after`.
    pub fn lower_watermarks(&mut self, after: i64) {
        self.sources.lower_watermarks(after);
    }

    /// Whether a completed checkpoint has the first offsets of the sources that start at the end of
    /// their topics. Until then, a failure would look them up again and skip records.
    pub fn is_start_durable(&self) -> bool {
        self.sources.is_start_durable()
    }

    /// Whether a source is bounded, and this worker has read all its partitions.
    pub fn is_finished(&self, node: usize) -> bool {
        self.sources.is_finished(node)
    }

    /// Encodes a sink's change. It requires [`Self::is_ready`].
    pub fn write(&mut self, node: usize, change: &Change, now: i64) {
        if let Some((encoder, target)) = &mut self.nodes[node].sink {
            match encoder.encode(change, &self.registry.schemas, now) {
                Ok(Some(record)) => self.sinks.write(*target, record),
                Ok(None) => return,
                Err(error) => {
                    return self.reject_row(node, 0, &change.row, &Rejection::Failed(error), now);
                }
            }
        }
        self.counters.records_out += 1;
    }

    /// Counts a row that a node has rejected, and writes a dead letter. Without a dead-letter topic,
    /// a failed row halts the job.
    pub fn reject(&mut self, node: usize, rejected: &Rejected, now: i64) {
        self.reject_row(node, rejected.input, &rejected.row, &rejected.reason, now);
    }

    fn reject_row(
        &mut self,
        node: usize,
        input: usize,
        row: &[Value],
        reason: &Rejection,
        now: i64,
    ) {
        let error = match reason {
            Rejection::Late => None,
            Rejection::Failed(error)
            | Rejection::Incomplete(error)
            | Rejection::Overflow(error) => Some(error.as_str()),
        };
        let NodeEntry {
            id,
            inputs,
            columns,
            reads_changes,
            ..
        } = &self.nodes[node];
        let columns = match reason {
            Rejection::Overflow(_) => columns,
            _ => &inputs[input],
        };
        match error {
            Some(_) => self.counters.undecodable_records += 1,
            None => self.counters.late_records += 1,
        }
        let late_target = self
            .late_target
            .filter(|_| self.keeps_late_rows && error.is_none());
        if let Some(target) = self.dead_letter_target.or(late_target) {
            self.counters.skipped_rows += u64::from(error.is_some());
            self.write_dead_letter(target, &dead_letter::of_row(id, error, columns, row), now);
        } else if let Some(error) = error.map(shorten)
            && self.halt.as_ref().is_none_or(Halt::allows_checkpoints)
        {
            let advice = match reason {
                Rejection::Incomplete(_) => INCOMPLETE_ROW_ADVICE,
                Rejection::Overflow(_) => OVERFLOW_ADVICE,
                _ if *reads_changes => CHANGES_ADVICE,
                _ => "correct spec.sql, or set spec.deadLetter to skip such rows",
            };
            self.halt = Some(Halt::Failed(format!(
                "{id} cannot process a row: {error}; {advice}"
            )));
        }
    }

    fn reject_record(&mut self, node: usize, record: &BadRecord, now: i64) {
        self.counters.undecodable_records += 1;
        self.counters.skipped_records += u64::from(record.is_skipped());
        if let Some(target) = self.dead_letter_target.filter(|_| !record.blocks) {
            self.write_dead_letter(
                target,
                &dead_letter::of_record(&self.nodes[node].id, record),
                now,
            );
        } else if record.blocks {
            let BadRecord {
                reason,
                topic,
                partition,
                offset,
                error,
                ..
            } = record;
            let advice = match *reason {
                BadRecord::TRUNCATE => TRUNCATE_ADVICE,
                BadRecord::DROPPED_COLUMN => DROPPED_COLUMN_ADVICE,
                _ if !self.nodes[node].reads_changes => "set spec.deadLetter to skip such records",
                BadRecord::UNREADABLE => LOST_CHANGES_ADVICE,
                _ => CHANGES_ADVICE,
            };
            self.halt = Some(Halt::Undecodable(format!(
                "topic {topic}, partition {partition}, offset {offset} is {reason}: {}; {advice}",
                shorten(error)
            )));
        }
    }

    fn write_dead_letter(&mut self, target: u32, json: &[u8], timestamp: i64) {
        self.sinks.write(
            target,
            (
                NewRecord {
                    timestamp,
                    key: None,
                    value: Some(json),
                },
                &[],
            ),
        );
    }

    /// Whether output of feature level 1 is unpublished. Its keys have since taken other shards. No
    /// checkpoint may begin before, or those shards could overtake it.
    pub fn has_output_of_earlier_level(&self) -> bool {
        self.sinks.has_output_of_earlier_level()
    }

    /// Whether records wait for their topic's partition count. The barrier must not pass them.
    pub fn has_unpartitioned_output(&self) -> bool {
        self.sinks.has_unpartitioned_output()
    }

    /// Chunks of records, which must reach [`Self::accept`] at their key group's owner in order.
    pub fn take_output(&mut self) -> Vec<(u32, Bytes)> {
        self.sinks.take_output()
    }

    /// Adds a chunk to its outbox.
    pub fn accept(&mut self, group: u32, chunk: Bytes) {
        self.sinks.accept(group, chunk);
    }

    /// Takes over a key group's sink shards, as they were at the barrier of `epoch`.
    pub fn add_sinks(
        &mut self,
        group: u32,
        snapshot: Option<Bytes>,
        epoch: u64,
    ) -> Result<(), String> {
        self.sinks
            .add_group(group, snapshot::decode(snapshot)?, epoch);
        Ok(())
    }

    /// A key group's unpublished output, once every chunk from before the barrier is accepted.
    pub fn snapshot_sinks(&mut self, group: u32, epoch: u64) -> Bytes {
        self.sinks.snapshot(group, epoch).encode_to_vec().into()
    }

    /// Gives up a key group's sink shards.
    pub fn remove_sinks(&mut self, group: u32) {
        self.sinks.remove_group(group);
    }

    /// Releases the output up to this epoch. It is also due after a restore.
    pub fn checkpoint_completed(&mut self, epoch: u64) {
        self.sources.checkpoint_completed(epoch);
        self.sinks.checkpoint_completed(epoch);
    }

    /// Whether the sinks' schemas are registered.
    pub fn is_ready(&self) -> bool {
        !self.registry.is_registering()
    }

    /// Whether every shard has found that its output is not ahead. No checkpoint may complete
    /// before, or the other shards would publish.
    pub fn is_recovered(&self) -> bool {
        self.sinks.is_recovered()
    }

    /// Whether all at-least-once output is acknowledged. A move waits for that, because a write in
    /// flight could overwrite the next owner's value of a key.
    pub fn is_flushed(&self) -> bool {
        self.sinks.is_flushed()
    }

    /// Whether the outboxes are full, so that the sources of all workers must stop.
    pub fn is_full(&self) -> bool {
        self.sinks.is_full()
    }

    /// Whether enough output, or a source's first offsets, justify an early checkpoint.
    pub fn wants_checkpoint(&self) -> bool {
        self.sinks.wants_checkpoint() || self.sources.wants_checkpoint()
    }

    /// Whether all output is published.
    pub fn is_drained(&self) -> bool {
        self.sinks.is_drained()
    }

    /// Why the job cannot continue.
    pub fn halt(&self) -> Option<&Halt> {
        self.halt.as_ref()
    }

    /// Counters, lag and errors.
    pub fn status(&self) -> ConnectorStatus {
        let mut status = self.counters.clone();
        self.sources.report(&mut status, self.reactor.now());
        self.sinks.report(&mut status);
        status
            .errors
            .extend(self.registry.pending.values().flatten().cloned());
        status.errors.dedup();
        status
    }
}
