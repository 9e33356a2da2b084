//! Reads and writes the archive's keys. Reads see the writes that are not committed yet.
//!
//! A read that fails finds nothing, and leaves an error for [`ArchiveStore::take_error`].

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use quorate_multi_raft_core::undecodable;
use quorate_store::{Read, StateError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::proto::Write;
use crate::proto::write::Operation;
use crate::storage::{ReadError, Store, stored_key};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Ascending,
    Descending,
}

/// New values by key. `None` is a deletion.
type Writes = BTreeMap<String, Option<Bytes>>;

#[derive(Default)]
pub(in crate::state) struct ArchiveStore {
    store: Store,
    epoch: u64,
    /// Opened by the first read after each batch.
    view: OnceCell<Option<Box<dyn Read>>>,
    /// The writes of the latest batch, which the view may lack.
    proposed: Arc<Writes>,
    /// The writes for the next batch.
    pending: Arc<Writes>,
    error: RefCell<Option<ReadError>>,
}

impl fmt::Debug for ArchiveStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ArchiveStore")
    }
}

impl ArchiveStore {
    pub(super) fn new(store: Store, epoch: u64) -> Self {
        Self {
            store,
            epoch,
            ..Self::default()
        }
    }

    /// A copy that later writes do not change.
    pub(super) fn snapshot(&self) -> Self {
        let snapshot = Self {
            proposed: self.proposed.clone(),
            pending: self.pending.clone(),
            ..Self::new(self.store.clone(), self.epoch)
        };
        snapshot.view();
        snapshot
    }

    /// The writes since the last call. The batch of that call must be committed.
    pub(in crate::state) fn take_writes(&mut self) -> impl Iterator<Item = Write> {
        self.view.take();
        self.proposed = std::mem::take(&mut self.pending);
        self.proposed.iter().map(|(key, value)| Write {
            key: key.clone(),
            operation: value.clone().map(Operation::Put),
        })
    }

    pub(super) fn take_error(&mut self) -> Option<ReadError> {
        self.error.take()
    }

    fn fail(&self, error: impl Into<ReadError>) {
        self.error.borrow_mut().get_or_insert(error.into());
    }

    fn view(&self) -> Option<&dyn Read> {
        let open = || self.store.view(self.epoch).map_err(|it| self.fail(it)).ok();
        self.view.get_or_init(open).as_deref()
    }

    pub(super) fn write(&mut self, key: String, value: Option<Bytes>) {
        Arc::make_mut(&mut self.pending).insert(key, value);
    }

    pub(super) fn get(&self, key: &str) -> Option<Bytes> {
        if let Some(value) = self.pending.get(key).or_else(|| self.proposed.get(key)) {
            return value.clone();
        }
        let result = self.view()?.get(&stored_key(key.as_bytes()));
        result.map_err(|error| self.fail(error)).ok()?
    }

    pub(super) fn get_json<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        self.decode(key, &self.get(key)?)
    }

    /// Reads a record that an index names.
    pub(super) fn require_json<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        let record = self.get_json(key);
        if record.is_none() {
            self.report_damage(key);
        }
        record
    }

    pub(super) fn report_damage(&self, key: &str) {
        self.fail(StateError::Corrupt(format!(
            "{key} is missing or malformed"
        )));
    }

    pub(super) fn decode<T: DeserializeOwned>(&self, key: &str, json: &[u8]) -> Option<T> {
        let result = serde_json::from_slice(json);
        result.map_err(|it| self.fail(undecodable(key, it))).ok()
    }

    /// The number that ends a key.
    pub(super) fn last_number(&self, key: &str) -> Option<u64> {
        let digits = key.rsplit_once('/').map_or(key, |(_, digits)| digits);
        let result = u64::from_str_radix(digits, 16);
        result.map_err(|it| self.fail(undecodable(key, it))).ok()
    }

    pub(super) fn first_key(&self, keys: Range<String>) -> Option<String> {
        let mut first = None;
        self.scan(keys, Order::Ascending, |key, _| {
            first = Some(key.to_owned());
            false
        });
        first
    }

    /// Visits a range of keys until `visit` returns false.
    pub(super) fn scan(
        &self,
        keys: Range<String>,
        order: Order,
        mut visit: impl FnMut(&str, &[u8]) -> bool,
    ) {
        let Some(view) = self.view().filter(|_| !keys.is_empty()) else {
            return;
        };
        let mut overlay = Overlay {
            layers: [&self.pending, &self.proposed].map(|it| it.range(keys.clone())),
            order,
        };
        let [start, end] = [&keys.start, &keys.end].map(|key| stored_key(key.as_bytes()));
        let prefix_length = start.len() - keys.start.len();
        let mut goes_on = true;
        let mut merge = |key: &[u8], value: &[u8]| {
            let key = String::from_utf8_lossy(&key[prefix_length..]);
            while goes_on && let Some((written, new)) = overlay.next_up_to(Some(&key)) {
                goes_on = new.is_none_or(|new| visit(written, new));
                if written == key {
                    return goes_on;
                }
            }
            goes_on = goes_on && visit(&key, value);
            goes_on
        };
        let result = match order {
            Order::Ascending => view.scan(&start, &end, &mut merge),
            Order::Descending => view.scan_reverse(&start, &end, &mut merge),
        };
        if let Err(error) = result {
            return self.fail(error);
        }
        while goes_on && let Some((written, new)) = overlay.next_up_to(None) {
            goes_on = new.is_none_or(|new| visit(written, new));
        }
    }
}

