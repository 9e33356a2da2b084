//! The interface of a source's topics and generators.

use quorate_stream_sql::Source;

use super::batch::ReadBatch;
use super::read_ahead::{MergeBy, ReadAhead};
use crate::connectors::registry::Registry;
use crate::connectors::snapshot::TopicSnapshot;
use crate::connectors::status::{ConnectorStatus, Halt};

/// The event time of a partition that has not ended.
pub(super) struct PartitionTime {
    /// `None` stands for partitions that are not known yet.
    pub index: Option<i32>,
    pub watermark: i64,
    /// The offset of the record that set the watermark, if it is known.
    pub watermark_offset: Option<i64>,
    /// How long it has had nothing to read.
    pub quiet_ms: Option<i64>,
}

/// A topic whose records are merged with others by time, instead of taken by [`Reader::read`].
pub(super) trait MergedReader {
    /// Decodes about `max_bytes` ahead, and at least one record of each partition.
    fn read_ahead(
        &mut self,
        source: &Source,
        by: MergeBy,
        registry: &mut Registry,
        scratch: &mut ReadBatch,
        max_bytes: usize,
    );
    /// The time before which the whole backlog is decoded.
    fn decoded_until(&self, now: i64) -> i64;
    /// The partitions that have decoded records.
    fn decoded(&mut self) -> Vec<&mut ReadAhead>;
}

/// Reads the partitions of one topic or generator that lie in this worker's key groups.
pub(super) trait Reader: Send {
    /// The topic, or a generator's table.
    fn name(&self) -> &str;
    fn add_group(&mut self, group: u32, snapshot: Option<&TopicSnapshot>);
    /// The caller fills in the source's fingerprint and the name.
    fn snapshot(&mut self, group: u32, epoch: u64) -> Option<TopicSnapshot>;
    fn remove_group(&mut self, group: u32);
    fn visit_partitions(&self, visit: &mut dyn FnMut(PartitionTime));
    /// Forgets the watermarks that are later than `after`. The next records set new ones.
    fn lower_watermarks(&mut self, after: i64);
    /// Whether a failure could no longer make it start at later offsets.
    fn is_start_durable(&self) -> bool;
    /// Whether only a checkpoint is missing for that.
    fn wants_checkpoint(&self) -> bool;
    /// Reads from one partition. Returns false if none has anything.
    fn read(&mut self, source: &Source, registry: &mut Registry, batch: &mut ReadBatch) -> bool;
    /// `None` for a generator, which has no backlog to merge.
    fn as_topic(&mut self) -> Option<&mut dyn MergedReader> {
        None
    }
    fn poll(&mut self, _now: i64) -> Result<(), Halt> {
        Ok(())
    }
    /// When a row is due that no reply will announce.
    fn deadline(&self) -> Option<i64> {
        None
    }
    fn checkpoint_completed(&mut self, epoch: u64);
    fn report(&self, _status: &mut ConnectorStatus) {}
}
