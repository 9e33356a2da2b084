//! Reads a worker's partitions in the order of their records' times.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::vec_deque::Drain;

use quorate_stream_processor_operators::Change;

use super::read_ahead::{Decoded, MergeBy};
use super::{ReadBatch, Sources};
use crate::connectors::registry::Registry;

/// How far the merged partitions of a worker have come. A partition that has been read to its end
/// holds nothing back, so both times are `i64::MAX` without a backlog.
#[derive(Clone, Copy)]
pub struct MergeProgress {
    /// No record of the backlog is earlier.
    pub next: i64,
    /// Every earlier record of the backlog is decoded.
    pub decoded: i64,
}

impl Sources {
    /// Merges the partitions of these source nodes.
    pub fn enable_merge(&mut self, is_merged: impl Fn(usize) -> bool) {
        for entry in &mut self.entries {
            entry.is_merged = is_merged(entry.node) && entry.reader.as_topic().is_some();
        }
    }

    pub fn is_merging(&self) -> bool {
        self.entries.iter().any(|entry| entry.is_merged)
    }

    /// Decodes up to `max_bytes` of each merged topic ahead.
    pub fn read_ahead(&mut self, registry: &mut Registry, batch: &mut ReadBatch, max_bytes: usize) {
        let mut merged = self.entries.iter().filter(|entry| entry.is_merged);
        // One table's event time cannot be compared with another's record timestamps.
        let by = if merged.all(|entry| entry.source.event_time.is_some()) {
            MergeBy::EventTime
        } else {
            MergeBy::RecordTimestamp
        };
        for entry in self.entries.iter_mut().filter(|entry| entry.is_merged) {
            let topic = entry.reader.as_topic().expect("only topics are merged");
            self.active_node.set(entry.node);
            topic.read_ahead(&entry.source, by, registry, batch, max_bytes);
        }
    }

    pub fn merge_progress(&mut self, now: i64) -> MergeProgress {
        let mut progress = MergeProgress {
            next: i64::MAX,
            decoded: i64::MAX,
        };
        for entry in self.entries.iter_mut().filter(|entry| entry.is_merged) {
            let topic = entry.reader.as_topic().expect("only topics are merged");
            progress.decoded = progress.decoded.min(topic.decoded_until(now));
            for ahead in topic.decoded() {
                if let Some(first) = ahead.records.front() {
                    progress.next = progress.next.min(first.time);
                }
            }
        }
        progress.next = progress.next.min(progress.decoded);
        progress
    }

    /// Takes up to `max_rows` decoded records up to the time `until`, each with its source node.
    pub fn read_merged(
        &mut self,
        until: i64,
        max_rows: usize,
        mut visit: impl FnMut(usize, Decoded, Drain<'_, Change>),
    ) {
        let mut partitions = Vec::new();
        for entry in self.entries.iter_mut().filter(|entry| entry.is_merged) {
            let topic = entry.reader.as_topic().expect("only topics are merged");
            for ahead in topic.decoded() {
                partitions.push((entry.node, &entry.source, ahead));
            }
        }
        // The offset breaks ties, so that partitions with equal times advance together.
        let key = |first: &Decoded, index| Reverse((first.time, first.before.next, index));
        let mut heads = BinaryHeap::new();
        for (index, (.., ahead)) in partitions.iter().enumerate() {
            heads.extend(ahead.records.front().map(|first| key(first, index)));
        }
        let mut records = 0;
        while records < max_rows
            && let Some(Reverse((time, _, index))) = heads.pop()
            && time <= until
        {
            let (node, source, ahead) = &mut partitions[index];
            let (record, changes) = ahead.pop().expect("it has a head");
            let blocks = record.bad_record.as_ref().is_some_and(|it| it.blocks);
            visit(*node, record, changes);
            records += 1;
            heads.extend(ahead.records.front().map(|first| key(first, index)));
            if blocks || source.watermark_on_event {
                break;
            }
        }
    }
}