/// The uncommitted writes within the range of a scan.
struct Overlay<'a> {
    /// Newest first.
    layers: [std::collections::btree_map::Range<'a, String, Option<Bytes>>; 2],
    order: Order,
}

impl<'a> Overlay<'a> {
    /// Takes the next write, unless the scan reaches `limit` before its key.
    fn next_up_to(&mut self, limit: Option<&str>) -> Option<(&'a str, Option<&'a [u8]>)> {
        let order = self.order;
        let advance = |layer: &mut std::collections::btree_map::Range<'a, _, _>| match order {
            Order::Ascending => layer.next(),
            Order::Descending => layer.next_back(),
        };
        let compare = |a: &str, b: &str| match order {
            Order::Ascending => a.cmp(b),
            Order::Descending => b.cmp(a),
        };
        let heads = self.layers.clone().map(|mut layer| advance(&mut layer));
        // Of equal keys, `min_by` returns the first, which is the newer write.
        let (key, value): (&'a String, &'a Option<Bytes>) = heads
            .into_iter()
            .flatten()
            .min_by(|a, b| compare(a.0, b.0))?;
        if limit.is_some_and(|limit| compare(key, limit).is_gt()) {
            return None;
        }
        for (layer, head) in self.layers.iter_mut().zip(heads) {
            if head.is_some_and(|(head, _)| head == key) {
                advance(layer);
            }
        }
        Some((key, value.as_deref()))
    }
}

pub(super) fn to_json(record: &impl Serialize) -> Bytes {
    let json = serde_json::to_vec(record).expect("records have only string keys");
    json.into()
}

#[cfg(test)]
mod tests {
    use quorate_store::{Batch, BatchWrite, MapStore, StateStore};

    use super::*;

    #[test]
    fn a_scan_merges_the_store_with_both_uncommitted_batches() {
        for seed in 0..200 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let map = MapStore::default();
            let mut store = ArchiveStore::new(Store::from(map.clone()), 0);
            let mut expected = BTreeMap::new();
            for layer in 0..3 {
                for _ in 0..rng.u8(..6) {
                    let key = rng.digit(8).to_string();
                    let value = (layer == 0 || rng.bool()).then(|| Bytes::from(vec![layer]));
                    expected.insert(key.clone(), value.clone());
                    match value {
                        Some(value) if layer == 0 => {
                            let key = stored_key(key.as_bytes()).into();
                            let writes = vec![BatchWrite::Put(key, value)];
                            map.write(Batch { writes }).unwrap();
                        }
                        value => store.write(key, value),
                    }
                }
                if layer == 1 {
                    store.take_writes().count();
                }
            }
            let keys = "1".to_owned().."7".to_owned();
            let present = expected.range(keys.clone());
            let mut present = Vec::from_iter(
                present.filter_map(|(key, it)| Some((key.clone(), it.as_ref()?[0]))),
            );
            for order in [Order::Ascending, Order::Descending] {
                let limit = rng.usize(1..8);
                let mut found = Vec::new();
                store.scan(keys.clone(), order, |key, value| {
                    found.push((key.to_owned(), value[0]));
                    found.len() < limit
                });
                assert_eq!(found, present[..limit.min(present.len())], "seed {seed}");
                present.reverse();
            }
        }
    }
}
