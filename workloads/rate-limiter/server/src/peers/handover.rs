//! When the ring changes, counters go to their next owners, with all that was counted. A member that is told to stop leaves the
//! ring first, so that this happens before it ends.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use quorate_rate_limiter_core::ring::{Notice, Succession};
use tokio::time::timeout;

use super::line::Line;
use super::{Peers, lock};

/// Who has just joined is there, but his name may not be known yet.
const FOUND_WITHIN: Duration = Duration::from_secs(5);

/// Hands over after each change, for ever, and tells of it.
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
    /// Leaves the ring, and returns when the others have this member's counters.
    pub async fn leave(&self) {
        self.leaves.cancel();
        self.must_read.notify_one();
        self.has_left.cancelled().await;
    }

    /// Sends counters to those who are named. Who was not reached once is not waited for again: the others would wait with him.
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

    /// Gives away what is another's now; then tells everybody that this member decides on it no more.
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
                "counters cannot be handed over to these, who go by onPartition for one window"
            );
        }
        let mut given = lock(&self.deeds).give(change, self.now());
        let has_all = self.ledger.has_all();
        given.retain(|heir, _| has_all && !unreached.contains(heir));
        let told = lines.iter().zip(connections).map(|((name, line), first)| {
            // What was sent over a connection that broke may not have come.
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
