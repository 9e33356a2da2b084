//! One member of a group that uses the consumer protocol, and its way to its target assignment.

use std::collections::BTreeSet;

use quorate_kafka::apis::JoinProtocol;
use quorate_kafka::{DecodeError, Nullable};
use regex_lite::{Regex, RegexBuilder};

use super::assignor::{Partition, Partitions};
use crate::Millis;
use crate::internal_topics::{decode, encode};

/// The epoch of a static member that has left for a restart.
pub const RESTARTING: i32 = -2;
/// `group.consumer.session.timeout.ms`.
const SESSION_TIMEOUT: Millis = 45_000;
/// Limit on the memory of a compiled pattern, which also bounds the time to match it.
const MAX_REGEX_BYTES: usize = 64 << 10;

quorate_kafka::message! {
    /// The value of a member's record in the offsets topic.
    struct MemberRecord {
        /// The schema version.
        version: i16,
        /// The member epoch.
        epoch: i32,
        /// The epoch before it, which the member still has if a response was lost.
        previous_epoch: i32,
        /// The last epoch in which it gave up partitions. It may commit offsets with any later one.
        revoked_in: i32,
        /// `group.instance.id`.
        instance: Option<String>,
        /// `client.id`.
        client: String,
        /// The host it connected from.
        host: String,
        /// How long it may take to revoke partitions.
        rebalance_timeout_ms: i32,
        /// The assignor that it asks for.
        assignor: Option<String>,
        /// The subscribed names.
        names: BTreeSet<String>,
        /// The subscribed pattern, or empty.
        regex: String,
        /// The topics that match the pattern and that the member may describe.
        matched: BTreeSet<String>,
        /// The partitions that it may consume.
        assigned: Partitions,
        /// The partitions that it must give up.
        revoking: Partitions,
        /// Set if it uses the classic protocol. It is stored last, where older brokers ignore it.
        classic: Nullable<ClassicMember> [1..],
    }

    /// What a member that uses the classic protocol has sent in its JoinGroup request.
    struct ClassicMember {
        /// The session timeout.
        session_timeout_ms: i32,
        /// Its client-side assignors, in order of preference.
        protocols: Vec<JoinProtocol>,
    }
}

/// A member in memory.
#[derive(Debug, Default)]
pub struct Member {
    pub record: MemberRecord,
    pub target: Partitions,
    pub expires_at: Millis,
    pub revoke_by: Option<Millis>,
    /// The metadata version that `matched` is for.
    pub matched_at: i64,
}

/// Compiles a pattern that must match a whole topic name.
pub fn compile(pattern: &str) -> Option<Regex> {
    RegexBuilder::new(&format!("^(?:{pattern})$"))
        .size_limit(MAX_REGEX_BYTES)
        .build()
        .ok()
}

impl MemberRecord {
    pub fn encode(&self) -> Vec<u8> {
        let mut value = encode(self);
        value.extend(self.classic.0.iter().flat_map(encode));
        value
    }

    pub fn decode(value: &[u8]) -> Result<Self, DecodeError> {
        let mut record: Self = decode(value)?;
        let rest = value
            .get(encode(&record).len()..)
            .filter(|rest| !rest.is_empty());
        record.classic.0 = rest.map(decode).transpose()?;
        Ok(record)
    }

    pub fn is_classic(&self) -> bool {
        self.classic.0.is_some()
    }

    /// The client-side assignors of a classic member.
    pub fn protocols(&self) -> impl Iterator<Item = &JoinProtocol> {
        self.classic.0.iter().flat_map(|it| &it.protocols)
    }

    pub fn session_timeout(&self) -> Millis {
        self.classic
            .0
            .as_ref()
            .map_or(SESSION_TIMEOUT, |it| it.session_timeout_ms.into())
    }

    pub fn topics(&self) -> impl Iterator<Item = &String> {
        self.names.union(&self.matched)
    }

    pub fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.assigned.union(&self.revoking)
    }

    /// Estimated memory use.
    pub fn bytes(&self) -> usize {
        let texts = self
            .topics()
            .chain(&self.instance)
            .chain([&self.client, &self.regex]);
        1024 + texts
            .map(|text| size_of::<String>() + text.len())
            .sum::<usize>()
            + 3 * size_of::<Partition>() * self.assigned.len()
            + self
                .protocols()
                .map(|it| size_of::<JoinProtocol>() + it.name.len() + it.metadata.len())
                .sum::<usize>()
    }
}

impl Member {
    /// When it is removed unless it acts.
    pub fn deadline(&self) -> Millis {
        self.revoke_by
            .map_or(self.expires_at, |by| by.min(self.expires_at))
    }

    /// First revokes what the target lacks. Only then does it move to the group's epoch, and get the partitions that are free.
    pub fn reconcile(
        &mut self,
        group_epoch: i32,
        reported: Option<&Partitions>,
        owned: &mut Partitions,
        now: Millis,
    ) {
        let record = &mut self.record;
        if !record.revoking.is_empty()
            && reported.is_some_and(|reported| reported.is_disjoint(&record.revoking))
        {
            for released in std::mem::take(&mut record.revoking) {
                owned.remove(&released);
            }
            (record.revoked_in, self.revoke_by) = (record.epoch, None);
        }
        if record.revoking.is_empty() {
            record.revoking = record
                .assigned
                .extract_if(.., |one| !self.target.contains(one))
                .collect();
        }
        if !record.revoking.is_empty() {
            self.revoke_by
                .get_or_insert(now + Millis::from(record.rebalance_timeout_ms));
            return;
        }
        if record.epoch != group_epoch {
            (record.previous_epoch, record.epoch) = (record.epoch, group_epoch);
        }
        record
            .assigned
            .extend(self.target.iter().filter(|one| owned.insert(**one)));
    }
}
