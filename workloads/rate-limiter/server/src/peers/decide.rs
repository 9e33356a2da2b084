//! Decides a request in a cluster, by routing each claim to its owner, a lease or the gossip counters.
//!
//! A request with several deciders uses a [`TwoPhaseReservation`].

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use quorate_rate_limiter_core::ring::{Notification, Ring};
use quorate_rate_limiter_core::{
    Claim, ClaimResult, Decision, DecisionMode, Sharing, TwoPhaseReservation, decide_local_fallback,
};
use tokio::time::timeout;

use super::connection::{ForwardResult, PeerConnection};
use super::{Peers, lock};

/// How long a request waits for a graceful handover. Takeover after a crash is slower, and requests fall back instead.
const HANDOVER_WAIT: Duration = Duration::from_millis(100);
/// The retry interval during that wait.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The claims of a request that have the same decider, by index.
struct ClaimGroup {
    decider: Decider,
    indexes: Vec<usize>,
}

/// Where a group of claims is decided.
enum Decider {
    /// This member, as the owner.
    Local,
    /// Another member, the owner under this ring version. With `has_lease`, a local lease is tried first.
    Remote {
        connection: PeerConnection,
        version: u64,
        has_lease: bool,
    },
    /// This member, from gossip.
    Gossip,
    /// No owner is known yet.
    Unassigned,
}

impl Peers {
    /// Decides as the owner. `version` is the ring version of a forwarded request. Ownership is checked before and after
    /// deciding; if either check fails, this returns the member's ring.
    pub(super) fn decide_as_owner(
        &self,
        claims: &[Claim],
        mode: DecisionMode,
        version: Option<u64>,
    ) -> Result<Vec<ClaimResult>, Ring> {
        let decision = self
            .owns(claims, version)
            .then(|| self.decide_here(claims, mode));
        let decision = decision.filter(|_| self.owns(claims, version));
        decision
            .map(|decision| decision.results)
            .ok_or_else(|| self.ring())
    }

    /// Decides on the local counters, applying `onPartition` to those in doubt.
    fn decide_here(&self, claims: &[Claim], mode: DecisionMode) -> Decision {
        let members = self.peak_members.load(Ordering::Relaxed);
        lock(&self.losses).decide(claims, members, self.now(), |claims| {
            self.store.decide(claims, mode)
        })
    }

    /// This member's current ring.
    pub(super) fn ring(&self) -> Ring {
        let ownership = lock(&self.ownership);
        ownership
            .ring()
            .map_or_else(Ring::default, |ring| Ring::clone(ring))
    }

    pub(super) fn owns(&self, claims: &[Claim], version: Option<u64>) -> bool {
        let (ownership, now) = (lock(&self.ownership), self.now());
        version.is_none_or(|version| ownership.is_at_version(version))
            && claims
                .iter()
                .all(|claim| ownership.may_decide(claim.shard_key, now))
    }

    /// The owner of a shard key.
    pub fn owner(&self, root: u64) -> Option<String> {
        let ownership = lock(&self.ownership);
        ownership.ring()?.owner(root).map(str::to_owned)
    }

    /// Decides all claims of a request.
    pub async fn decide(&self, claims: &[Claim], mode: DecisionMode) -> Decision {
        let mut groups = self.group_claims(claims, |_| true);
        let mode = match mode {
            DecisionMode::Decide if groups.len() > 1 => DecisionMode::Reserve(fastrand::u64(..)),
            mode => mode,
        };
        let (mut reservation, mut begun) =
            (TwoPhaseReservation::new(claims.len(), mode), self.now());
        loop {
            let (mode, changed) = (reservation.mode(), self.has_changed.notified());
            self.run_round(&groups, &mut reservation, claims, begun)
                .await;
            if let Some(decision) = reservation.decision(claims) {
                if let Some(request) = reservation.to_release(&decision) {
                    self.release(request, claims);
                }
                return decision;
            }
            if reservation.mode() == mode {
                let _ = timeout(RETRY_INTERVAL, changed).await;
            } else {
                begun = self.now();
            }
            groups = self.group_claims(claims, |index| reservation.is_pending(index));
        }
    }

    /// Releases a refused request's reservations, here and at every other owner.
    fn release(&self, request: u64, claims: &[Claim]) {
        self.store.release(request);
        for group in self.group_claims(claims, |_| true) {
            if let Decider::Remote { connection, .. } = group.decider {
                connection.notify(&Notification::Release(request));
            }
        }
    }

