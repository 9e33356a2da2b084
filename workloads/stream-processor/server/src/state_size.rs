//! The size of each node's state in the local store, which is that of the last checkpoint.
//!
//! Operators overwrite and delete keys without reading them, so there is no running total. The
//! store is scanned instead, in the background and only while a client asks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_store::{Read, StateError, StateStore};
use quorate_stream_processor_core::{GroupSet, WorkerStatus, state_keys};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

/// Beyond this size, a node's state is extrapolated from the key groups that were scanned.
const MAX_EXACT_BYTES: u64 = 16 << 20;
/// An estimate from fewer key groups would multiply one large key too often.
const MIN_SAMPLED_GROUPS: u64 = 8;
/// The pause after a scan, as a multiple of its duration.
const PAUSE_FACTOR: u32 = 20;
/// How long a request waits for a scan before it takes the previous result.
const MAX_WAIT: Duration = Duration::from_millis(200);

/// The keys and values of one node, without compression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateSize {
    pub bytes: u64,
    pub is_estimate: bool,
}

type BySlot = BTreeMap<u32, StateSize>;

pub struct StateSizes {
    store: Arc<dyn StateStore>,
    /// Held during a scan and the pause after it.
    scanning: Arc<Semaphore>,
    latest: Mutex<(GroupSet, BySlot)>,
}

impl StateSizes {
    pub fn new(store: Arc<dyn StateStore>) -> Arc<Self> {
        Arc::new(Self {
            store,
            scanning: Arc::new(Semaphore::new(1)),
            latest: Mutex::default(),
        })
    }

    /// The latest sizes by slot. Standby key groups are left out, so that members' sizes add up.
    pub async fn get(self: &Arc<Self>, status: &WorkerStatus) -> BySlot {
        let owned = status.owned;
        if let Ok(permit) = Arc::clone(&self.scanning).try_acquire_owned() {
            let slots = Vec::from_iter(status.nodes.iter().filter_map(|node| node.slot));
            let sizes = Arc::clone(self);
            let scan = spawn_blocking(move || {
                let started = Instant::now();
                sizes.scan(owned, &slots);
                tokio::spawn(async move {
                    sleep(started.elapsed() * PAUSE_FACTOR).await;
                    drop(permit);
                });
            });
            let _ = timeout(MAX_WAIT, scan).await;
        }
        let (groups, sizes) = self.latest.lock().expect("not poisoned").clone();
        if groups == owned {
            sizes
        } else {
            BySlot::new()
        }
    }

    fn scan(self: &Arc<Self>, groups: GroupSet, slots: &[u32]) {
        // The runtime drops the API at shutdown, and then waits for this scan.
        let is_wanted = || Arc::strong_count(self) > 1;
        let mut sizes = BySlot::new();
        for &slot in slots {
            match measure(&*self.store, groups, slot, MAX_EXACT_BYTES, is_wanted) {
                Ok(size) => {
                    sizes.insert(slot, size);
                }
                Err(error) => tracing::warn!(%error, slot, "cannot measure a node's state"),
            }
        }
        *self.latest.lock().expect("not poisoned") = (groups, sizes);
    }
}

fn measure(
    store: &dyn Read,
    groups: GroupSet,
    slot: u32,
    max_exact_bytes: u64,
    is_wanted: impl Fn() -> bool,
) -> Result<StateSize, StateError> {
    let mut bytes = 0_u64;
    for (scanned, group) in (0_u64..).zip(groups.iter()) {
        if bytes > max_exact_bytes && scanned >= MIN_SAMPLED_GROUPS {
            return Ok(StateSize {
                bytes: bytes * u64::from(groups.len()) / scanned,
                is_estimate: true,
            });
        }
        let [start, end] = [slot, slot + 1].map(|slot| state_keys::prefix(group, slot));
        store.scan(&start, &end, &mut |key, value| {
            bytes += (key.len() + value.len()) as u64;
            is_wanted()
        })?;
    }
    Ok(StateSize {
        bytes,
        is_estimate: false,
    })
}

#[cfg(test)]
mod tests {
    use quorate_store::{Batch, BatchWrite, MapStore};

    use super::*;

    #[test]
    fn only_the_slot_in_the_owned_key_groups_counts() {
        let store = MapStore::default();
        let keys = (0..40).flat_map(|group| [1, 2, 3].map(|slot| state_keys::prefix(group, slot)));
        let writes = keys
            .map(|key| BatchWrite::Put(key.to_vec().into(), vec![0_u8; 95].into()))
            .collect();
        store.write(Batch { writes }).unwrap();
        let owned: GroupSet = (0..20).map(GroupSet::of).collect();
        for (limit, is_estimate) in [(2000, false), (100, true)] {
            let expected = StateSize {
                bytes: 2000,
                is_estimate,
            };
            assert_eq!(measure(&store, owned, 2, limit, || true).unwrap(), expected);
        }
    }
}
