//! Replicates each of the RateLimiter's long-window counters (windows over an hour) to a backup member, so that it survives a
//! crash of its owner.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_rate_limiter_core::ring::{BackupSync, Ring};
use tokio::time::sleep;

use super::{Peers, lock};

/// The time between replication passes.
const REPLICATION_INTERVAL: Duration = Duration::from_secs(1);

/// Replicates periodically, forever.
pub async fn replicate(peers: Arc<Peers>) {
    let mut backups = BackupSync::default();
    loop {
        let ring = lock(&peers.membership).lease().ring().cloned();
        if let Some(ring) = ring {
            let is_full_sync = backups.needs_full_sync(&ring);
            let is_synced = peers.replicate_once(&ring, is_full_sync).await;
            backups.on_pass(&ring, is_synced);
        }
        sleep(REPLICATION_INTERVAL).await;
    }
}

impl Peers {
    /// Sends the changed counters, or all in a full sync. Returns whether every backup member was reachable.
    async fn replicate_once(&self, ring: &Ring, is_full_sync: bool) -> bool {
        let (own, mut next, mut unreached) = (self.id().name, Some(0), BTreeSet::new());
        while let Some((chunks, cursor)) =
            next.and_then(|at| self.store.replicate(at, &own, ring, is_full_sync))
        {
            next = Some(cursor);
            self.send_chunks(chunks, &mut unreached).await;
        }
        unreached.is_empty()
    }
}
