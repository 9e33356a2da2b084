//! Serves members of the classic protocol in a group that uses the consumer protocol. The
//! coordinator acts as the group leader: a member's epoch is its generation, a heartbeat tells it
//! to rejoin, JoinGroup reports what it still owns, and SyncGroup returns its assignment.

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{
    CONSUMER_PROTOCOL_TYPE, ErrorCode, encode_assignment, owned_partitions, subscribed_topics,
};

use super::assignor::{Partition, Partitions};
use super::member::{ClassicMember, Member, MemberRecord};
use super::{ConsumerGroup, MAX_TEXT_BYTES, by_topic};
use crate::Millis;
use crate::clients::RequestContext;
use crate::cluster::ClusterMetadata;
use crate::groups::MAX_SESSION_TIMEOUT_MS;

impl ConsumerGroup {
    /// Handles JoinGroup. A new member gets `new_id`.
    pub fn classic_join(
        &mut self,
        mut request: JoinGroupRequest,
        new_id: String,
        call: &RequestContext,
        host: String,
        metadata: &ClusterMetadata,
        now: Millis,
    ) -> Result<JoinGroupResponse, ErrorCode> {
        let is_new = request.member.is_empty();
        if is_new {
            request.member = new_id;
        } else {
            self.check_instance(&request.member, request.instance.as_deref())?;
        }
        validate(&request)?;
        let (id, protocol) = (request.member, &request.protocols[0]);
        let mut response = JoinGroupResponse {
            member: id.clone(),
            protocol_type: Some(request.protocol_type),
            protocol: Some(protocol.name.clone()),
            ..Default::default()
        };
        if is_new && call.version >= 4 && request.instance.is_none() {
            response.error = ErrorCode::MEMBER_ID_REQUIRED;
            return Ok(response);
        }
        if !self.record(&id).is_some_and(MemberRecord::is_classic) {
            self.join(&id, &request.instance)
                .map_err(|_| ErrorCode::FENCED_INSTANCE_ID)?;
        }
        let reported = reported_partitions(&protocol.metadata, metadata);
        let record = &mut self.members.get_mut(&id).expect("it has joined").record;
        let names = subscribed_topics(&protocol.metadata).into_iter().collect();
        if record.names != names {
            (record.names, self.assigned_at) = (names, None);
        }
        (record.client, record.host) = (call.client.clone(), host);
        record.rebalance_timeout_ms = match request.rebalance_timeout_ms {
            ..0 => request.session_timeout_ms,
            given => given,
        };
        // A slice would keep the whole request buffer alive.
        for protocol in &mut request.protocols {
            protocol.metadata = Bytes::copy_from_slice(&protocol.metadata);
        }
        record.classic.0 = Some(ClassicMember {
            session_timeout_ms: request.session_timeout_ms,
            protocols: request.protocols,
        });
        self.update_target(metadata);

        let member = self.members.get_mut(&id).expect("it has joined");
        member.expires_at = now + member.record.session_timeout();
        if member.record.revoking.is_empty() {
            member.revoke_by = None;
        }
        // An eager member has already released what the first step revokes.
        for _ in 0..2 {
            member.reconcile(self.epoch, Some(&reported), &mut self.owned, now);
        }
        response.generation = member.record.epoch;
        self.unstored.insert(id);
        Ok(response)
    }

    /// Handles SyncGroup.
    pub fn classic_sync(
        &mut self,
        request: SyncGroupRequest,
        metadata: &ClusterMetadata,
        now: Millis,
    ) -> Result<SyncGroupResponse, ErrorCode> {
        let record = &self
            .renew(
                &request.member,
                request.instance.as_deref(),
                request.generation,
                now,
            )?
            .record;
        Ok(SyncGroupResponse {
            protocol_type: Some(CONSUMER_PROTOCOL_TYPE.into()),
            protocol: request
                .protocol
                .or_else(|| Some(record.protocols().next()?.name.clone())),
            assignment: assignment(record, metadata),
            ..Default::default()
        })
    }

    /// Handles Heartbeat.
    pub fn classic_heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        metadata: &ClusterMetadata,
        now: Millis,
    ) -> Result<(), ErrorCode> {
        self.update_target(metadata);
        let must_rejoin = self
            .members
            .get(&request.member)
            .is_some_and(|it| it.record.epoch != self.epoch || !it.target.is_subset(&self.owned));
        let member = self.renew(
            &request.member,
            request.instance.as_deref(),
            request.generation,
            now,
        )?;
        if !must_rejoin {
            return Ok(());
        }
        member
            .revoke_by
            .get_or_insert(now + Millis::from(member.record.rebalance_timeout_ms));
        Err(ErrorCode::REBALANCE_IN_PROGRESS)
    }

    /// Handles LeaveGroup, by member id or instance id.
    pub fn leave(&mut self, id: &str, instance: Option<&str>) -> Result<(), ErrorCode> {
        let holder = self.static_member(instance).filter(|_| id.is_empty());
        let id = holder.map_or(id, |(id, _)| id).to_owned();
        self.check_instance(&id, instance)?;
        self.record(&id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        self.remove(&id);
        Ok(())
    }

    /// Validates a classic member, and renews its session.
    fn renew(
        &mut self,
        id: &str,
        instance: Option<&str>,
        generation: i32,
        now: Millis,
    ) -> Result<&mut Member, ErrorCode> {
        self.check_instance(id, instance)?;
        let member = self
            .members
            .get_mut(id)
            .filter(|it| it.record.is_classic())
            .ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if generation != member.record.epoch {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        member.expires_at = now + member.record.session_timeout();
        Ok(member)
    }

    fn check_instance(&self, id: &str, instance: Option<&str>) -> Result<(), ErrorCode> {
        let is_own = self
            .static_member(instance)
            .is_none_or(|(holder, _)| holder == id);
        is_own.then_some(()).ok_or(ErrorCode::FENCED_INSTANCE_ID)
    }
}

fn validate(request: &JoinGroupRequest) -> Result<(), ErrorCode> {
    let mut texts = request
        .protocols
        .iter()
        .map(|it| &it.name)
        .chain(&request.instance)
        .chain([&request.member]);
    if request.protocol_type != CONSUMER_PROTOCOL_TYPE || request.protocols.is_empty() {
        Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
    } else if !(1..=MAX_SESSION_TIMEOUT_MS).contains(&request.session_timeout_ms) {
        Err(ErrorCode::INVALID_SESSION_TIMEOUT)
    } else if texts.any(|text| text.len() > MAX_TEXT_BYTES) {
        Err(ErrorCode::INVALID_REQUEST)
    } else {
        Ok(())
    }
}

/// A partition by its topic's name, if it exists.
pub fn resolve(topic: &str, index: i32, metadata: &ClusterMetadata) -> Option<Partition> {
    let topic = metadata.partition_id(topic, index).ok()?.topic;
    Some(Partition { topic, index })
}

/// The partitions that a subscription reports as still owned.
pub fn reported_partitions(subscription: &Bytes, metadata: &ClusterMetadata) -> Partitions {
    owned_partitions(subscription)
        .iter()
        .flat_map(|it| {
            it.partitions
                .iter()
                .filter_map(|index| resolve(&it.name, *index, metadata))
        })
        .collect()
}

/// A member's assignment in the encoding of the classic protocol.
pub fn assignment(record: &MemberRecord, metadata: &ClusterMetadata) -> Bytes {
    let topics = by_topic(&record.assigned).into_iter().filter_map(|it| {
        Some(TopicPartitions {
            name: metadata.topic(it.topic)?.0.clone(),
            partitions: it.partitions,
        })
    });
    encode_assignment(topics.collect())
}
