//! The true order of all commits. It decides exactly what a strong read or a backup may return.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use quorate_kv_store_core::api::{ABSENT, Item, Page, ReadLevel, Request, Response, Scan, Version};
use quorate_kv_store_core::keys::is_in_changelog;
use quorate_kv_store_core::range::Entry;

/// A number of commits.
pub(super) type Position = usize;

#[derive(Default)]
pub(super) struct Timeline {
    /// The keys of each commit.
    commits: Vec<Vec<Bytes>>,
    /// The versions of each key, and where each begins.
    versions: BTreeMap<Bytes, Vec<(Position, Version)>>,
}

/// The keys that a page has returned or passed over.
pub(super) fn span_of<'a>(scan: &'a Scan, page: &'a Page) -> Range<&'a Bytes> {
    match &page.resume {
        None => &scan.start..&scan.end,
        Some(resume) if scan.reverse => resume..&scan.end,
        Some(resume) => &scan.start..resume,
    }
}

fn find<'a>(page: &'a Page, key: &Bytes) -> Option<&'a Item> {
    page.items.iter().find(|item| item.key == *key)
}

impl Timeline {
    pub fn position(&self) -> Position {
        self.commits.len()
    }

    pub fn push(&mut self, writes: &[Entry]) {
        self.commits
            .push(writes.iter().map(|it| it.key.clone()).collect());
        for Entry { key, record } in writes {
            let version = record.value.as_ref().map_or(ABSENT, |_| record.version);
            self.versions
                .entry(key.clone())
                .or_default()
                .push((self.commits.len(), version));
        }
    }

    /// A strong read returns what was current at one position since its request was sent.
    pub fn check_response(&self, since: Position, request: &Request, response: &Response) {
        match (request, response) {
            (
                Request::Get {
                    key,
                    level: ReadLevel::Strong,
                }
                | Request::GetForUpdate { key, .. },
                Response::Item { item, .. },
            ) if !is_in_changelog(key) => {
                self.check_read(since, key, item.as_ref());
            }
            (Request::GetMany(keys), Response::Items(items)) => {
                let is_atomic = (since..=self.position()).any(|at| {
                    keys.iter()
                        .zip(items)
                        .all(|(key, item)| self.was_current(at, key, item.as_ref()))
                });
                assert!(
                    is_atomic,
                    "atomic read: {keys:?} were never {items:?} during the request"
                );
            }
            (Request::Scan(scan, ReadLevel::Strong), Response::Page(page)) => {
                for (key, _) in self.versions.range::<Bytes, _>(span_of(scan, page)) {
                    self.check_read(since, key, find(page, key));
                }
            }
            _ => {}
        }
    }

    /// A backup has all commits before its start, and each later one entirely or not at all.
    pub fn check_backup(&self, since: Position, backup: &Page) {
        let read_at = |key: &Bytes| self.check_read(since, key, find(backup, key));
        let bounds: BTreeMap<_, _> = self
            .versions
            .keys()
            .map(|key| (key, read_at(key)))
            .collect();
        for (before, keys) in self.commits.iter().enumerate().skip(since) {
            let included = keys.iter().find(|key| bounds[key].0 > before);
            let excluded = keys.iter().find(|key| bounds[key].1 <= before);
            if let (Some(included), Some(excluded)) = (included, excluded) {
                panic!("backup: it has a batch's write of {included:?} but not of {excluded:?}");
            }
        }
    }

    /// Returns the first and the last position at which the key can have been read.
    fn check_read(
        &self,
        since: Position,
        key: &Bytes,
        item: Option<&Item>,
    ) -> (Position, Position) {
        let mut positions = (since..=self.position()).filter(|at| self.was_current(*at, key, item));
        let Some(first) = positions.next() else {
            let versions = self.versions.get(key);
            panic!("stale read: {key:?} is {item:?} after position {since} of {versions:?}");
        };
        (first, positions.next_back().unwrap_or(first))
    }

    fn was_current(&self, at: Position, key: &Bytes, item: Option<&Item>) -> bool {
        let versions = self.versions.get(key);
        let current = versions.and_then(|all| all.iter().rfind(|(from, _)| *from <= at));
        current.map_or(ABSENT, |it| it.1) == item.map_or(ABSENT, |it| it.version)
    }
}
