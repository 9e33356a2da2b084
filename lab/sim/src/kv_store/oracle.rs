//! Checks each response against what had been acknowledged when its request was sent.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use quorate_kv_store_core::api::{
    Error, Item, Page, ReadLevel, Request, Response, Scan, Stamp, Version,
};
use quorate_kv_store_core::keys::display;
use quorate_kv_store_core::range::Entry;

use super::parameters::MAX_REPLICATION_FACTOR;
use super::timeline::span_of;
use crate::counters::Counters;

/// The lower bounds on a key's state that responses have established.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Floor {
    /// By `w`, the highest stamp that at least so many replicas have acknowledged.
    pub stamps: [Stamp; MAX_REPLICATION_FACTOR + 1],
}

pub(super) type Floors = BTreeMap<Bytes, Floor>;

#[derive(Default)]
struct KeyHistory {
    /// For each value, the number of writes that were not refused.
    attempts: BTreeMap<Bytes, usize>,
    /// What the key's range has committed, and the latest stamp of that.
    versions: BTreeMap<Version, Option<Bytes>>,
    stamp: Stamp,
    /// The earliest wall-clock time at which a delete or an expiry may remove the key.
    removable_at_ms: Option<u64>,
}

#[derive(Default)]
pub(super) struct Oracle {
    replication_factor: usize,
    /// The bounds of the ranges that have had a lost voter.
    pub undrained: BTreeSet<(Bytes, Bytes)>,
    /// The highest reading of any wall clock so far.
    pub wall_ms: u64,
    pub floors: Floors,
    /// The context of each key's latest read.
    pub contexts: BTreeMap<Bytes, Stamp>,
    keys: BTreeMap<Bytes, KeyHistory>,
}

/// The key, value and expiry of each write in a request.
fn writes(request: &Request) -> Vec<(&Bytes, &Option<Bytes>, Option<u64>)> {
    match request {
        Request::EventualWrite(it) => vec![(&it.key, &it.value, it.expires_at_ms)],
        Request::Batch(batch) => {
            let operations = batch.operations.iter();
            operations
                .filter_map(|op| {
                    op.mutation
                        .as_ref()
                        .map(|it| (&op.key, &it.value, it.expires_at_ms))
                })
                .collect()
        }
        _ => Vec::new(),
    }
}

impl Oracle {
    pub fn new(replication_factor: usize) -> Self {
        Self {
            replication_factor,
            ..Self::default()
        }
    }

    /// Records a request, and returns the floors that its response must respect.
    pub fn on_request(&mut self, request: &Request) -> Floors {
        for (key, value, expires_at_ms) in writes(request) {
            let history = self.keys.entry(key.clone()).or_default();
            history.removable_at_ms = expires_at_ms
                .into_iter()
                .chain(history.removable_at_ms)
                .min();
            match value {
                Some(value) => *history.attempts.entry(value.clone()).or_default() += 1,
                None => history.removable_at_ms = Some(0),
            }
        }
        let keys: Vec<&Bytes> = match request {
            Request::Get { key, .. } | Request::GetForUpdate { key, .. } => vec![key],
            Request::GetMany(keys) => keys.iter().collect(),
            Request::Scan(scan, _) => self
                .floors
                .range(scan.start.clone()..scan.end.clone())
                .map(|(key, _)| key)
                .collect(),
            _ => Vec::new(),
        };
        keys.into_iter()
            .map(|key| {
                (
                    key.clone(),
                    self.floors.get(key).copied().unwrap_or_default(),
                )
            })
            .collect()
    }

    pub fn on_result(
        &mut self,
        request: &Request,
        floors: &Floors,
        result: &Result<Response, Error>,
        counters: &mut Counters,
    ) {
        let level = match request {
            Request::Get { level, .. } | Request::Scan(_, level) => *level,
            _ => ReadLevel::Strong,
        };
        match (request, result) {
            (
                Request::Get { key, .. } | Request::GetForUpdate { key, .. },
                Ok(Response::Item { item, context, .. }),
            ) => {
                self.check_read(key, item.as_ref(), Some(*context), floors[key], level);
                self.contexts.insert(key.clone(), *context);
                let is_checked = self.min_stamp(key, floors[key], level) > Stamp::default();
                counters.add_if(
                    "quorum reads after a write",
                    is_checked && level != ReadLevel::Strong,
                );
            }
            (Request::GetMany(keys), Ok(Response::Items(items))) if keys.len() == items.len() => {
                for (key, item) in keys.iter().zip(items) {
                    self.check_read(key, item.as_ref(), None, floors[key], level);
                }
            }
            (Request::Scan(scan, _), Ok(Response::Page(page))) => {
                self.check_page(scan, page, floors, level);
                counters.add("pages of scans");
            }
            (Request::Batch(_), &Ok(Response::Committed(version))) => {
                for (key, value, _) in writes(request) {
                    self.check_is_committed(key, version, value.as_ref());
                }
                counters.add("strong writes acknowledged");
            }
            (Request::EventualWrite(write), &Ok(Response::Accepted(stamp))) => {
                assert!(
                    Some(stamp) > write.context,
                    "context: {write:?} gets the lower {stamp:?}"
                );
                for floor in &mut self.floors.entry(write.key.clone()).or_default().stamps
                    [..=write.w as usize]
                {
                    *floor = stamp.max(*floor);
                }
                counters.add("eventual writes acknowledged");
                counters.add_if("writes with a context", write.context.is_some());
            }
            (Request::Latch { .. } | Request::Unlatch { .. }, Ok(Response::Done)) => {}
            (_, Ok(_) | Err(Error::Invalid(_) | Error::TooLarge(_))) => {
                panic!("{result:?} is not a valid result of {request:?}")
            }
            (_, Err(Error::Unknown(_))) => counters.add("requests with an unknown outcome"),
            (_, Err(_)) => {
                for (key, value, _) in writes(request) {
                    let (Some(history), Some(refused)) = (self.keys.get_mut(key), value) else {
                        continue;
                    };
                    let attempts = history.attempts.get_mut(refused).expect("it was sent");
                    *attempts -= 1;
                    assert!(
                        *attempts > 0 || !history.versions.values().any(|it| it == value),
                        "refused write: {request:?} is committed, but gets {result:?}"
                    );
                }
                counters.add("requests refused");
            }
        }
    }

