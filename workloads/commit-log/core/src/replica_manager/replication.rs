//! Partition replication: the replica fetch protocol between followers and leaders. A follower reports its positions and asks for
//! more, and the leader responds when it has data. One fetch per follower is in flight, for all partitions. A follower reports
//! each flush at once.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use super::ReplicaManager;
use super::catch_up::CatchUp;
use crate::Millis;
use crate::cluster::{
    AlterIsr, Command, Message, PartitionData, PartitionId, ReplicaAction, ReplicaFetch,
    ReplicaFetchResponse,
};
use crate::log::Log;
use crate::planted::planted;

/// The leader's state for one follower broker.
#[derive(Debug, Default)]
pub struct Follower {
    /// The number of its pending fetch, or 0.
    request: i64,
    /// The partitions in which it is behind.
    behind: BTreeSet<PartitionId>,
    /// The partition served last, for round-robin.
    last: Option<PartitionId>,
    /// Its reads of old data.
    pub catch_up: CatchUp,
    /// When its last fetch arrived.
    fetched_at: Millis,
}

/// The follower's state for one leader broker.
#[derive(Debug, Default)]
pub struct Leader {
    /// The number of the in-flight fetch, or 0.
    request: i64,
    /// The partitions whose position has not been reported yet.
    changed: BTreeSet<PartitionId>,
}

/// Partitions and epochs to announce, by follower. Its earlier fetch may have arrived before this broker led or knew it.
pub type Announcements = BTreeMap<i32, Vec<(PartitionId, i32)>>;

impl ReplicaManager {
    /// Asks followers to report their positions. One that does not know this leader yet reports once it does.
    pub(super) fn announce_leadership(&mut self, announcements: Announcements) {
        for (to, partitions) in announcements {
            let partition_data = partitions.into_iter().map(|(id, epoch)| PartitionData {
                topic: id.topic,
                index: id.index,
                epoch,
                ..PartitionData::default()
            });
            let partition_data = partition_data.collect();
            let response = ReplicaFetchResponse {
                request: 0,
                partitions: partition_data,
            };
            self.messages
                .push((to, Message::ReplicaFetchResponse(response)));
        }
    }

    /// Schedules replication messages after a partition's log or leader changed.
    pub(super) fn schedule_replication(&mut self, id: PartitionId) {
        let Some(partition) = self.partitions.get(&id) else {
            return;
        };
        if let Some(leader) = partition.leader() {
            self.leaders.entry(leader).or_default().changed.insert(id);
        }
        for follower in partition.lagging_followers() {
            self.followers
                .entry(follower)
                .or_default()
                .behind
                .insert(id);
        }
    }

    /// Handles a follower's fetch.
    pub fn handle_replica_fetch(
        &mut self,
        from: i32,
        session: i64,
        fetch: ReplicaFetch,
        now: Millis,
    ) {
        for position in fetch.positions {
            let id = PartitionId {
                topic: position.topic,
                index: position.index,
            };
            let Some(partition) = self.partitions.get_mut(&id) else {
                continue;
            };
            let is_behind = partition.update_follower(from, session, position, now);
            let follower = self.followers.entry(from).or_default();
            match is_behind {
                true => follower.behind.insert(id),
                false => follower.behind.remove(&id),
            };
            self.complete_delayed(id, now);
        }
        if !self.delayed_delete_records.is_empty() {
            self.try_complete_delete_records();
        }
        if fetch.request != 0 {
            let follower = self.followers.entry(from).or_default();
            (follower.request, follower.fetched_at) = (fetch.request, now);
        }
    }

    /// Handles a leader's fetch response.
    pub fn handle_replica_fetch_response(
        &mut self,
        from: i32,
        response: ReplicaFetchResponse,
        now: Millis,
    ) {
        // The leader chose that response for the log of an earlier process, which a stale disk lacks.
        if response.request != 0 && !self.requests.contains(response.request) {
            return;
        }
        let leader = self.leaders.entry(from).or_default();
        // An announcement means that the leader has no pending fetch from this broker.
        if response.request == 0 || leader.request == response.request {
            leader.request = 0;
        }
        for mut data in response.partitions {
            let id = PartitionId {
                topic: data.topic,
                index: data.index,
            };
            let fits = self.has_space_for(&data);
            if !fits {
                // The log start offset still applies, and frees space. The next resend fetches the batches again.
                data.action = ReplicaAction::Append(Default::default());
            }
            let Some(partition) = self.partitions.get_mut(&id) else {
                continue;
            };
            let lagging_size =
                (!partition.is_in_sync()).then(|| partition.log().map_or(0, Log::bytes));
            let received = data.action.batch_bytes();
            let is_applied = partition.apply_from_leader(from, data, now);
            if let Some(size) = lagging_size.filter(|_| is_applied) {
                self.counters.catch_up_bytes += received as u64;
                // Until this process reports, the leader may send from the position of the last one.
                let has_begun = size == 0 && partition.log().is_ok_and(|log| log.bytes() > 0);
                self.counters.full_copies += u64::from(has_begun);
            }
            if is_applied && fits {
                self.dirty.insert(id);
                self.schedule_replication(id);
            }
        }
    }

    /// Takes the messages for other brokers.
    pub fn take_messages(&mut self) -> impl Iterator<Item = (i32, Message)> {
        self.respond_to_followers();
        self.fetch_from_leaders();
        self.messages.drain(..)
    }

