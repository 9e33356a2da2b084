//! Stores consumer group membership in the offsets topic, so that a new coordinator continues the generation without a rebalance.
//!
//! A member learns its assignment only after the record is committed. If the record cannot be committed, the group continues
//! without it: consumers must keep reading while the offsets topic is below `min.insync.replicas`.
//!
//! Brokers that predate these records skip them, because the key does not decode as an offset key.

use quorate_kafka::{DecodeError, ErrorCode, Record};

use super::consumer_protocol::store_members;
use super::records::{append, await_commit};
use super::{GroupCoordinator, reply};
use crate::clients::{Clients, RequestId};
use crate::groups::{Group, Replies};
use crate::internal_topics::{decode, encode};
use crate::replica_manager::ReplicaManager;
use crate::{Millis, Offset};

/// How long responses wait for the record. Kafka's `offsets.commit.timeout.ms`.
const COMMIT_TIMEOUT: Millis = 5000;
/// The key version that marks group metadata.
pub const KEY_VERSION: i16 = 2;

quorate_kafka::message! {
    /// Kafka's `GroupMetadataKey`.
    struct GroupKey {
        /// Always [`KEY_VERSION`].
        version: i16,
        /// The group id.
        group: String,
    }
}

/// Responses that wait for a group's record.
pub struct PendingWrite {
    group: String,
    replies: Replies,
    due: Millis,
}

impl GroupCoordinator {
    /// Appends a group's record if it is out of date, and returns the offset after it. After a failure the next tick retries.
    pub(super) fn store_group(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &Clients,
        name: &str,
        now: Millis,
    ) -> Option<Offset> {
        let group = self
            .groups
            .get(name)
            .filter(|group| group.needs_storing())?;
        let value = group.metadata(|request_id| clients.host(request_id), now);
        let key = GroupKey {
            version: KEY_VERSION,
            group: name.to_owned(),
        };
        let record = (encode(&key), value.as_ref().map(encode));
        let end = append(replicas, name, &[record], now).ok()?;
        self.groups.get_mut(name)?.mark_stored();
        Some(end)
    }

    /// Sends the responses caused by the request `request_id` once the group's latest record is committed.
    pub(super) fn reply_when_stored(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        group: String,
        request_id: RequestId,
        replies: Replies,
        now: Millis,
    ) {
        let members = self
            .consumer_groups
            .get_mut(&group)
            .and_then(|found| store_members(replicas, &group, found, now));
        if let Some(end) = self.store_group(replicas, clients, &group, now).or(members)
            && await_commit(replicas, &group, end, request_id, (0, 0)) == Ok(true)
        {
            let due = now + COMMIT_TIMEOUT;
            self.group_writes.insert(
                request_id,
                PendingWrite {
                    group,
                    replies,
                    due,
                },
            );
            return;
        }
        let pending = self
            .group_writes
            .values_mut()
            .filter(|one| one.group == group);
        match pending.max_by_key(|one| one.due) {
            Some(pending) => pending.replies.extend(replies),
            None => reply(clients, replies),
        }
    }

    /// Releases the responses whose records were not committed in time.
    pub fn expire_delayed(&mut self, clients: &mut Clients, now: Millis) {
        for (_, expired) in self
            .group_writes
            .extract_if(.., |_, write| write.due <= now)
        {
            reply(clients, expired.replies);
        }
    }

    /// The earliest deadline of a delayed response.
    pub fn deadline(&self) -> Option<Millis> {
        self.group_writes.values().map(|write| write.due).min()
    }

    /// Releases the responses that wait under `request_id`, if any.
    pub(super) fn finish_group_write(
        &mut self,
        clients: &mut Clients,
        request_id: RequestId,
        error: ErrorCode,
    ) {
        let Some(PendingWrite { replies, .. }) = self.group_writes.remove(&request_id) else {
            return;
        };
        let replies = replies.into_iter().map(|reply| match error {
            ErrorCode::NONE => reply,
            _ => reply.failed(ErrorCode::NOT_COORDINATOR),
        });
        reply(clients, replies.collect());
    }

    /// Applies a group metadata record while the coordinator loads its partition.
    pub(super) fn load_group(
        &mut self,
        record: &Record<'_>,
        now: Millis,
    ) -> Result<(), DecodeError> {
        let key: GroupKey = decode(record.key.unwrap_or_default())?;
        self.groups.remove(&key.group);
        if let Some(value) = record.value {
            self.groups
                .insert(key.group, Group::restore(decode(value)?, now));
        }
        Ok(())
    }
}