    /// Groups the pending claims by decider, keeping their order within each group.
    fn group_claims(&self, claims: &[Claim], is_open: impl Fn(usize) -> bool) -> Vec<ClaimGroup> {
        let ownership = lock(&self.ownership);
        let mut indexes = BTreeMap::<(Sharing, Option<&str>), Vec<usize>>::new();
        for (index, claim) in claims.iter().enumerate().filter(|(at, _)| is_open(*at)) {
            let owner = ownership
                .ring()
                .and_then(|ring| ring.owner(claim.shard_key));
            let is_another = owner.is_some_and(|owner| owner != ownership.id().name);
            let by = match claim.sharing {
                Sharing::Gossip => (Sharing::Gossip, None),
                Sharing::Lease if is_another && self.has_lease(claim) => (Sharing::Lease, owner),
                Sharing::Lease | Sharing::Owner => (Sharing::Owner, owner),
            };
            indexes.entry(by).or_default().push(index);
        }
        let connections = lock(&self.connections);
        let version = ownership.ring().map_or(0, |ring| ring.version);
        let by = |(sharing, owner): (Sharing, Option<&str>)| match owner {
            // Without a ring no peer would count as partitioned, and this member would allow the whole limit.
            _ if sharing == Sharing::Gossip && ownership.ring().is_some() => Decider::Gossip,
            Some(name) if name == ownership.id().name => Decider::Local,
            Some(name) => connections
                .get(name)
                .map_or(Decider::Unassigned, |connection| Decider::Remote {
                    connection: connection.clone(),
                    version,
                    has_lease: sharing == Sharing::Lease,
                }),
            None => Decider::Unassigned,
        };
        let groups = indexes
            .into_iter()
            .map(|(group_decider, indexes)| ClaimGroup {
                decider: by(group_decider),
                indexes,
            });
        groups.collect()
    }

    /// Sends each group to its decider once. Claims on counters that are being handed over stay pending.
    async fn run_round(
        &self,
        groups: &[ClaimGroup],
        reservation: &mut TwoPhaseReservation,
        claims: &[Claim],
        begun: Duration,
    ) {
        let mode = reservation.mode();
        let pending = groups.iter().map(|group| async {
            let claims = group.indexes.iter().map(|index| claims[*index].clone());
            let claims: Vec<_> = claims.collect();
            let found = self.decide_group(&group.decider, &claims, mode).await;
            match found {
                Ok(found) if found.len() == claims.len() => Some(found),
                Err(Some(ring)) if self.is_changing(&ring, begun) => None,
                _ => Some(self.fall_back(&claims, mode)),
            }
        });
        for (group, found) in groups.iter().zip(join_all(pending).await) {
            reservation.record(&group.indexes, found.into_iter().flatten());
        }
    }

    async fn decide_group(
        &self,
        by: &Decider,
        claims: &[Claim],
        mode: DecisionMode,
    ) -> ForwardResult {
        match by {
            Decider::Local => {
                let found = self.decide_as_owner(claims, mode, None);
                found.map_err(Some)
            }
            Decider::Remote {
                connection,
                version,
                has_lease,
            } => {
                let ahead = has_lease.then(|| self.spend(claims, mode)).flatten();
                match ahead {
                    Some(found) => Ok(found),
                    None => {
                        self.forward_to_owner(connection, *version, claims, mode)
                            .await
                    }
                }
            }
            Decider::Gossip => Ok(self.decide_by_gossip(claims, mode)),
            Decider::Unassigned => Err(None),
        }
    }

    /// Whether a rejection with ring `other` is due to a handover that is still worth waiting for.
    fn is_changing(&self, other: &Ring, begun: Duration) -> bool {
        let (ownership, now) = (lock(&self.ownership), self.now());
        let differs = ownership
            .ring()
            .is_none_or(|own| own.version != other.version);
        now < begun + HANDOVER_WAIT && (differs || ownership.changed_within(now, HANDOVER_WAIT))
    }

    fn has_lease(&self, claim: &Claim) -> bool {
        self.spend(std::slice::from_ref(claim), DecisionMode::Explain)
            .is_some()
    }

    /// Decides from leases.
    fn spend(&self, claims: &[Claim], mode: DecisionMode) -> Option<Vec<ClaimResult>> {
        lock(&self.leases).spend(claims, mode, self.store.now())
    }

    /// Forwards claims to their owner, and then requests leases for those that use them.
    async fn forward_to_owner(
        &self,
        connection: &PeerConnection,
        version: u64,
        claims: &[Claim],
        mode: DecisionMode,
    ) -> ForwardResult {
        let found = connection.request(version, claims.to_vec(), mode).await;
        if let Err(Some(other)) = &found {
            // The side with the older ring gets the newer one.
            let own = self.ring();
            match own.version > other.version {
                true => connection.notify(&Notification::Ring(own)),
                false => self.on_ring(other.clone(), None),
            }
        }
        let found = found?;
        if mode.consumes() {
            for claim in claims.iter().filter(|it| it.sharing == Sharing::Lease) {
                let requests = lock(&self.leases).on_miss(claim, self.store.now());
                self.send_lease_requests(requests);
            }
        }
        Ok(found)
    }

    /// Decides on the local counters, which include the peers' gossiped usage.
    fn decide_by_gossip(&self, claims: &[Claim], mode: DecisionMode) -> Vec<ClaimResult> {
        let members = self.peak_members.load(Ordering::Relaxed);
        let (mut gossip, now) = (lock(&self.gossip), self.store.now());
        if gossip.lag(now).is_none() {
            self.count_local_fallback();
        }
        gossip.decide(claims, mode, members, now, |seen| {
            self.decide_here(seen, mode)
        })
    }

    /// Local fallback: decides by `onPartition`, because the owner is unreachable.
    fn fall_back(&self, claims: &[Claim], mode: DecisionMode) -> Vec<ClaimResult> {
        self.count_local_fallback();
        let members = self.peak_members.load(Ordering::Relaxed);
        decide_local_fallback(claims, members, |shares| self.store.decide(shares, mode))
    }

    fn count_local_fallback(&self) {
        self.local_fallbacks.inc();
        if let Some(counter) = &self.local_fallback {
            counter.inc();
        }
    }
}
