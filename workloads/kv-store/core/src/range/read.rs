//! Serves the requests that do not go through the log.
//!
//! These reads use no clock. A value is visible until the log deletes it, so an expired value
//! cannot reappear under a leader with a slower clock.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_multi_raft_core::GroupId;
use quorate_store::Read;

use super::layout::{Result, Space, transaction_key};
use super::request::{Op, Request, Span};
use super::response::{Decided, Entries, Outcome, Response, SpanSize};
use super::state::{BackupPosition, Entry, Intent, Record, TransactionRecord};
use super::view::RangeView;
use crate::api::{MAX_BATCH_BYTES, MAX_SCAN_ITEMS, Scan};
use crate::changelog::{self, Changelog};
use crate::keys;
use crate::planted::planted;

/// The default number of values in a page of a backup.
pub(crate) const EXPORT_PAGE_ITEMS: u32 = 2_000;
const EXPORT_PAGE_BYTES: u32 = 512 << 10;

/// Serves a read from a view of the state store. `None` if it has no state of this range.
pub fn read(view: &dyn Read, group: GroupId, request: &Request) -> Result<Option<Response>> {
    RangeView::open(view, group)?
        .map(|range| range.read(request, EXPORT_PAGE_ITEMS))
        .transpose()
}

/// Replaces entries for which the reader has no memory with their size.
fn within(bound: Option<u64>, outcome: Outcome) -> Outcome {
    if let (Some(bound), Outcome::Entries(found)) = (bound, &outcome) {
        let bytes = found.entries.iter().map(Entry::bytes).sum::<usize>() as u64;
        if bytes > bound {
            return Outcome::TooLarge(bytes);
        }
    }
    outcome
}

fn blocks_reads(intent: &Intent) -> bool {
    if planted!(ReadIgnoresIntent) {
        return false;
    }
    intent.write.is_some()
}

