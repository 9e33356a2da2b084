//! Connection draining: a deleted application pod gets SIGTERM only after the connections that the
//! Service proxy has relayed to it are closed. It takes the place of the `preStop` sleep.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

/// A client may keep an idle connection open forever.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A lock for each pod address. Connections share it, and a drain takes it exclusively.
#[derive(Debug, Default)]
pub(crate) struct Connections(Mutex<BTreeMap<IpAddr, Arc<RwLock<()>>>>);

impl Connections {
    fn lock_of(&self, pod: IpAddr) -> Arc<RwLock<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(locks.entry(pod).or_default())
    }

    /// Counts a connection until the result is dropped. `None` if the pod is being drained.
    pub fn open(&self, pod: IpAddr) -> Option<OwnedRwLockReadGuard<()>> {
        self.lock_of(pod).try_read_owned().ok()
    }

    /// Waits for the pod's connections, and refuses new ones until the result is dropped.
    pub async fn drain(&self, pod: IpAddr) -> Option<OwnedRwLockWriteGuard<()>> {
        let closed = self.lock_of(pod).write_owned();
        tokio::time::timeout(DRAIN_TIMEOUT, closed).await.ok()
    }
}
