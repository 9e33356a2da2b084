//! Sends a RateLimiter member's counters to their new owners when the hash ring (the member list) changes. On shutdown a member
//! first leaves the ring, so that the handover completes before it exits.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use quorate_rate_limiter_core::notification::Notification;
use quorate_rate_limiter_core::ring::{HANDOVER_CONNECT_TIMEOUT, Handover, RingChange};
use quorate_wire::RecoveryProgress;
use tokio::task::yield_now;
use tokio::time::timeout;

use super::connection::PeerConnection;
use super::{Peers, lock};
use crate::errors::Operation;

/// Processes ring changes forever, and calls `is_done` after each handover.
pub async fn hand_over(peers: Arc<Peers>, is_done: impl Fn()) {
    loop {
        let changed = peers.has_changed.notified();
        let change = lock(&peers.membership).next_change();
        match change {
            Some(change) => {
                peers.apply_change(&change).await;
                is_done();
            }
            None => changed.await,
        }
    }
}

impl Peers {
    /// Leaves the ring, and returns when this member's counters have been handed over.
    pub async fn leave(&self) {
        lock(&self.membership).leave();
        self.read_now();
        self.has_left.cancelled().await;
    }

    /// How far the current handover has scanned the table.
    pub fn handover_progress(&self) -> Option<RecoveryProgress> {
        let done = (*lock(&self.handover_cursor))? as u64;
        let total = self.store.len() as u64;
        Some(RecoveryProgress::new(
            "handing over",
            "counters",
            done.min(total),
            Some(total),
        ))
    }

    /// Sends chunks to their recipients. A recipient that fails once is skipped afterwards, so that it delays no others.
    pub(super) async fn send_chunks(
        &self,
        chunks: Vec<(String, Vec<u8>)>,
        unreached: &mut BTreeSet<String>,
    ) {
        // A scan that finds nothing to send must not keep the lease renewal from running.
        yield_now().await;
        for (recipient, chunk) in chunks {
            let line = lock(&self.connections).get(&recipient).cloned();
            let is_sent = match line {
                Some(line) if !unreached.contains(&recipient) => {
                    line.deliver(line.generation(), &Notification::Handover(chunk))
                        .await
                }
                _ => false,
            };
            if !is_sent {
                unreached.insert(recipient);
            }
        }
    }

    /// Hands over the counters that moved, and then acknowledges the new ring to every peer.
    pub(super) async fn apply_change(&self, change: &RingChange) {
        let (id, version) = (self.id(), change.after().version);
        let lines = lock(&self.connections).clone();
        if self.has_joined() && change.joining().all(|name| name != id.name) {
            let new = change.joining().filter_map(|name| lines.get(name));
            let found = join_all(new.map(|line| line.opened(line.generation())));
            let _ = timeout(HANDOVER_CONNECT_TIMEOUT, found).await;
        }
        let generations = lines
            .iter()
            .map(|(name, line)| (name.clone(), line.generation()));
        let mut handover = Handover::new(generations.collect());
        self.store.close_leases(change);
        let mut next = Some(0);
        while let Some((chunks, cursor)) = next.and_then(|at| self.store.hand_over(at, change)) {
            next = Some(cursor);
            handover.add_recipients(&chunks);
            self.send_chunks(chunks, &mut handover.unreached).await;
            *lock(&self.handover_cursor) = next;
        }
        *lock(&self.handover_cursor) = None;
        if !handover.unreached.is_empty() {
            Operation::Handover.count_error();
            tracing::warn!(
                unreached = ?handover.unreached,
                "counters cannot be handed over to these members: they use onPartition for one window"
            );
        }
        let mut completions = lock(&self.losses).completion_notices(change, self.now());
        let has_all = self.store.is_complete();
        let sends = handover.peers().map(|name| {
            let line = &lines[name];
            let connection = line.generation();
            let completion = completions
                .remove(name)
                .filter(|_| has_all && handover.has_reached(name, connection));
            let notice = Notification::RingAck(id.clone(), version, completion.unwrap_or_default());
            async move { line.deliver(connection, &notice).await }
        });
        join_all(sends).await;
        if lock(&self.membership).on_handover_done(change) {
            self.read_now();
        }
        // A member that has left keeps all its copies, and must not delay its exit.
        if change.after().has(&id) {
            let sent = handover.recipients_to_confirm();
            let sent = sent.map(|(name, generation)| (name, &lines[name], generation));
            let sent = sent.collect();
            self.drop_confirmed(change, sent).await;
        }
    }

    /// Drops the long-window counters whose new owners confirm that they have them. A chunk that was
    /// only queued is lost with its connection, and this member may have the last copy.
    async fn drop_confirmed(
        &self,
        change: &RingChange,
        sent: Vec<(&String, &PeerConnection, u64)>,
    ) {
        let confirmations = sent.into_iter().map(|(name, line, generation)| async move {
            line.confirm(generation).await.then(|| name.clone())
        });
        let confirmed = join_all(confirmations).await;
        // Under a later ring, this member may need the counters again.
        let is_current = || lock(&self.membership).version() == change.after().version;
        let confirmed = confirmed.into_iter().flatten().collect();
        let mut next = Some(0);
        while let Some(from) = next.filter(|_| is_current()) {
            next = self.store.drop_handed_over(from, change, &confirmed);
            yield_now().await;
        }
    }
}