impl RangeView<'_> {
    /// Serves a read. It is linearizable if the view was taken after a ReadIndex round.
    pub fn read(&self, request: &Request, export_page_items: u32) -> Result<Response> {
        if let Some(outcome) = self.state.redirect(request) {
            return Ok(outcome.into());
        }
        let outcome = match &request.op {
            Some(Op::Get(get)) => within(get.max_response_bytes, self.read_keys(&get.keys)?),
            Some(Op::Scan(read)) => within(read.max_response_bytes, self.read_span(&read.scan)?),
            Some(Op::Export(at)) => self.export(at, export_page_items)?,
            Some(Op::Measure(span)) => Outcome::Size(self.measure(span)?),
            Some(Op::Unlatch(_)) => Outcome::Done(()),
            Some(Op::Status(id)) => match self.get(&transaction_key(id))? {
                Some(TransactionRecord { commit: None, .. }) => Outcome::Undecided(()),
                record => Outcome::Decided(Decided {
                    commit: record.and_then(|record| record.commit),
                    resolved: 0,
                }),
            },
            _ => Outcome::Rejected(()),
        };
        Ok(outcome.into())
    }

    fn read_keys(&self, keys: &[Bytes]) -> Result<Outcome> {
        let (mut entries, mut bytes) = (Vec::with_capacity(keys.len()), 0);
        for key in keys
            .iter()
            .take_while(|key| self.state.descriptor.contains(key))
        {
            if self.intent(key)?.as_ref().is_some_and(blocks_reads) {
                return Ok(Outcome::Locked(key.clone()));
            }
            // The range's version shows an atomic read that the key may have existed meanwhile.
            let absent = || Record {
                version: self.state.version,
                stamp: self.state.stamp_floor,
                ..Record::default()
            };
            let entry = Entry {
                key: key.clone(),
                record: self.record(key)?.unwrap_or_else(absent),
            };
            bytes += entry.bytes();
            if bytes > MAX_BATCH_BYTES {
                return Ok(Outcome::TooLarge(bytes as u64));
            }
            entries.push(entry);
        }
        Ok(Outcome::Entries(Entries {
            entries,
            resume: None,
            fence: self.state.fence,
        }))
    }

    fn read_span(&self, scan: &Scan) -> Result<Outcome> {
        let range = &self.state.descriptor;
        let mut span = Scan {
            start: (&scan.start).max(&range.start).clone(),
            end: (&scan.end).min(&range.end).clone(),
            ..*scan
        };
        let mut entries = self.page(Space::Data, &mut span)?;
        // Waiting until the whole span is unlocked could starve the scan, so it stops at an intent.
        if let Some(locked) = self.first_intent(&span, blocks_reads)? {
            if span.reverse {
                span.start = keys::successor(&locked);
            } else {
                span.end = locked.clone();
            }
            if span.start >= span.end {
                return Ok(Outcome::Locked(locked));
            }
        }
        entries.retain(|it| it.record.value.is_some() && span.start <= it.key && it.key < span.end);
        let resume = if scan.reverse {
            (span.start > scan.start).then_some(span.start)
        } else {
            (span.end < scan.end).then_some(span.end)
        };
        Ok(Outcome::Entries(Entries {
            entries,
            resume,
            fence: self.state.fence,
        }))
    }

    /// Reads rows only if the span covers a part of the range.
    fn measure(&self, span: &Span) -> Result<SpanSize> {
        let range = &self.state.descriptor;
        let resume = (range.end < span.end).then(|| range.end.clone());
        let mut bytes = 0;
        if span.start == range.start && span.end >= range.end {
            bytes = self.state.bytes;
        } else {
            let [start, end] = [&span.start, &span.end].map(|key| Space::Data.key(key));
            self.rows(&start, &end, false, &mut |row, value| {
                bytes += (row.len() - 1 + value.len()) as u64;
                true
            })?;
        }
        Ok(SpanSize { bytes, resume })
    }

    fn export(&self, at: &BackupPosition, max_items: u32) -> Result<Outcome> {
        if self.state.backup_epoch != at.epoch || self.state.backup_started_ms.is_none() {
            return Ok(Outcome::Rejected(()));
        }
        let mut span = Scan {
            start: at.key.clone(),
            end: self.state.descriptor.end.clone(),
            reverse: false,
            max_items,
            max_bytes: EXPORT_PAGE_BYTES,
        };
        let current = self.page(Space::Data, &mut span)?;
        let replaced = self.page(Space::Backup, &mut span)?;
        // An append locks a slot at the end of its log, but writes an entry and the head before it.
        let mut locks = span.clone();
        if let Some(log) = Changelog::of(&span.end).filter(|_| changelog::is_in_tail(&span.end)) {
            locks.end = log.barrier().end;
        }
        // A transaction that prepared before the backup may still commit as a part of it.
        if let Some(key) = self.first_intent(&locks, |it| {
            it.write.is_some() && it.backup_epoch < at.epoch
        })? {
            return Ok(Outcome::Locked(key));
        }
        let mut merged = BTreeMap::new();
        for entry in current.into_iter().chain(replaced) {
            merged.insert(entry.key.clone(), entry);
        }
        let entries = merged
            .into_values()
            .filter(|it| it.record.value.is_some() && it.key < span.end)
            .collect();
        Ok(Outcome::Entries(Entries {
            entries,
            resume: (span.end < keys::MAX).then_some(span.end),
            fence: self.state.fence,
        }))
    }

    /// Reads records and tombstones up to the limits, and narrows `span` to what was read.
    fn page(&self, space: Space, span: &mut Scan) -> Result<Vec<Entry>> {
        let (mut entries, mut items, mut bytes) = (Vec::new(), 0, 0);
        self.scan(
            &space.key(&span.start),
            &space.key(&span.end),
            span.reverse,
            &mut |key, record| {
                if items >= span.max_items
                    || bytes >= span.max_bytes as usize
                    || entries.len() >= MAX_SCAN_ITEMS as usize
                {
                    let last: Option<&Entry> = entries.last();
                    match last {
                        Some(last) if span.reverse => span.start = last.key.clone(),
                        Some(last) => span.end = keys::successor(&last.key),
                        None => {}
                    }
                    return false;
                }
                let entry = Entry {
                    key: Bytes::copy_from_slice(key),
                    record,
                };
                items += u32::from(entry.record.value.is_some());
                bytes += entry.bytes();
                entries.push(entry);
                true
            },
        )?;
        Ok(entries)
    }

    fn first_intent(
        &self,
        span: &Scan,
        matches: impl Fn(&Intent) -> bool,
    ) -> Result<Option<Bytes>> {
        let mut found = None;
        if self.state.intents > 0 {
            self.scan(
                &Space::Intent.key(&span.start),
                &Space::Intent.key(&span.end),
                span.reverse,
                &mut |key, intent| {
                    found = matches(&intent).then(|| Bytes::copy_from_slice(key));
                    found.is_none()
                },
            )?;
        }
        Ok(found)
    }
}
