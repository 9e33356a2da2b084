//! Replicates long-window counters to their successors, so that they survive a crash of the owner.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_rate_limiter_core::ring::Ring;
use tokio::time::sleep;

use super::{Peers, lock};

/// The time between replication passes.
const REST: Duration = Duration::from_secs(1);

/// Replicates periodically, forever.
pub async fn copy(peers: Arc<Peers>) {
    // A new ring has other successors, which need a full sync.
    let mut told = None;
    loop {
        let ring = lock(&peers.seat).ring().cloned();
        if let Some(ring) = ring {
            let is_again = told != Some(ring.version);
            let is_told = peers.tell_next(&ring, is_again).await;
            told = is_told.then_some(ring.version);
        }
        sleep(REST).await;
    }
}

impl Peers {
    /// Sends the changed counters, or all in a full sync. Returns whether every successor was reachable.
    async fn tell_next(&self, ring: &Ring, is_again: bool) -> bool {
        let (own, mut next, mut unreached) = (self.id().name, Some(0), BTreeSet::new());
        while let Some((pieces, place)) =
            next.and_then(|at| self.ledger.tell(at, &own, ring, is_again))
        {
            next = Some(place);
            self.ship(pieces, &mut unreached).await;
        }
        unreached.is_empty()
    }
}
