//! A group that uses the consumer protocol (KIP-848). The coordinator computes a target assignment, and each member moves to it
//! with its own heartbeats. A partition is assigned only after its last owner has released it or was removed.
//!
//! Only the members are stored. A new coordinator derives the target from what they own.

mod assignor;
mod classic;
mod conversion;
mod describe;
mod member;

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Nullable};

use crate::Millis;
use crate::cluster::ClusterMetadata;
use crate::cluster::acls::Operation;
use crate::security::Access;
use assignor::{Partition, Partitions, RANGE, Topics, UNIFORM};
use member::{Member, RESTARTING, compile};

pub use member::MemberRecord;

/// `group.consumer.heartbeat.interval.ms`, and the interval of a member that waits for partitions.
const HEARTBEAT_INTERVAL_MS: i32 = 3000;
const WAITING_INTERVAL_MS: i32 = 500;
/// Limit on each id, name and pattern.
const MAX_TEXT_BYTES: usize = 4096;

/// The members of a group and their assignments.
#[derive(Debug, Default)]
pub struct ConsumerGroup {
    epoch: i32,
    members: BTreeMap<String, Member>,
    /// The partitions that are assigned or being revoked.
    owned: Partitions,
    /// The metadata version that the target is for; `None` after the members have changed.
    assigned_at: Option<i64>,
    /// The members whose record is out of date.
    pub unstored: BTreeSet<String>,
}

impl ConsumerGroup {
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn record(&self, member: &str) -> Option<&MemberRecord> {
        Some(&self.members.get(member)?.record)
    }

    /// Estimated memory use.
    pub fn bytes(&self) -> usize {
        self.members
            .iter()
            .map(|(id, member)| id.len() + member.record.bytes())
            .sum()
    }

    /// Applies a stored record. The member starts a new session.
    pub fn restore(&mut self, id: String, record: Option<MemberRecord>, now: Millis) {
        self.members.remove(&id);
        if let Some(record) = record {
            self.epoch = self.epoch.max(record.epoch);
            self.members.insert(
                id,
                Member {
                    target: record.assigned.clone(),
                    expires_at: now + record.session_timeout(),
                    record,
                    ..Member::default()
                },
            );
        }
    }

    /// Handles a valid heartbeat that has a member id.
    pub fn heartbeat(
        &mut self,
        request: ConsumerGroupHeartbeatRequest,
        client: &str,
        access: &Access,
        metadata: &ClusterMetadata,
        now: Millis,
    ) -> Result<ConsumerGroupHeartbeatResponse, ErrorCode> {
        let (id, epoch) = (request.member.clone(), request.epoch);
        let reported = request.owned.as_deref().map(partitions);
        if epoch == 0 {
            self.join(&id, &request.instance)?;
        }
        let member = self
            .members
            .get_mut(&id)
            .filter(|it| !it.record.is_classic())
            .ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        let mut response = ConsumerGroupHeartbeatResponse {
            member: Some(id.clone()),
            epoch,
            ..Default::default()
        };
        if epoch < 0 {
            match epoch == RESTARTING && member.record.instance.is_some() {
                true => member.record.epoch = RESTARTING,
                false => drop(self.remove(&id)),
            }
            self.unstored.insert(id);
            return Ok(response);
        }
        let before = member.record.clone();
        let has_missed_response = epoch == before.previous_epoch
            && reported
                .as_ref()
                .is_some_and(|reported| reported.is_subset(&before.assigned));
        if before.epoch == RESTARTING || epoch != before.epoch && !has_missed_response {
            return Err(ErrorCode::FENCED_MEMBER_EPOCH);
        }
        // A client sends every field after a failure.
        let is_full = request.rebalance_timeout_ms >= 0 && reported.is_some();
        member.expires_at = now + member.record.session_timeout();
        (member.record.client, member.record.host) =
            (client.into(), access.identity().host.clone());
        subscribe(member, request, access, metadata);
        if !member.record.topics().eq(before.topics()) || member.record.assignor != before.assignor
        {
            self.assigned_at = None;
        }
        self.update_target(metadata);

        let member = self
            .members
            .get_mut(&id)
            .ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        member.reconcile(self.epoch, reported.as_ref(), &mut self.owned, now);
        let record = &member.record;
        if is_full || record.epoch != epoch || record.assigned != before.assigned {
            response.assignment = Nullable(Some(MemberAssignment {
                topics: by_topic(&record.assigned),
            }));
        }
        if *record != before {
            self.unstored.insert(id);
        }
        response.epoch = record.epoch;
        response.heartbeat_interval_ms = if record.assigned == member.target {
            HEARTBEAT_INTERVAL_MS
        } else {
            WAITING_INTERVAL_MS
        };
        Ok(response)
    }

    /// Validates the sender of an offset commit.
    pub fn may_commit(&self, member: &str, epoch: i32) -> Result<(), ErrorCode> {
        let record = self.record(member).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        let is_valid =
            epoch == record.epoch || (record.revoked_in + 1..record.epoch).contains(&epoch);
        let stale = if record.is_classic() {
            ErrorCode::ILLEGAL_GENERATION
        } else {
            ErrorCode::STALE_MEMBER_EPOCH
        };
        is_valid.then_some(()).ok_or(stale)
    }

