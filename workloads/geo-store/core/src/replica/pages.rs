//! Anti-entropy pages: all rows of some key ranges, read on one replica and merged into another.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::encoding::{VERSION, encode_row, put_row, versioned};
use super::{KeyRange, Page, Replica, ReplicaError, keys};
use crate::causal::{Partition, VersionVector};

/// The most ranges in a request or page: one for each leaf of the largest layout.
const MAX_RANGES: usize = 1 << 16;

impl<S: Read> Replica<S> {
    pub(super) fn build_page(
        &self,
        partition: Partition,
        ranges: &[KeyRange],
        max_bytes: usize,
    ) -> Result<(Page, Vec<KeyRange>), ReplicaError> {
        let mut ranges = self.checked_ranges(partition, ranges)?;
        let mut rows = vec![VERSION];
        if let Some(first) = ranges.first() {
            self.put_dependencies(&mut rows, &first.start)?;
        }
        let (mut remaining, mut has_rows) = (Vec::new(), false);
        for at in 0..ranges.len() {
            let mut next = None;
            self.table
                .buffer
                .scan(&ranges[at].start, &ranges[at].end, &mut |key, value| {
                    if has_rows && rows.len() + key.len() + value.len() > max_bytes {
                        next = Some(Bytes::copy_from_slice(key));
                        return Ok(false);
                    }
                    put_row(&mut rows, key, value);
                    has_rows = true;
                    Ok(true)
                })?;
            if let Some(next) = next {
                remaining = ranges.split_off(at);
                let start = std::mem::replace(&mut remaining[0].start, next.clone());
                ranges.extend((start < next).then_some(KeyRange { start, end: next }));
                break;
            }
        }
        Ok((
            Page {
                ranges,
                rows: rows.into(),
            },
            remaining,
        ))
    }

    /// If a page starts below a head row, adds that row's dependencies. They may have grown since the previous page.
    pub(super) fn put_dependencies(
        &self,
        rows: &mut Vec<u8>,
        start: &Bytes,
    ) -> Result<(), StateError> {
        if let Some(length) = keys::head_length(start).filter(|length| *length < start.len()) {
            let head = self.table.get(start.slice(..length))?;
            if !head.row.dependencies.is_empty() {
                put_row(rows, &head.key, &encode_row(&[], &head.row.dependencies).0);
            }
        }
        Ok(())
    }

    pub(super) fn apply_page(
        &mut self,
        partition: Partition,
        page: &Page,
        theirs: &VersionVector,
        now_ms: u64,
    ) -> Result<(), ReplicaError> {
        let ranges = self.checked_ranges(partition, &page.ranges)?;
        let input = versioned(&page.rows).ok_or(ReplicaError::Malformed)?;
        let rows = self.checked_rows(partition, input, &page.rows)?;
        let position = |bound: &Bytes| rows.partition_point(|(key, _)| key < bound);
        let rows_in = |range: &KeyRange| &rows[position(&range.start)..position(&range.end)];
        let dependencies = rows.first().filter(|(key, row)| {
            row.entries.is_empty() && ranges.first().is_some_and(|first| *key < first.start)
        });
        let inside: usize = ranges.iter().map(|range| rows_in(range).len()).sum();
        if inside + usize::from(dependencies.is_some()) != rows.len() {
            return Err(ReplicaError::Malformed);
        }
        if let Some((key, row)) = dependencies
            && let Some(merged) =
                self.merge_row(partition, self.table.get(key.clone())?, row, None, now_ms)
        {
            self.store_merged(merged, now_ms)?;
        }
        for range in &ranges {
            self.merge_range(
                partition,
                (&range.start, &range.end),
                rows_in(range),
                theirs,
                now_ms,
            )?;
        }
        Ok(())
    }

    /// Like [`Self::merge_page`], but only for the local rows that the peer has deleted.
    pub fn merge_removals(
        &mut self,
        partition: Partition,
        page: &Page,
        theirs: &VersionVector,
        now_ms: u64,
    ) -> Result<(), ReplicaError> {
        let input = versioned(&page.rows).ok_or(ReplicaError::Malformed)?;
        for (key, row) in self.checked_rows(partition, input, &page.rows)? {
            if row.entries.is_empty() || row.all_live().next().is_some() {
                continue;
            }
            let record = self.table.get(key)?;
            if !record.row.is_empty()
                && let Some(merged) = self.merge_row(partition, record, &row, Some(theirs), now_ms)
            {
                self.store_merged(merged, now_ms)?;
            }
        }
        Ok(())
    }

    /// Checks that a peer's ranges lie in the partition, sorts them, and joins those that touch.
    pub(super) fn checked_ranges(
        &self,
        partition: Partition,
        ranges: &[KeyRange],
    ) -> Result<Vec<KeyRange>, ReplicaError> {
        let layout = self.config.layout;
        let all = layout.partition_range(partition);
        let is_inside = |range: &KeyRange| {
            all.start <= range.start && range.start <= range.end && range.end <= all.end
        };
        if partition >= layout.partitions()
            || ranges.len() > MAX_RANGES
            || !ranges.iter().all(is_inside)
        {
            return Err(ReplicaError::Malformed);
        }
        let mut ranges = ranges.to_vec();
        keys::coalesce(&mut ranges);
        Ok(ranges)
    }
}
