//! Wakes the watchers of a key when the local replica changes it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;

/// How often a watcher wakes without a change. This member may not be a replica of the key, and keys expire without a write.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The watched keys, by hash.
#[derive(Clone, Default)]
pub struct Watches(Arc<Mutex<HashMap<u64, watch::Sender<()>>>>);

/// A subscription to one key.
pub struct Watch {
    watches: Watches,
    hash: u64,
    changes: watch::Receiver<()>,
}

impl Watches {
    /// Subscribes to later changes of the key.
    pub fn subscribe(&self, key: &[u8]) -> Watch {
        let hash = quorate_geo_store_core::ring::hash(key);
        Watch {
            watches: self.clone(),
            hash,
            changes: self.lock().entry(hash).or_default().subscribe(),
        }
    }

    /// Wakes the watchers of the keys with these hashes.
    pub fn notify(&self, hashes: &[u64]) {
        let senders = self.lock();
        for sender in hashes.iter().filter_map(|hash| senders.get(hash)) {
            sender.send_replace(());
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, watch::Sender<()>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Watch {
    /// Returns when the key may have changed since the last call. The caller reads the key again and compares.
    pub async fn changed(&mut self) {
        let _ = tokio::time::timeout(POLL_INTERVAL, self.changes.changed()).await;
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let mut senders = self.watches.lock();
        // Unsubscribe under the lock, so that exactly one of two concurrent drops sees the last receiver go.
        self.changes = watch::channel(()).1;
        if senders.get(&self.hash).is_some_and(|it| it.is_closed()) {
            senders.remove(&self.hash);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_change_wakes_only_its_key_and_the_last_drop_frees_the_entry() {
        let watches = Watches::default();
        let mut all = [b"a", b"a", b"b"].map(|key| watches.subscribe(key));
        watches.notify(&[quorate_geo_store_core::ring::hash(b"a")]);
        let woken = all.each_mut().map(|it| it.changed().now_or_never());
        assert_eq!(woken, [Some(()), Some(()), None]);
        let [first, second, third] = all;
        drop((first, third));
        assert_eq!(watches.lock().len(), 1);
        drop(second);
        assert!(watches.lock().is_empty());
    }
}
