//! Sends and handles one-way messages between RateLimiter members: quota leases, gossip, transferred counters and membership
//! updates.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_rate_limiter_core::LEASE_EXPIRY;
use quorate_rate_limiter_core::gossip::INTERVAL;
use quorate_rate_limiter_core::lease::LeaseRequest;
use quorate_rate_limiter_core::notification::Notification;
use tokio::time::{MissedTickBehavior, interval};

use super::{Peers, lock};
use crate::errors::Operation;

/// Periodically returns expired quota leases, and gossips if any rule uses gossip. Runs forever.
pub async fn run_notifier(peers: Arc<Peers>, has_gossip: impl Fn() -> bool) {
    let mut ticks = interval(Duration::from_micros(INTERVAL));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let back = lock(&peers.leases).expire(peers.store.now());
        peers.send_lease_requests(back);
        if has_gossip() {
            let message = lock(&peers.gossip).next_messages(peers.store.now());
            for (name, message) in message {
                peers.notify(&name, &Notification::Gossip(message));
            }
        }
    }
}

impl Peers {
    /// Handles a notification from a peer.
    pub(super) fn on_notification(&self, notification: Notification) {
        match notification {
            Notification::LeaseRequest(from, lease_request) => {
                self.on_lease_request(&from, lease_request)
            }
            Notification::LeaseGrant { number, key, grant } => {
                lock(&self.leases).on_grant(number, key, grant, self.store.now());
            }
            Notification::Gossip(message) => {
                // Hold the lock until the usage is counted, so that no decision sees the new lag without it.
                let mut gossip = lock(&self.gossip);
                self.store.add_usage(&gossip.receive(message));
            }
            Notification::Handover(chunk) => {
                if let Err(error) = self.store.take_over(&chunk) {
                    Operation::Handover.count_error();
                    tracing::warn!(%error, "counters of another member are lost");
                }
            }
            Notification::RingAck(id, version, completion) => {
                let must_read = self.update(|membership, now| {
                    let mut losses = lock(&self.losses);
                    losses.on_completion_notice(version, &completion, now);
                    losses.on_ring_ack(&id);
                    membership.on_ring_ack(id, version, now)
                });
                if must_read {
                    self.read_now();
                }
                self.has_changed.notify_waiters();
            }
            Notification::Ring(ring) => self.on_ring(ring, None),
            Notification::Release(request) => self.store.release(request),
        }
    }

    fn on_lease_request(&self, from: &str, request: LeaseRequest) {
        match request {
            LeaseRequest::Return { number, spent, .. } => self.store.return_lease(number, spent),
            LeaseRequest::Acquire { number, wanted } => {
                // The quota lease must expire before the ownership lease, so that the next owner finds none outstanding.
                let until = self.now() + Duration::from_micros(LEASE_EXPIRY);
                let is_owner = lock(&self.membership).lease().may_decide_until(
                    wanted.shard_key,
                    self.now(),
                    until,
                );
                let members = self.peak_members.load(Ordering::Relaxed);
                let counter = (wanted.key, wanted.shard_key);
                let doubt = lock(&self.losses).in_doubt_for(counter, &wanted.quota, self.now());
                let may_grant = is_owner && doubt.is_none();
                let grant = may_grant.then(|| self.store.grant_lease(number, &wanted, members));
                if let Some(grant) = grant.flatten() {
                    let key = wanted.key;
                    self.notify(from, &Notification::LeaseGrant { number, key, grant });
                }
            }
        }
    }

    /// Sends lease requests to the counters' owners.
    pub(super) fn send_lease_requests(&self, requests: Vec<LeaseRequest>) {
        for request in requests {
            let shard_key = match request {
                LeaseRequest::Acquire { wanted, .. } => wanted.shard_key,
                LeaseRequest::Return { shard_key, .. } => shard_key,
            };
            if let Some(owner) = self.owner(shard_key) {
                self.notify(&owner, &Notification::LeaseRequest(self.id().name, request));
            }
        }
    }

    fn notify(&self, name: &str, notification: &Notification) {
        if let Some(connection) = lock(&self.connections).get(name) {
            connection.notify(notification);
        }
    }
}
