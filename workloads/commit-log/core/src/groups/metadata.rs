//! A stable consumer group, stored as a record of the offsets topic: Kafka's `GroupMetadataValue`, version 3.

use bytes::Bytes;
use quorate_kafka::apis::JoinProtocol;

use super::member::Member;
use super::{Group, GroupState};
use crate::Millis;
use crate::clients::RequestId;

quorate_kafka::message! {
    /// The value of a group metadata record.
    struct GroupMetadata {
        /// The schema version.
        version: i16 = 3,
        /// The protocol type, such as `consumer`.
        protocol_type: String,
        /// The generation id.
        generation: i32,
        /// The selected assignor.
        protocol: String,
        /// The member id of the leader.
        leader: String,
        /// When the record was written.
        timestamp: i64,
        /// All members.
        members: Vec<MemberMetadata>,
    }

    /// One member.
    struct MemberMetadata {
        /// The member id.
        id: String,
        /// `group.instance.id`.
        instance: Option<String>,
        /// `client.id`.
        client: String,
        /// The host it connected from.
        host: String,
        /// The rebalance timeout in milliseconds.
        rebalance_timeout: i32,
        /// The session timeout in milliseconds.
        session_timeout: i32,
        /// Its metadata for the selected assignor.
        subscription: Bytes,
        /// Its assignment.
        assignment: Bytes,
    }
}

impl GroupMetadata {
    /// Whether all strings fit the record's 16-bit lengths. Flexible requests can carry longer ones.
    pub fn is_encodable(&self) -> bool {
        let of_members = self
            .members
            .iter()
            .flat_map(|one| [&one.id, &one.client].into_iter().chain(&one.instance));
        let mut strings = of_members.chain([&self.protocol_type, &self.protocol, &self.leader]);
        strings.all(|text| i16::try_from(text.len()).is_ok())
    }
}

impl Group {
    /// Restores a stable group. Every member starts a new session.
    pub fn restore(stored: GroupMetadata, now: Millis) -> Self {
        let members = stored.members.into_iter().map(|one| {
            let member = Member {
                client: one.client,
                stored_host: one.host,
                is_unconfirmed: true,
                instance: one.instance,
                protocols: vec![JoinProtocol {
                    name: stored.protocol.clone(),
                    metadata: one.subscription,
                }],
                assignment: one.assignment,
                rebalance_timeout: one.rebalance_timeout.into(),
                session_timeout: one.session_timeout.into(),
                expires_at: now + Millis::from(one.session_timeout),
                ..Member::default()
            };
            (one.id, member)
        });
        Self {
            members: members.collect(),
            state: GroupState::Stable,
            generation: stored.generation,
            protocol_type: stored.protocol_type,
            protocol: stored.protocol,
            leader: stored.leader,
            is_stored: true,
            ..Self::default()
        }
    }

    /// A stable group that has no record yet.
    pub fn converted(members: GroupMetadata, now: Millis) -> Self {
        Self {
            is_dirty: true,
            ..Self::restore(members, now)
        }
    }

    /// Whether its record is out of date. Nothing is stored during a rebalance.
    pub fn needs_storing(&self) -> bool {
        match self.state {
            GroupState::Empty => self.is_stored,
            GroupState::Stable => self.is_dirty,
            GroupState::PreparingRebalance { .. } | GroupState::CompletingRebalance => false,
        }
    }

    /// The record to store; `None` is a tombstone.
    pub fn metadata(
        &self,
        host: impl Fn(RequestId) -> String,
        now: Millis,
    ) -> Option<GroupMetadata> {
        Some(self.snapshot(host, now))
            .filter(|it| self.state == GroupState::Stable && it.is_encodable())
    }

    /// The members with their last assignments, also during a rebalance.
    pub fn snapshot(&self, host: impl Fn(RequestId) -> String, now: Millis) -> GroupMetadata {
        let members = self.members.iter().map(|(id, member)| MemberMetadata {
            id: id.clone(),
            instance: member.instance.clone(),
            client: member.client.clone(),
            host: member.host(&host),
            rebalance_timeout: member.rebalance_timeout as i32,
            session_timeout: member.session_timeout as i32,
            subscription: member.metadata(&self.protocol),
            assignment: member.assignment.clone(),
        });
        GroupMetadata {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            timestamp: now,
            members: members.collect(),
            ..GroupMetadata::default()
        }
    }

    /// Notes that the record of [`Group::metadata`] was appended.
    pub fn mark_stored(&mut self) {
        (self.is_stored, self.is_dirty) = (self.state == GroupState::Stable, false);
    }
}
