//! Hands counters over to their new owners when the ring changes. On shutdown a member first leaves the ring, so that the
//! handover completes before it exits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use quorate_rate_limiter_core::ring::{Notice, Succession};
use tokio::time::timeout;

use super::line::Line;
use super::{Peers, lock};

/// How long to wait for a connection to a joining member, whose DNS name may not resolve yet.
const FOUND_WITHIN: Duration = Duration::from_secs(5);

/// Processes ring changes forever, and calls `is_done` after each handover.
pub async fn hand_over(peers: Arc<Peers>, is_done: impl Fn()) {
    loop {
        let changed = peers.has_changed.notified();
        let change = lock(&peers.changes).pop_front();
        match change {
            Some(change) => {
                peers.follow(&change).await;
                is_done();
            }
            None => changed.await,
        }
    }
}

impl Peers {
    /// Leaves the ring, and returns when this member's counters have been handed over.
    pub async fn leave(&self) {
        self.leaves.cancel();
        self.must_read.notify_one();
        self.has_left.cancelled().await;
    }

    /// Sends chunks to their recipients. A recipient that fails once is skipped afterwards, so that it delays no others.
    pub(super) async fn ship(
        &self,
        pieces: Vec<(String, Vec<u8>)>,
        unreached: &mut BTreeSet<String>,
    ) {
        for (heir, piece) in pieces {
            let line = lock(&self.lines).get(&heir).cloned();
            let is_sent = match line {
                Some(line) if !unreached.contains(&heir) => {
                    line.deliver(line.connection(), &Notice::Moved(piece)).await
                }
                _ => false,
            };
            if !is_sent {
                unreached.insert(heir);
            }
        }
    }

    /// Hands over the counters that moved, and then acknowledges the new ring to every peer.
    async fn follow(&self, change: &Succession) {
        let (id, version) = (self.id(), change.after().version);
        let lines = lock(&self.lines).clone();
        if self.has_begun() && change.joining().all(|name| name != id.name) {
            let new = change.joining().filter_map(|name| lines.get(name));
            let found = join_all(new.map(|line| line.opened(line.connection())));
            let _ = timeout(FOUND_WITHIN, found).await;
        }
        let connections: Vec<_> = lines.values().map(Line::connection).collect();
        self.ledger.close(change);
        let (mut next, mut unreached) = (Some(0), BTreeSet::new());
        while let Some((pieces, place)) = next.and_then(|at| self.ledger.hand_over(at, change)) {
            next = Some(place);
            self.ship(pieces, &mut unreached).await;
        }
        self.ledger.drop_handed_over(change, &unreached);
        if !unreached.is_empty() {
            tracing::warn!(
                ?unreached,
                "counters cannot be handed over to these members: they use onPartition for one window"
            );
        }
        let mut given = lock(&self.deeds).give(change, self.now());
        let has_all = self.ledger.has_all();
        given.retain(|heir, _| has_all && !unreached.contains(heir));
        let told = lines.iter().zip(connections).map(|((name, line), first)| {
            // If the connection was replaced, chunks may have been lost, so no receipt is sent.
            let connection = line.connection();
            let vouched = given.remove(name).filter(|_| connection == first);
            let notice = Notice::Follows(id.clone(), version, vouched.unwrap_or_default());
            async move { line.deliver(connection, &notice).await }
        });
        join_all(told).await;
        self.followed.store(version, Ordering::Relaxed);
        if self.leaves.is_cancelled() || !change.after().has(&id) {
            self.must_read.notify_one();
        }
    }
}