    /// Checks a page's order, its items, and the keys that it passes over.
    fn check_page(&self, scan: &Scan, page: &Page, floors: &Floors, level: ReadLevel) {
        let covered = span_of(scan, page);
        let is_valid = page.items.len() <= scan.max_items as usize
            && page.items.iter().all(|item| covered.contains(&&item.key))
            && page
                .items
                .is_sorted_by(|a, b| a.key != b.key && (a.key > b.key) == scan.reverse);
        assert!(is_valid, "scan: {scan:?} returns {page:?}");
        let mut missing = floors.clone();
        for item in &page.items {
            let floor = missing.remove(&item.key).unwrap_or_default();
            self.check_read(&item.key, Some(item), None, floor, level);
        }
        for (key, floor) in missing.iter().filter(|(key, _)| covered.contains(key)) {
            self.check_read(key, None, None, *floor, level);
        }
    }

    /// The values of `w` whose quorums are kept. After the loss of a voter, only majorities are.
    pub fn safe_quorums(&self, key: &Bytes) -> RangeInclusive<usize> {
        let n = self.replication_factor;
        if self
            .undrained
            .iter()
            .any(|(start, end)| start <= key && key < end)
        {
            n / 2 + 1..=n / 2 + 1
        } else {
            1..=n
        }
    }

    /// The highest stamp among the writes whose quorums intersect that of the read.
    fn min_stamp(&self, key: &Bytes, floor: Floor, level: ReadLevel) -> Stamp {
        let n = self.replication_factor;
        let r = match level {
            ReadLevel::Eventual { r } => r as usize,
            ReadLevel::Strong => n / 2 + 1,
            ReadLevel::Leader | ReadLevel::Local => 0,
        };
        let w = self.safe_quorums(key).find(|w| r + w > n);
        w.map_or(Stamp::default(), |w| floor.stamps[w])
    }

    /// `context` is the stamp of an absent key, if the response has one.
    fn check_read(
        &self,
        key: &Bytes,
        item: Option<&Item>,
        context: Option<Stamp>,
        floor: Floor,
        level: ReadLevel,
    ) {
        let min_stamp = self.min_stamp(key, floor, level);
        let stamp = item.map(|item| item.stamp).or(context);
        assert!(
            stamp.is_none_or(|stamp| stamp >= min_stamp)
                && (item.is_some() || min_stamp == Stamp::default() || self.may_be_absent(key)),
            "quorum: {level:?} read of {} finds {item:?} at {stamp:?} after {min_stamp:?} was acknowledged",
            display(key)
        );
        let Some(item) = item else { return };
        let attempts = self
            .keys
            .get(key)
            .and_then(|it| it.attempts.get(&item.value));
        assert!(
            item.key == *key && attempts > Some(&0),
            "aborted read: {item:?} was refused or never written"
        );
        if item.version > 0 {
            self.check_is_committed(key, item.version, Some(&item.value));
        }
    }

    fn may_be_absent(&self, key: &Bytes) -> bool {
        self.keys
            .get(key)
            .and_then(|it| it.removable_at_ms)
            .is_some_and(|at| at <= self.wall_ms)
    }

    pub fn committed_stamp(&self, key: &Bytes) -> Stamp {
        self.keys.get(key).map_or(Stamp::default(), |it| it.stamp)
    }

    pub fn on_commit(&mut self, Entry { key, record }: Entry) {
        let history = self.keys.get_mut(&key).expect("a client wrote the key");
        assert!(
            record
                .value
                .as_ref()
                .is_none_or(|it| history.attempts.get(it) > Some(&0)),
            "refused write: {key:?} is committed as {record:?}"
        );
        history.stamp = record.stamp;
        history.versions.insert(record.version, record.value);
    }

    fn check_is_committed(&self, key: &Bytes, version: Version, value: Option<&Bytes>) {
        let committed = self.keys[key].versions.get(&version);
        assert!(
            committed.map(Option::as_ref) == Some(value),
            "version: {version} of {key:?} is reported as {value:?}, but is {committed:?}"
        );
    }
}
