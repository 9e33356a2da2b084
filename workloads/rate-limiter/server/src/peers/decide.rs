//! Decides a request in a RateLimiter cluster. Each counter is checked at the member that owns it, against quota leased from that
//! member, or against gossiped usage.
//!
//! A request that is decided in several places uses a [`TwoPhaseReservation`].

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use quorate_rate_limiter_core::notification::Notification;
use quorate_rate_limiter_core::ring::Ring;
use quorate_rate_limiter_core::{
    CounterOp, Decision, DecisionMode, OpResult, Sharing, TwoPhaseReservation,
    decide_local_fallback,
};
use quorate_server_base::trace::{Span, SpanKind};
use tokio::time::timeout;

use super::connection::{ForwardResult, PeerConnection};
use super::{Peers, lock};

/// How long a request waits for a graceful handover. Takeover after a crash is slower, and requests fall back instead.
const HANDOVER_WAIT: Duration = Duration::from_millis(100);
/// The retry interval during that wait.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The operations of a request that are decided in the same place, by index.
struct OpGroup {
    decider: Decider,
    indexes: Vec<usize>,
}

/// Where a group of operations is decided.
enum Decider {
    /// This member, as the owner.
    Local,
    /// Another member, the owner under this ring version. With `has_lease`, a local quota lease is tried first.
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
        ops: &[CounterOp],
        mode: DecisionMode,
        version: Option<u64>,
    ) -> Result<Vec<OpResult>, Ring> {
        let decision = self.owns(ops, version).then(|| self.decide_here(ops, mode));
        let decision = decision.filter(|_| self.owns(ops, version));
        decision
            .map(|decision| decision.results)
            .ok_or_else(|| self.ring())
    }

    /// Decides on the local counters, applying `onPartition` to those that may have lost usage.
    fn decide_here(&self, ops: &[CounterOp], mode: DecisionMode) -> Decision {
        let members = self.peak_members.load(Ordering::Relaxed);
        lock(&self.losses).decide(ops, members, self.now(), |ops| self.store.decide(ops, mode))
    }

    /// This member's current ring.
    pub(super) fn ring(&self) -> Ring {
        let membership = lock(&self.membership);
        membership
            .lease()
            .ring()
            .map_or_else(Ring::default, |ring| Ring::clone(ring))
    }

    pub(super) fn owns(&self, ops: &[CounterOp], version: Option<u64>) -> bool {
        let membership = lock(&self.membership);
        let (ownership, now) = (membership.lease(), self.now());
        version.is_none_or(|version| ownership.is_at_version(version))
            && ops.iter().all(|op| ownership.may_decide(op.shard_key, now))
    }

    /// The owner of a shard key.
    pub fn owner(&self, shard_key: u64) -> Option<String> {
        let membership = lock(&self.membership);
        membership
            .lease()
            .ring()?
            .owner(shard_key)
            .map(str::to_owned)
    }

    /// Decides all operations of a request.
    pub async fn decide(&self, ops: &[CounterOp], mode: DecisionMode) -> Decision {
        let mut groups = self.group_ops(ops, |_| true);
        let mode = match mode {
            DecisionMode::Decide if groups.len() > 1 => DecisionMode::Reserve(fastrand::u64(..)),
            mode => mode,
        };
        let (mut reservation, mut begun) = (TwoPhaseReservation::new(ops.len(), mode), self.now());
        loop {
            let (mode, changed) = (reservation.mode(), self.has_changed.notified());
            self.run_round(&groups, &mut reservation, ops, begun).await;
            if let Some(decision) = reservation.decision(ops) {
                if let Some(request) = reservation.to_release(&decision) {
                    self.release(request, ops);
                }
                return decision;
            }
            if reservation.mode() == mode {
                let _ = timeout(RETRY_INTERVAL, changed).await;
            } else {
                begun = self.now();
            }
            groups = self.group_ops(ops, |index| reservation.is_pending(index));
        }
    }

    /// Releases a refused request's reservations, here and at every other owner.
    fn release(&self, request: u64, ops: &[CounterOp]) {
        self.store.release(request);
        for group in self.group_ops(ops, |_| true) {
            if let Decider::Remote { connection, .. } = group.decider {
                connection.notify(&Notification::Release(request));
            }
        }
    }

    /// Groups the pending operations by where they are decided, keeping their order within each group.
    fn group_ops(&self, ops: &[CounterOp], is_open: impl Fn(usize) -> bool) -> Vec<OpGroup> {
        let membership = lock(&self.membership);
        let ownership = membership.lease();
        let mut indexes = BTreeMap::<(Sharing, Option<&str>), Vec<usize>>::new();
        for (index, op) in ops.iter().enumerate().filter(|(at, _)| is_open(*at)) {
            let owner = ownership.ring().and_then(|ring| ring.owner(op.shard_key));
            let is_another = owner.is_some_and(|owner| owner != ownership.id().name);
            let by = match op.sharing {
                Sharing::Gossip => (Sharing::Gossip, None),
                Sharing::Lease if is_another && self.has_lease(op) => (Sharing::Lease, owner),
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
        let groups = indexes.into_iter().map(|(group_decider, indexes)| OpGroup {
            decider: by(group_decider),
            indexes,
        });
        groups.collect()
    }

    /// Sends each group once to where it is decided. Operations on counters that are being handed over stay pending.
    async fn run_round(
        &self,
        groups: &[OpGroup],
        reservation: &mut TwoPhaseReservation,
        ops: &[CounterOp],
        begun: Duration,
    ) {
        let mode = reservation.mode();
        let pending = groups.iter().map(|group| async {
            let ops = group.indexes.iter().map(|index| ops[*index].clone());
            let ops: Vec<_> = ops.collect();
            let found = self.decide_group(&group.decider, &ops, mode).await;
            match found {
                Ok(found) if found.len() == ops.len() => Some(found),
                Err(Some(ring)) if self.is_changing(&ring, begun) => None,
                _ => Some(self.fall_back(&ops, mode)),
            }
        });
        for (group, found) in groups.iter().zip(join_all(pending).await) {
            reservation.record(&group.indexes, found.into_iter().flatten());
        }
    }

    async fn decide_group(
        &self,
        by: &Decider,
        ops: &[CounterOp],
        mode: DecisionMode,
    ) -> ForwardResult {
        match by {
            Decider::Local => {
                let _span = Span::child("rate_limiter.apply", SpanKind::Internal);
                let found = self.decide_as_owner(ops, mode, None);
                found.map_err(Some)
            }
            Decider::Remote {
                connection,
                version,
                has_lease,
            } => {
                let ahead = has_lease.then(|| self.spend(ops, mode)).flatten();
                match ahead {
                    Some(found) => Ok(found),
                    None => self.forward_to_owner(connection, *version, ops, mode).await,
                }
            }
            Decider::Gossip => Ok(self.decide_by_gossip(ops, mode)),
            Decider::Unassigned => Err(None),
        }
    }

    /// Whether a rejection with ring `other` is due to a handover that is still worth waiting for.
    fn is_changing(&self, other: &Ring, begun: Duration) -> bool {
        let membership = lock(&self.membership);
        let (ownership, now) = (membership.lease(), self.now());
        let differs = ownership
            .ring()
            .is_none_or(|own| own.version != other.version);
        now < begun + HANDOVER_WAIT && (differs || ownership.changed_within(now, HANDOVER_WAIT))
    }

    fn has_lease(&self, op: &CounterOp) -> bool {
        self.spend(std::slice::from_ref(op), DecisionMode::Explain)
            .is_some()
    }

    /// Decides from quota leases.
    fn spend(&self, ops: &[CounterOp], mode: DecisionMode) -> Option<Vec<OpResult>> {
        lock(&self.leases).spend(ops, mode, self.store.now())
    }

    /// Forwards operations to their owner, and then requests quota leases for those that use them.
    async fn forward_to_owner(
        &self,
        connection: &PeerConnection,
        version: u64,
        ops: &[CounterOp],
        mode: DecisionMode,
    ) -> ForwardResult {
        let found = connection.request(version, ops.to_vec(), mode).await;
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
            for op in ops.iter().filter(|it| it.sharing == Sharing::Lease) {
                let requests = lock(&self.leases).on_miss(op, self.store.now());
                self.send_lease_requests(requests);
            }
        }
        Ok(found)
    }

    /// Decides on the local counters, which include the peers' gossiped usage.
    fn decide_by_gossip(&self, ops: &[CounterOp], mode: DecisionMode) -> Vec<OpResult> {
        let members = self.peak_members.load(Ordering::Relaxed);
        let (mut gossip, now) = (lock(&self.gossip), self.store.now());
        if gossip.lag(now).is_none() {
            self.local_fallbacks.inc();
        }
        gossip.decide(ops, mode, members, now, |seen| self.decide_here(seen, mode))
    }

    /// Local fallback: decides by `onPartition`, because the owner is unreachable.
    fn fall_back(&self, ops: &[CounterOp], mode: DecisionMode) -> Vec<OpResult> {
        self.local_fallbacks.inc();
        let members = self.peak_members.load(Ordering::Relaxed);
        decide_local_fallback(ops, members, |shares| self.store.decide(shares, mode))
    }
}
