//! A Cache primary's view of its replicas: the in-sync set (like Kafka's ISR), and which writes may be acknowledged.
//!
//! With `acknowledge: replica` a write is acknowledged when **every failover candidate** has it. The candidates are the map's
//! in-sync set. The primary's map may be stale, so it also counts every replica that it has proposed on the revision it knows.
//! A promoted replica therefore has all acknowledged writes, whichever proposals were applied.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::history::ReplicationState;
use super::replica_link::{ReplicaLink, SendContext};
use super::{Effect, EngineHandle};
use crate::cluster::bus::Position;
use crate::cluster::map::{ClusterMap, Name, ProcessId, Shard};
use crate::cluster::settings::{Acknowledge, Settings};
use crate::planted::planted;
use crate::slot::Slots;

/// The state of a node while it is a primary.
#[derive(Debug)]
pub(super) struct Primary {
    timeout: Duration,
    renew_interval: Duration,
    replicated: bool,
    since: Duration,
    /// The position at which it was promoted.
    inherited: Option<Position>,
    /// The replicas in the map's in-sync set.
    in_sync: BTreeSet<ProcessId>,
    /// The replicas that must acknowledge a write: `in_sync`, and all proposed since.
    required: BTreeSet<ProcessId>,
    revision: u64,
    proposed: Option<(BTreeMap<Name, u64>, Duration)>,
    /// Writes before this offset may be acknowledged. It never decreases.
    committed: u64,
    links: BTreeMap<Name, ReplicaLink>,
}

impl Primary {
    pub fn new(settings: &Settings, inherited: Option<Position>, end: u64, now: Duration) -> Self {
        Self {
            timeout: settings.replication_timeout,
            renew_interval: settings.renew_interval,
            replicated: settings.acknowledge == Acknowledge::Replica,
            since: now,
            inherited,
            in_sync: BTreeSet::new(),
            required: BTreeSet::new(),
            revision: 0,
            proposed: None,
            committed: end,
            links: BTreeMap::new(),
        }
    }

    /// Adopts the in-sync set of a newer map.
    pub fn update_in_sync(&mut self, state: &Shard, me: &ProcessId) {
        if state.revision == self.revision {
            return;
        }
        let others = state.in_sync.iter().filter(|(name, _)| **name != me.name);
        self.in_sync = others.map(ProcessId::of).collect();
        self.required = self.in_sync.clone();
        self.revision = state.revision;
        self.proposed = None;
    }

    /// Forgets the replicas that have left the shard. They discard their data, so their acknowledgements no longer count.
    pub fn remove_former_replicas(&mut self, state: &Shard) {
        self.links.retain(|_, link| state.includes(&link.id));
    }

    /// Starts a stream to a replica, with a partial resync if possible.
    pub fn on_psync(
        &mut self,
        id: &ProcessId,
        stream_id: u64,
        position: Option<Position>,
        replication: &ReplicationState,
        now: Duration,
    ) {
        if self.is_outdated(id, stream_id) {
            return;
        }
        let resumes = position.filter(|position| self.can_resume(*position, replication));
        let mut link = ReplicaLink::new(id.clone(), stream_id, resumes, now);
        link.has_copy = position.is_some();
        self.links.insert(id.name.clone(), link);
    }

    /// Starts a stream to a replica that has a part of a snapshot, usually from the previous primary.
    pub fn on_resume_snapshot(
        &mut self,
        id: &ProcessId,
        stream_id: u64,
        (position, missing): (Position, &Slots),
        replication: &ReplicationState,
        now: Duration,
    ) {
        if self.is_outdated(id, stream_id) {
            return;
        }
        let mut link = ReplicaLink::new(id.clone(), stream_id, None, now);
        if self.can_resume(position, replication) {
            link.resume_snapshot(position.offset, missing.clone());
        }
        self.links.insert(id.name.clone(), link);
    }

    /// Whether this or a later stream of the replica has already started.
    fn is_outdated(&self, id: &ProcessId, stream_id: u64) -> bool {
        self.link(id)
            .is_some_and(|known| known.stream_id >= stream_id)
    }

