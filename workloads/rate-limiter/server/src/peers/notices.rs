//! Sends and handles notifications between members: leases, gossip, handover chunks and ring updates.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_rate_limiter_core::LOAN_ENDS;
use quorate_rate_limiter_core::gossip::INTERVAL;
use quorate_rate_limiter_core::lease::Plea;
use quorate_rate_limiter_core::ring::Notice;
use tokio::time::{MissedTickBehavior, interval};

use super::{Peers, lock};

/// Periodically returns expired leases, and gossips if any rule uses gossip. Runs forever.
pub async fn tell(peers: Arc<Peers>, has_gossip: impl Fn() -> bool) {
    let mut ticks = interval(Duration::from_micros(INTERVAL));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let back = lock(&peers.purses).tidy(peers.ledger.now());
        peers.plead(back);
        if has_gossip() {
            let news = lock(&peers.gossip).news(peers.ledger.now());
            for (name, news) in news {
                peers.notify(&name, &Notice::News(news));
            }
        }
    }
}

impl Peers {
    /// Handles a notification from a peer.
    pub(super) fn hear(&self, notice: Notice) {
        match notice {
            Notice::Plea(from, plea) => self.hear_plea(&from, plea),
            Notice::Lent { number, key, lent } => {
                lock(&self.purses).lent(number, key, lent, self.ledger.now());
            }
            Notice::News(news) => {
                // Hold the lock until the usage is counted, so that no decision sees the new lag without it.
                let mut gossip = lock(&self.gossip);
                self.ledger.count(&gossip.hear(news));
            }
            Notice::Moved(piece) => {
                if let Err(error) = self.ledger.take_over(&piece) {
                    tracing::warn!(%error, "counters of another member are lost");
                }
            }
            Notice::Follows(id, version, vouched) => {
                let mut seat = lock(&self.seat);
                lock(&self.deeds).take(version, &vouched, self.now());
                seat.hear(id, version);
                if seat.ring().is_none_or(|ring| ring.version < version) {
                    self.must_read.notify_one();
                }
                drop(seat);
                self.look();
            }
            Notice::Ring(ring) => self.learn(ring, None),
            Notice::Release(request) => self.ledger.release(request),
        }
    }

    fn hear_plea(&self, from: &str, plea: Plea) {
        match plea {
            Plea::Return { number, spent, .. } => self.ledger.returned(number, spent),
            Plea::Borrow { number, wanted } => {
                // The quota lease must expire before the ownership lease, so that the next owner finds none outstanding.
                let until = self.now() + Duration::from_micros(LOAN_ENDS);
                let is_owner = lock(&self.seat).decides_until(wanted.root, self.now(), until);
                let members = self.most_members.load(Ordering::Relaxed);
                let counter = (wanted.key, wanted.root);
                let doubt = lock(&self.deeds).doubt(counter, &wanted.quota, self.now());
                let lends = is_owner && doubt.is_none();
                let lent = lends.then(|| self.ledger.lend(number, &wanted, members));
                if let Some(lent) = lent.flatten() {
                    let key = wanted.key;
                    self.notify(from, &Notice::Lent { number, key, lent });
                }
            }
        }
    }

    /// Sends lease requests to the counters' owners.
    pub(super) fn plead(&self, pleas: Vec<Plea>) {
        for plea in pleas {
            let root = match plea {
                Plea::Borrow { wanted, .. } => wanted.root,
                Plea::Return { root, .. } => root,
            };
            if let Some(owner) = self.owner(root) {
                self.notify(&owner, &Notice::Plea(self.id().name, plea));
            }
        }
    }

    fn notify(&self, name: &str, notice: &Notice) {
        if let Some(line) = lock(&self.lines).get(name) {
            line.tell(notice);
        }
    }
}
