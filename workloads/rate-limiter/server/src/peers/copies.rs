//! Counters of long windows outlive their owner: he tells who has them next if he dies.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_rate_limiter_core::ring::Ring;
use tokio::time::sleep;

use super::{Peers, lock};

/// How long there is between two times.
const REST: Duration = Duration::from_secs(1);

/// Tells them now and then, for ever.
pub async fn copy(peers: Arc<Peers>) {
    // By another ring others have them next.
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
    /// What changed since the last time; whether it could be sent to everybody.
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