    /// Removes the members whose session or rebalance timeout has passed.
    pub fn tick(&mut self, now: Millis) {
        let expired = self
            .members
            .iter()
            .filter(|(_, member)| member.deadline() <= now);
        for id in expired.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.remove(&id);
        }
    }

    /// Adds a member, which owns nothing. It inherits the target of its earlier session or static instance.
    fn join(&mut self, id: &str, instance: &Option<String>) -> Result<(), ErrorCode> {
        let earlier = match self.static_member(instance.as_deref()) {
            // A static member of the classic protocol does not announce its restart.
            Some((other, one))
                if other != id && one.record.epoch != RESTARTING && !one.record.is_classic() =>
            {
                return Err(ErrorCode::UNRELEASED_INSTANCE_ID);
            }
            Some((other, _)) => other.clone(),
            None => id.to_owned(),
        };
        let target = self.remove(&earlier).unwrap_or_default().target;
        let record = MemberRecord {
            instance: instance.clone(),
            revoked_in: self.epoch,
            ..Default::default()
        };
        self.members.insert(
            id.into(),
            Member {
                record,
                target,
                ..Member::default()
            },
        );
        Ok(())
    }

    fn static_member(&self, instance: Option<&str>) -> Option<(&String, &Member)> {
        instance?;
        self.members
            .iter()
            .find(|(_, one)| one.record.instance.as_deref() == instance)
    }

    fn remove(&mut self, id: &str) -> Option<Member> {
        self.assigned_at = None;
        self.unstored.insert(id.into());
        self.members.remove(id)
    }

    /// The assignor that most members ask for.
    fn assignor(&self) -> &'static str {
        let votes = |name| {
            self.members
                .values()
                .filter(|one| one.record.assignor.as_deref() == Some(name))
                .count()
        };
        if votes(RANGE) > votes(UNIFORM) {
            RANGE
        } else {
            UNIFORM
        }
    }

    fn update_target(&mut self, metadata: &ClusterMetadata) {
        let assigned_at = self.assigned_at.replace(metadata.version);
        if assigned_at == self.assigned_at {
            return;
        }
        self.owned = self
            .members
            .values()
            .flat_map(|one| one.record.partitions())
            .copied()
            .collect();
        let assign = if self.assignor() == RANGE {
            assignor::range
        } else {
            assignor::uniform
        };
        let (mut members, mut topics) = (Vec::from_iter(self.members.values_mut()), Topics::new());
        members.sort_by(|one, other| one.record.instance.cmp(&other.record.instance));
        for (position, member) in members.iter().enumerate() {
            for topic in member
                .record
                .topics()
                .filter_map(|name| metadata.topics.get(name))
            {
                topics
                    .entry(topic.id)
                    .or_insert((topic.partitions.len() as i32, Vec::new()))
                    .1
                    .push(position);
            }
        }
        let mut targets: Vec<_> = members.iter().map(|one| one.target.clone()).collect();
        assign(&topics, &mut targets);
        self.epoch +=
            i32::from(assigned_at.is_none() || members.iter().map(|one| &one.target).ne(&targets));
        members
            .into_iter()
            .zip(targets)
            .for_each(|(member, target)| member.target = target);
    }
}

/// The checks of a heartbeat that need no group.
pub fn validate(request: &ConsumerGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    let mut texts = request
        .topics
        .iter()
        .flatten()
        .chain(&request.regex)
        .chain(&request.instance)
        .chain([&request.group, &request.member]);
    let is_complete =
        request.rebalance_timeout_ms >= 0 && (request.topics.is_some() || request.regex.is_some());
    if request.group.is_empty()
        || request.epoch < RESTARTING
        || request.epoch == 0 && !is_complete
        || texts.any(|text| text.len() > MAX_TEXT_BYTES)
    {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    if request
        .assignor
        .as_deref()
        .is_some_and(|name| ![UNIFORM, RANGE].contains(&name))
    {
        return Err(ErrorCode::UNSUPPORTED_ASSIGNOR);
    }
    request
        .regex
        .as_deref()
        .map_or(Some(()), |pattern| compile(pattern).map(drop))
        .ok_or(ErrorCode::INVALID_REGULAR_EXPRESSION)
}

/// Applies the fields that a heartbeat has changed, and matches the pattern against new metadata.
fn subscribe(
    member: &mut Member,
    request: ConsumerGroupHeartbeatRequest,
    access: &Access,
    metadata: &ClusterMetadata,
) {
    let record = &mut member.record;
    if request.rebalance_timeout_ms >= 0 {
        record.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    record.assignor = request.assignor.or(record.assignor.take());
    if let Some(names) = request.topics {
        record.names = BTreeSet::from_iter(names);
    }
    if let Some(regex) = request.regex {
        (record.regex, record.matched, member.matched_at) = (regex, BTreeSet::new(), -1);
    }
    if !record.regex.is_empty()
        && member.matched_at != metadata.version
        && let Some(regex) = compile(&record.regex)
    {
        record.matched = metadata
            .topics
            .keys()
            .filter(|name| regex.is_match(name) && access.topic(Operation::Describe, name))
            .cloned()
            .collect();
        member.matched_at = metadata.version;
    }
}

fn partitions(topics: &[TopicIdPartitions]) -> Partitions {
    topics
        .iter()
        .flat_map(|one| {
            one.partitions.iter().map(|&index| Partition {
                topic: one.topic,
                index,
            })
        })
        .collect()
}

fn by_topic(partitions: &Partitions) -> Vec<TopicIdPartitions> {
    let all = Vec::from_iter(partitions);
    all.chunk_by(|one, next| one.topic == next.topic)
        .map(|same| TopicIdPartitions {
            topic: same[0].topic,
            partitions: same.iter().map(|one| one.index).collect(),
        })
        .collect()
}