    /// Whether a replica's data is a prefix of this stream, and can be caught up without a full resync.
    fn can_resume(&self, position: Position, replication: &ReplicationState) -> bool {
        let Position { epoch, offset } = position;
        let end = replication.backlog.end();
        let own = epoch == replication.epoch && offset <= end;
        let taken_over =
            |inherited: Position| epoch == inherited.epoch && offset <= inherited.offset;
        let mut same = own || self.inherited.is_some_and(taken_over);
        if planted!(ResumesByOffset) {
            same = true;
        }
        let backlog = &replication.backlog;
        same && (backlog.covers(offset) || backlog.changed_since(offset).is_some())
    }

    pub fn on_ack(&mut self, id: &ProcessId, stream_id: u64, next: u64, now: Duration) {
        if let Some(link) = self.stream(id, stream_id) {
            link.on_ack(next, now);
        }
    }

    /// The link that carries a stream.
    pub fn stream(&mut self, id: &ProcessId, stream_id: u64) -> Option<&mut ReplicaLink> {
        let link = self.links.get_mut(&id.name);
        if planted!(AcceptsAckOfOlderStream) {
            return link.filter(|known| known.id == *id);
        }
        link.filter(|known| known.id == *id && known.stream_id == stream_id)
    }

    /// Marks a replica as disconnected until its next `Psync`, or until it makes progress again.
    pub fn on_disconnect(&mut self, name: &Name) {
        if let Some(link) = self.links.get_mut(name) {
            link.last_heard = None;
        }
    }

    /// Gives the replicas more time to connect and respond.
    pub fn extend_timeouts(&mut self, by: Duration) {
        self.since += by;
        for link in self.links.values_mut() {
            link.last_heard = link.last_heard.map(|at| at + by);
        }
    }

    /// Sends each replica what it is missing.
    ///
    /// A snapshot destroys the replica's copy before the new one is whole, because memory has no room for both. That copy is what
    /// the shard would fall back to, so it is given up only for a primary that `is_serving`: it has its lease and is not stopping.
    /// While no replica is in sync, it also waits until the replicas without a copy have got theirs.
    pub fn send_pending(
        &mut self,
        context: &SendContext<'_>,
        data: &mut EngineHandle<'_>,
        is_serving: bool,
        out: &mut Vec<Effect>,
    ) {
        let is_replicated = self.has_healthy_replica(context.now);
        let timeout = self.timeout;
        let lacks_copy = |link: &ReplicaLink| !link.has_copy && link.is_alive(context.now, timeout);
        let mut is_copying = self.links.values().any(lacks_copy);
        for link in self.links.values_mut() {
            let may_replace_copy = is_serving && (is_replicated || !is_copying);
            // A failover candidate never discards its data.
            let keeps_data = self.required.contains(&link.id) || link.has_copy && !may_replace_copy;
            link.send_pending(context, data, keeps_data, out);
            is_copying |= lacks_copy(link);
        }
    }

    /// The in-sync set to propose, if a proposal is due.
    pub fn propose_in_sync(
        &mut self,
        me: &ProcessId,
        map: &ClusterMap,
        state: &Shard,
        now: Duration,
    ) -> Option<BTreeMap<Name, u64>> {
        let mut desired: BTreeSet<ProcessId> = self.kept(map, state, now).cloned().collect();
        desired.extend(self.joining(map, state, now).cloned());
        if self.replicated && desired.is_empty() {
            // The last replicas stay in sync even if silent: they have all acknowledged writes. No more writes are
            // acknowledged until they return.
            let last = self.in_sync.iter();
            desired.extend(
                last.filter(|id| map.is_registered(id) && !self.needs_snapshot(id))
                    .cloned(),
            );
        }
        let in_sync = desired.iter().chain([me]);
        let in_sync: BTreeMap<_, _> = in_sync
            .map(|id| (id.name.clone(), id.incarnation))
            .collect();
        // A replica that was proposed and then dropped is waited for until the revision changes.
        let waits_for_others = self.required.len() > self.in_sync.len();
        if in_sync == state.in_sync && !waits_for_others {
            return None;
        }
        if !planted!(IgnoresProposedInSync) {
            self.required.extend(desired);
        }
        let proposed = self.proposed.as_ref();
        if proposed.is_some_and(|(last, at)| *last == in_sync && now < *at + self.renew_interval) {
            return None;
        }
        self.proposed = Some((in_sync.clone(), now));
        Some(in_sync)
    }

