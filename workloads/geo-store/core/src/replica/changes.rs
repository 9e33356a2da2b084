//! Pages of changes: the rows of some key ranges that have an update beyond a peer's version vector.
//!
//! Such a page merges like a delta. It shows no delete whose tombstone was pruned, so it brings the
//! peer up to date only if the peer has all updates of [`Replica::pruned`].

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::encoding::{VERSION, put_row, versioned};
use super::table::{Record, malformed};
use super::{KeyRange, Page, Replica, ReplicaError, keys};
use crate::causal::{Partition, VersionVector};

/// A page ends once this many times its size has been read, so that skipping old rows does not hold
/// up other work.
const READ_FACTOR: usize = 4;

/// The result of [`Replica::read_changes`].
pub struct Changes {
    /// It has no ranges, because it is complete for none.
    pub page: Page,
    /// The requested ranges that were not searched.
    pub remaining: Vec<KeyRange>,
    /// The size of the rows that were read, whether or not they are in the page.
    pub read_bytes: usize,
}

/// The search for the rows of one page.
struct Search<'a> {
    since: &'a VersionVector,
    max_bytes: usize,
    found: Vec<Record>,
    found_bytes: usize,
    read_bytes: usize,
    /// The storage key at which the next page begins, once this one is full.
    next: Option<Bytes>,
}

impl Search<'_> {
    /// Takes the next row in key order. Returns whether to go on.
    fn visit(&mut self, key: &[u8], value: &[u8]) -> Result<bool, StateError> {
        let bytes = key.len() + value.len();
        if self.read_bytes > self.max_bytes * READ_FACTOR
            || !self.found.is_empty() && self.found_bytes + bytes > self.max_bytes
        {
            self.next = Some(Bytes::copy_from_slice(key));
            return Ok(false);
        }
        self.read_bytes += bytes;
        let record = Record::decode(key, value)?;
        if record.row.has_update_beyond(self.since) {
            self.found_bytes += bytes;
            self.found.push(record);
        }
        Ok(true)
    }
}

impl<S: Read> Replica<S> {
    /// Like [`Replica::read_page`], for the rows with an update that `since` does not cover. The
    /// page may be empty although ranges remain.
    pub fn read_changes(
        &self,
        partition: Partition,
        ranges: &[KeyRange],
        since: &VersionVector,
        max_bytes: usize,
    ) -> Result<Changes, ReplicaError> {
        let mut remaining = self.checked_ranges(partition, ranges)?;
        let mut search = Search {
            since,
            max_bytes,
            found: Vec::new(),
            found_bytes: 0,
            read_bytes: 0,
            next: None,
        };
        let log = &self.table.indexes[usize::from(partition)].change_log;
        match log.keys_since(since) {
            Some(listed) => self.search_listed(&mut search, &remaining, listed)?,
            None => self.search_all(&mut search, &remaining)?,
        }
        remaining.retain(|range| search.next.as_ref().is_some_and(|next| *next < range.end));
        if let Some(next) = search.next {
            remaining[0].start = next;
        }
        Ok(Changes {
            page: Page {
                ranges: Vec::new(),
                rows: self.encode_changes(&search.found)?,
            },
            remaining,
            read_bytes: search.read_bytes,
        })
    }

    /// Merges a page of changes that a peer read when its version vector was `theirs`.
    pub fn merge_changes(
        &mut self,
        partition: Partition,
        page: &Page,
        theirs: &VersionVector,
        now_ms: u64,
    ) -> Result<(), ReplicaError> {
        let input = versioned(&page.rows).ok_or(ReplicaError::Malformed)?;
        let rows = self.checked_rows(partition, input, &page.rows)?;
        self.join_rows(partition, rows, Some(theirs), now_ms)
    }

    fn search_listed(
        &self,
        search: &mut Search<'_>,
        ranges: &[KeyRange],
        mut listed: Vec<&[u8]>,
    ) -> Result<(), StateError> {
        listed.retain(|key| {
            let at = ranges.partition_point(|range| range.end[..] <= **key);
            ranges.get(at).is_some_and(|range| range.start[..] <= **key)
        });
        listed.sort_unstable();
        listed.dedup();
        for key in listed {
            if let Some(value) = self.table.buffer.get(key)?
                && !search.visit(key, &value)?
            {
                break;
            }
        }
        Ok(())
    }

    fn search_all(&self, search: &mut Search<'_>, ranges: &[KeyRange]) -> Result<(), StateError> {
        for range in ranges {
            let visit = &mut |key: &[u8], value: &[u8]| search.visit(key, value);
            self.table.buffer.scan(&range.start, &range.end, visit)?;
            if search.next.is_some() {
                break;
            }
        }
        Ok(())
    }

    fn encode_changes(&self, records: &[Record]) -> Result<Bytes, StateError> {
        let mut rows = vec![VERSION];
        let mut last_head: &[u8] = &[];
        for record in records {
            let length = keys::head_length(&record.key).ok_or_else(|| malformed(&record.key))?;
            let head = &record.key[..length];
            // The write of a child row can add dependencies to its head row, and no dot.
            if std::mem::replace(&mut last_head, head) != head {
                self.put_dependencies(&mut rows, &record.key)?;
            }
            let stored = record.stored().expect("the row was read from the store");
            put_row(&mut rows, &record.key, stored);
        }
        Ok(rows.into())
    }
}