    /// Responds to the pending fetches for which there is data.
    fn respond_to_followers(&mut self) {
        let waiting = self.followers.iter_mut();
        let waiting = waiting.filter(|(_, one)| one.request != 0);
        for (to, follower) in waiting {
            follower.behind.extend(follower.catch_up.ready.keys());
            let (mut partition_data, mut bytes) = (Vec::new(), 0);
            let mut syncs_left = self.tuning.max_logs_created_per_tick;
            let mut postponed = Vec::new();
            while bytes < self.tuning.max_response_bytes
                && let Some(id) = follower.next()
            {
                let ready = follower.catch_up.ready.remove(&id);
                let Some(partition) = self.partitions.get_mut(&id) else {
                    continue;
                };
                let next = partition.follower_offset(*to);
                let ready =
                    ready.and_then(|(from, batches)| (Some(from) == next).then_some(batches));
                if let (None, Some((_, from)), Ok(log)) = (&ready, next, partition.log())
                    && (log.is_cold(from, follower.fetched_at)
                        || partition.is_throttled(*to) && from < log.end_offset())
                {
                    follower.catch_up.request(id, partition.is_throttled(*to));
                    continue;
                }
                let Some(mut data) =
                    partition.read_for_follower(*to, self.tuning.max_partition_bytes, ready)
                else {
                    // Leadership moved or the log is offline. The next flush round fails its delayed operations.
                    self.dirty.insert(id);
                    continue;
                };
                // A truncation or a new log start offset needs fsyncs on the follower's event loop.
                // Thousands in one response would delay its heartbeats until it is fenced.
                let needs_sync = next.is_none() || partition.follower_start(*to) < Some(data.start);
                if needs_sync && syncs_left > 0 {
                    syncs_left -= 1;
                } else if needs_sync && data.action.batch_bytes() > 0 {
                    // Producers wait for the batches, so only the start offset is held back.
                    data.start = 0;
                } else if needs_sync {
                    postponed.push(id);
                    continue;
                }
                bytes += data.action.batch_bytes();
                partition_data.push(PartitionData {
                    topic: id.topic,
                    index: id.index,
                    ..data
                });
            }
            follower.behind.extend(postponed);
            if !partition_data.is_empty() {
                let request = std::mem::take(&mut follower.request);
                let response = ReplicaFetchResponse {
                    request,
                    partitions: partition_data,
                };
                self.messages
                    .push((*to, Message::ReplicaFetchResponse(response)));
            }
        }
    }

    /// Reports changed positions to the leaders and fetches more.
    fn fetch_from_leaders(&mut self) {
        for (to, leader) in &mut self.leaders {
            if leader.changed.is_empty() {
                continue;
            }
            let changed = std::mem::take(&mut leader.changed).into_iter();
            let positions = changed.filter_map(|id| {
                let partition = self.partitions.get(&id)?;
                // Creating logs keeps the event loop busy, and producers would wait for this broker
                // in every ISR that it had joined. The next resend reports the position.
                let is_deferred = self.has_missing_logs && !partition.is_in_sync();
                let is_followed = partition.leader() == Some(*to) && !is_deferred;
                partition
                    .position(id.topic, id.index)
                    .filter(|_| is_followed)
            });
            let positions: Vec<_> = positions.collect();
            if positions.is_empty() {
                continue;
            }
            let mut request = 0;
            if leader.request == 0 || planted!(FetchesWithoutWaiting) {
                request = self.requests.allocate();
                leader.request = request;
            }
            let fetch = ReplicaFetch { request, positions };
            self.messages.push((*to, Message::ReplicaFetch(fetch)));
        }
    }

    /// Resends all positions periodically.
    pub(super) fn resend_positions(&mut self, now: Millis) {
        if now < self.resend_at {
            return;
        }
        self.resend_at = now + self.tuning.resend_interval;
        self.leaders = BTreeMap::new();
        let followed = self.partitions.iter();
        let followed = followed.filter_map(|(id, partition)| Some((*id, partition.leader()?)));
        for (id, leader) in followed {
            self.leaders.entry(leader).or_default().changed.insert(id);
        }
    }

    /// The ISR changes that this broker proposes as a leader.
    pub fn isr_proposals(&mut self, now: Millis) -> Vec<Command> {
        let (state, lag) = (&self.metadata, self.settings.max_replica_lag);
        let proposals = self.partitions.iter_mut().filter_map(|(id, partition)| {
            let is_live = |broker: i32| state.is_live(broker);
            let proposal = partition.propose_isr(lag, now, is_live);
            if partition.needs_flush() {
                self.dirty.insert(*id);
            }
            let (epoch, revision, isr) = proposal?;
            Some(Command::AlterIsr(AlterIsr {
                topic: id.topic,
                index: id.index,
                epoch,
                revision,
                isr,
            }))
        });
        proposals.collect()
    }
}

impl ReplicaAction {
    fn batch_bytes(&self) -> usize {
        match self {
            Self::Append(batches) => batches.len(),
            Self::Truncate(_) | Self::TruncateFully(_) => 0,
        }
    }
}

impl Follower {
    /// The next partition to serve, in round-robin order.
    fn next(&mut self) -> Option<PartitionId> {
        let after = self.last.map_or(Unbounded, Excluded);
        let mut later = self.behind.range((after, Unbounded));
        let next = *later.next().or_else(|| self.behind.first())?;
        self.behind.remove(&next);
        self.last = Some(next);
        Some(next)
    }
}