    /// The in-sync replicas that are healthy, or have not had time to connect.
    fn kept(
        &self,
        map: &ClusterMap,
        state: &Shard,
        now: Duration,
    ) -> impl Iterator<Item = &ProcessId> {
        let new = self.is_new(now);
        self.in_sync.iter().filter(move |id| {
            let belongs = map.is_registered(id) && state.members.contains(&id.name);
            let follows = match self.link(id) {
                Some(link) => link.is_healthy(now, self.timeout),
                None => new,
            };
            belongs && follows
        })
    }

    /// The healthy replicas that have caught up, and so may join the in-sync set.
    fn joining(
        &self,
        map: &ClusterMap,
        state: &Shard,
        now: Duration,
    ) -> impl Iterator<Item = &ProcessId> {
        let links = self.links.values().filter(move |link| {
            let belongs = map.is_registered(&link.id) && state.members.contains(&link.id.name);
            let complete = !self.replicated || link.acked_offset() >= Some(self.committed);
            belongs && link.is_healthy(now, self.timeout) && complete
        });
        links.map(|link| &link.id)
    }

    /// Whether a replica cannot continue from its position.
    fn needs_snapshot(&self, id: &ProcessId) -> bool {
        self.link(id)
            .is_some_and(|link| link.acked_offset().is_none())
    }

    fn link(&self, id: &ProcessId) -> Option<&ReplicaLink> {
        self.links.get(&id.name).filter(|known| known.id == *id)
    }

    /// Advances `committed` to the lowest offset that the required replicas have acknowledged.
    pub fn advance_committed(&mut self) {
        assert!(
            self.required.is_superset(&self.in_sync),
            "writes wait for every failover candidate"
        );
        if self.in_sync.is_empty() {
            return;
        }
        let acked = |id: &ProcessId| self.link(id).and_then(ReplicaLink::acked_offset);
        let acked = match planted!(AcknowledgedByAny) {
            true => self.links.values().map(ReplicaLink::acked_offset).max(),
            false => self.required.iter().map(acked).min(),
        };
        let acked = acked.flatten();
        self.committed = self.committed.max(acked.unwrap_or(0));
    }

    pub fn committed(&self) -> u64 {
        self.committed
    }

    /// The offset that every failover candidate has.
    pub fn safe_offset(&self, end: u64) -> u64 {
        match self.in_sync.is_empty() && !self.replicated {
            true => end,
            false => self.committed,
        }
    }

    /// Whether it was promoted so recently that its replicas may not have connected yet.
    pub fn is_new(&self, now: Duration) -> bool {
        now < self.since + self.timeout
    }

    /// Whether the map lists any replica in sync.
    pub fn has_in_sync_replicas(&self) -> bool {
        !self.in_sync.is_empty()
    }

    /// Whether an in-sync replica is healthy.
    pub fn has_healthy_replica(&self, now: Duration) -> bool {
        let mut links = self.in_sync.iter().filter_map(|id| self.link(id));
        links.any(|link| link.is_healthy(now, self.timeout))
    }

    /// Whether all in-sync replicas have acknowledged an offset.
    pub fn is_replicated_to(&self, end: u64) -> bool {
        let acked = |id: &ProcessId| self.link(id).and_then(ReplicaLink::acked_offset) >= Some(end);
        self.in_sync.iter().all(acked)
    }

    /// The number of healthy replicas that have acknowledged an offset. Silent ones may have lost their memory.
    pub fn count_acked(&self, end: u64, now: Duration) -> usize {
        let holds = |link: &&ReplicaLink| {
            link.is_healthy(now, self.timeout) && link.acked_offset() >= Some(end)
        };
        self.links.values().filter(holds).count()
    }

    /// Whether a replica that writes wait for has not been sent everything before an offset.
    pub fn has_unsent_before(&self, end: u64, now: Duration) -> bool {
        let mut links = self.links.values();
        links.any(|link| link.holds_backlog_before(end, now, self.timeout))
    }

    /// The unacknowledged bytes of all replicas.
    pub fn in_flight_bytes(&self) -> usize {
        self.links.values().map(ReplicaLink::in_flight_bytes).sum()
    }

    pub fn last_ack(&self, replica: &Name) -> Option<Duration> {
        self.links.get(replica).map(|link| link.last_ack)
    }

    pub fn replicas(&self) -> impl Iterator<Item = (&Name, u64)> {
        let links = self.links.iter();
        links.map(|(name, link)| (name, link.acked_offset().unwrap_or(0)))
    }
}
