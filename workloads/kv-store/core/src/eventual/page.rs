//! Bounded pages of entries, and their last-writer-wins merge.

use bytes::Bytes;

use super::message::EntryPage;
use crate::api::{Scan, Stamp, Version};
use crate::keys;
use crate::range::{Entry, Record};

/// The order of one key's records. At equal stamps a committed record is above the pending write,
/// and the tombstone that an expiry leaves is above the value.
fn precedence(record: &Record) -> (Stamp, bool, Version) {
    (record.stamp, record.value.is_none(), record.version)
}

/// Fills a page up to the limits of a scan.
pub(super) struct PageBuilder<'a> {
    scan: &'a Scan,
    bytes: usize,
    page: EntryPage,
}

impl<'a> PageBuilder<'a> {
    /// `resume` is the page's bound if all entries fit.
    pub fn new(scan: &'a Scan, resume: Option<Bytes>) -> Self {
        Self {
            scan,
            bytes: 0,
            page: EntryPage {
                entries: Vec::new(),
                resume,
            },
        }
    }

    /// Appends the next entry. If the page is full, ends it instead and returns false.
    pub fn push(&mut self, entry: Entry) -> bool {
        let is_full = self.page.entries.len() >= self.scan.max_items as usize
            || self.bytes >= self.scan.max_bytes as usize;
        if is_full && let Some(last) = self.page.entries.last() {
            self.page.resume = Some(if self.scan.reverse {
                last.key.clone()
            } else {
                keys::successor(&last.key)
            });
            return false;
        }
        self.bytes += entry.key.len() + entry.record.value.as_ref().map_or(0, Bytes::len);
        self.page.entries.push(entry);
        true
    }

    pub fn finish(self) -> EntryPage {
        self.page
    }
}

/// Merges pages of one scan. The result ends where the shortest page does, because that page's
/// source may have later writes of the keys beyond it.
pub(super) fn merge(scan: &Scan, pages: &[&EntryPage]) -> EntryPage {
    let bounds = pages.iter().filter_map(|page| page.resume.as_ref());
    let bound = if scan.reverse {
        bounds.max()
    } else {
        bounds.min()
    };
    let is_covered = |entry: &&Entry| {
        bound.is_none_or(|bound| {
            if scan.reverse {
                entry.key >= *bound
            } else {
                entry.key < *bound
            }
        })
    };
    let mut entries: Vec<_> = pages
        .iter()
        .flat_map(|page| &page.entries)
        .filter(is_covered)
        .collect();
    entries.sort_by(|a, b| {
        a.key
            .cmp(&b.key)
            .then_with(|| precedence(&b.record).cmp(&precedence(&a.record)))
    });
    entries.dedup_by(|a, b| a.key == b.key);
    if scan.reverse {
        entries.reverse();
    }
    let mut merged = PageBuilder::new(scan, bound.cloned());
    for entry in entries {
        if !merged.push(entry.clone()) {
            break;
        }
    }
    merged.finish()
}
