//! The model of a partition: every record that a high watermark has covered. It is never truncated
//! or compacted, so replicas, responses and backups can all be compared with it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use quorate_commit_log_core::log::Log;
use quorate_commit_log_core::{Millis, Offset, PartitionId};
use quorate_kafka::apis::AbortedTransaction;
use quorate_kafka::{AbortedFilter, Batch, BatchHeader, Marker, NO_PRODUCER};

use crate::queue::Time;

/// All partitions, except those that have had an unclean election.
pub type CommittedLogs = BTreeMap<PartitionId, CommittedLog>;

#[derive(Default)]
pub struct CommittedLog {
    pub topic: String,
    /// The records and markers, by offset.
    pub entries: Vec<Entry>,
    /// The batches of idempotent producers outside transactions.
    pub idempotent_batches: Vec<(BatchHeader, Bytes)>,
    /// The highest leader epoch in which records were committed.
    pub leader_epoch: i32,
    /// Retention or a DeleteRecords request allows the deletion of the records below this offset.
    pub deletable_below: Offset,
    /// The highest low watermark that DeleteRecords has acknowledged.
    pub deleted_below: Offset,
    /// A tombstone from before this time may have a delete horizon from another clock.
    pub clock_changed_at: Time,
    /// The offsets of each open transaction, by producer id.
    pub open: BTreeMap<i64, Vec<Offset>>,
    /// The epoch and the next sequence number of each producer.
    producers: BTreeMap<i64, (i16, i32)>,
}

#[derive(Debug)]
pub struct Entry {
    pub leader_epoch: i32,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub committed_at: Time,
    /// The highest timestamp of its batch.
    pub timestamp: Millis,
    /// Its own timestamp.
    pub created_at: Millis,
    /// Its own offset, or that of its transaction's commit marker.
    visible_from: Option<Offset>,
}

impl Entry {
    /// Whether an application sees it in a log that ends at this offset.
    pub fn is_visible(&self, end: Offset) -> bool {
        self.visible_from.is_some_and(|from| from < end)
    }
}

/// The batches that cover a range of offsets, and the aborted transactions among them.
pub struct LogSlice {
    pub offsets: Range<Offset>,
    pub batches: Bytes,
    pub aborted: Vec<AbortedTransaction>,
}

impl LogSlice {
    /// `None` if the log is damaged. The broker does not notice this read.
    pub fn read(log: &Log, offsets: Range<Offset>) -> Option<Self> {
        let mut batches = Vec::new();
        let mut next = offsets.start;
        while next < offsets.end {
            let read = log.reader().read(next, offsets.end, 1 << 20, true).ok()?;
            let Some(last) = Batch::all(&read).last() else {
                break;
            };
            next = last.header.last_offset() + 1;
            batches.extend_from_slice(&read);
        }
        Some(Self {
            aborted: log.aborted(offsets.start, offsets.end),
            batches: batches.into(),
            offsets,
        })
    }
}

impl CommittedLog {
    pub fn new(topic: &str) -> Self {
        Self {
            topic: topic.into(),
            ..Self::default()
        }
    }

    pub fn end(&self) -> Offset {
        self.entries.len() as Offset
    }

    /// The last stable offset (LSO).
    pub fn last_stable(&self) -> Offset {
        self.open
            .values()
            .map(|it| it[0])
            .min()
            .unwrap_or(self.end())
    }

    /// Whether a log has the committed records below `end`. An epoch has one leader, so the epoch
    /// of the last record identifies them all.
    pub fn is_in(&self, log: &Log, end: Offset) -> bool {
        end <= self.end()
            && (end <= log.start_offset()
                || log.epoch_at(end - 1) == Some(self.entries[end as usize - 1].leader_epoch))
    }

    /// Appends a batch that lies within `buffer`.
    pub fn append(&mut self, batch: &Batch<'_>, buffer: &Bytes, now: Time) {
        let header = &batch.header;
        assert_eq!(
            header.base_offset,
            self.end(),
            "{}: offsets are skipped",
            self.topic
        );
        if header.producer_id != NO_PRODUCER {
            self.check_sequence(header);
            if !header.is_transactional() {
                self.idempotent_batches
                    .push((*header, buffer.slice_ref(batch.bytes)));
            }
        }
        for record in batch.records().flatten() {
            self.entries.push(Entry {
                leader_epoch: header.leader_epoch,
                key: record.key.map(|it| buffer.slice_ref(it)),
                value: record.value.map(|it| buffer.slice_ref(it)),
                committed_at: now,
                timestamp: header.max_timestamp,
                created_at: record.timestamp,
                visible_from: (!header.is_transactional()).then_some(record.offset),
            });
        }
        if let Some(marker) = Marker::of(batch) {
            for offset in self.open.remove(&marker.producer).into_iter().flatten() {
                self.entries[offset as usize].visible_from =
                    marker.commits.then_some(header.base_offset);
            }
        } else if header.is_transactional() {
            let open = self.open.entry(header.producer_id).or_default();
            open.extend(header.base_offset..=header.last_offset());
        }
    }

    fn check_sequence(&mut self, header: &BatchHeader) {
        let next = self.producers.entry(header.producer_id).or_default();
        *next = (*next).max((header.producer_epoch, 0));
        // Markers and offset commits have no sequence.
        if header.base_sequence >= 0 {
            // A replica that is copied after a deletion cannot know the earlier batches.
            assert!(
                (header.producer_epoch, header.base_sequence) == *next || self.deletable_below > 0,
                "idempotence: {} expects epoch and sequence {next:?}, and commits {header:?}",
                self.topic
            );
            next.1 = header.base_sequence + header.count;
        }
    }

    /// Checks that a slice shows exactly the records that are visible in the log up to `end`. A
    /// compacted one may lack superseded records, and the tombstones from before the given time.
    pub fn compare(
        &self,
        slice: LogSlice,
        end: Offset,
        compacted: Option<Time>,
    ) -> Result<(), String> {
        let mut aborted = AbortedFilter::new(slice.aborted);
        let mut records = Batch::all(&slice.batches)
            .filter(|batch| aborted.is_visible(batch))
            .flat_map(|batch| batch.records().flatten())
            .filter(|record| slice.offsets.contains(&record.offset))
            .peekable();
        let mut kept_keys = BTreeSet::new();
        for offset in slice.offsets.clone() {
            let entry = &self.entries[offset as usize];
            let key = entry.key.as_deref();
            if let Some(record) = records.next_if(|it| it.offset == offset) {
                if !entry.is_visible(end)
                    || (record.key, record.value) != (key, entry.value.as_deref())
                {
                    return Err(format!(
                        "offset {offset} shows an aborted or foreign record: {entry:?}"
                    ));
                }
                kept_keys.extend(compacted.and(key));
            } else if entry.is_visible(end) {
                let mut later = self.entries[offset as usize + 1..].iter();
                let may_be_removed = compacted.is_some_and(|expired| {
                    let expired = expired.max(self.clock_changed_at);
                    let hides_value = key.is_some_and(|key| kept_keys.contains(key));
                    entry.value.is_none() && entry.committed_at <= expired && !hides_value
                        || later.any(|it| it.key == entry.key && it.is_visible(end))
                });
                if !may_be_removed {
                    return Err(format!("offset {offset} is missing: {entry:?}"));
                }
            }
        }
        let repeated = records.next();
        repeated.map_or(Ok(()), |it| {
            Err(format!("offset {} is out of order", it.offset))
        })
    }
}
