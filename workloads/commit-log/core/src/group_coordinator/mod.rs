//! The broker's group coordinator: consumer group membership and committed offsets. It serves the groups whose
//! `__consumer_offsets` partition this broker leads, and stores their state there through the replica manager.
//!
//! # Invariants
//! 1. **A group is served only from a loaded partition.** Loading waits until the high watermark
//!    covers all earlier epochs, so it finds every offset that a former coordinator acknowledged.
//! 2. **The memory belongs to one leader epoch.** A new epoch discards it even if this broker leads
//!    again, because another may have led in between.
//! 3. **An offset is visible only once its record is committed**, and a transaction's offset only
//!    after its marker. Membership does not depend on a commit: see `group_store`.

mod consumer_protocol;
mod delete_offsets;
mod describe;
mod group_store;
mod loading;
mod membership;
mod migration;
mod offsets;
mod pending_offsets;
mod records;
mod txn_offsets;
mod unassigned;

use std::collections::BTreeMap;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{ConsumerGroupHeartbeatRequest, JoinGroupRequest, SyncGroupRequest};

use crate::Millis;
use crate::clients::{Clients, RequestId};
use crate::cluster::PartitionId;
use crate::consumer_group::ConsumerGroup;
use crate::groups::{Group, Replies, Reply};
use crate::partition::ResponseSlot;
use crate::replica_manager::ReplicaManager;
use crate::settings::Settings;

pub use describe::{ConsumerPosition, GroupOverview};

/// The groups that this broker coordinates, and their offsets.
pub struct GroupCoordinator {
    settings: Settings,
    /// Generates member ids.
    rng: fastrand::Rng,
    /// The groups of the classic protocol, and those of the consumer protocol.
    groups: BTreeMap<String, Group>,
    consumer_groups: BTreeMap<String, ConsumerGroup>,
    /// The estimated memory use of the groups.
    group_bytes: usize,
    /// The offsets partitions that this coordinator has loaded, with the leader epoch.
    loaded: BTreeMap<i32, (PartitionId, i32)>,
    /// The offsets partitions that it is still replaying.
    loading: BTreeMap<i32, loading::Loading>,
    /// The committed offsets, by group.
    offsets: BTreeMap<String, records::Offsets>,
    pending: pending_offsets::PendingOffsets,
    /// An upper estimate of their memory use.
    offset_bytes: usize,
    /// When each group was last active.
    group_active_at: BTreeMap<String, Millis>,
    /// Subscribed partitions that no member is assigned to.
    unassigned: unassigned::Unassigned,
    retention_check_at: Millis,
    delayed_commits: BTreeMap<RequestId, offsets::DelayedCommit>,
    delayed_offset_deletes: BTreeMap<RequestId, delete_offsets::DelayedOffsetDelete>,
    group_writes: BTreeMap<RequestId, group_store::PendingWrite>,
}

impl GroupCoordinator {
    /// A coordinator that has loaded no partition yet.
    pub fn new(settings: Settings, rng: fastrand::Rng, now: Millis) -> Self {
        Self {
            rng,
            groups: BTreeMap::new(),
            group_bytes: 0,
            consumer_groups: BTreeMap::new(),
            loaded: BTreeMap::new(),
            loading: BTreeMap::new(),
            offsets: BTreeMap::new(),
            offset_bytes: 0,
            pending: Default::default(),
            group_active_at: BTreeMap::new(),
            unassigned: BTreeMap::new(),
            retention_check_at: now + settings.retention_check_interval,
            settings,
            delayed_commits: BTreeMap::new(),
            delayed_offset_deletes: BTreeMap::new(),
            group_writes: BTreeMap::new(),
        }
    }

    /// Handles the commit or failure of a write. A write that this coordinator does not wait for is ignored.
    pub fn acknowledge(
        &mut self,
        clients: &mut Clients,
        request_id: RequestId,
        slot: ResponseSlot,
        error: ErrorCode,
    ) {
        self.acknowledge_commit(clients, request_id, error);
        self.finish_group_write(clients, request_id, error);
        self.acknowledge_offset_delete(clients, request_id, slot, error);
    }

    /// Whether a group has members or offsets.
    fn knows(&self, group: &str) -> bool {
        self.groups.contains_key(group)
            || self.offsets.contains_key(group)
            || self.consumer_group(group).is_some()
    }

    /// The OffsetCommit requests that are waiting.
    pub fn delayed_requests(&self) -> impl Iterator<Item = RequestId> {
        self.delayed_commits.keys().copied()
    }

    /// Expires offsets, sessions and rebalances. Returns when more work is due.
    pub fn tick(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        now: Millis,
    ) -> Millis {
        if self.retention_check_at <= now {
            self.expire_offsets(replicas, now);
            self.recount_offset_bytes();
            self.update_unassigned(replicas.metadata(), now);
            self.retention_check_at = now + self.settings.retention_check_interval;
        }
        self.downgrade_groups(replicas, clients, now);
        let due = self.tick_groups(replicas, clients, now);
        self.tick_consumer_groups(replicas, now);
        due.min(self.retention_check_at)
    }
}

/// Whether a key of the offsets topic belongs to a group's members, and not to an offset.
pub fn is_membership_key(key: &[u8]) -> bool {
    matches!(
        crate::internal_topics::decode(key),
        Ok(consumer_protocol::KEY_VERSION | group_store::KEY_VERSION)
    )
}

fn reply(clients: &mut Clients, replies: Replies) {
    for reply in replies {
        match reply {
            Reply::Heartbeat(call, response) => {
                clients.respond_with::<ConsumerGroupHeartbeatRequest>(&call, &response)
            }
            Reply::Join(call, response) => {
                clients.respond_with::<JoinGroupRequest>(&call, &response)
            }
            Reply::Sync(call, response) => {
                clients.respond_with::<SyncGroupRequest>(&call, &response)
            }
        }
    }
}
