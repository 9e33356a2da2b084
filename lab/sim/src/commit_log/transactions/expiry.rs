//! Checks the transaction timeout, and retention in a topic with open transactions.

use std::ops::Range;

use bytes::Bytes;
use quorate_kafka::apis::{ConfigEntry, CreateTopicsRequest, NewTopic};

use super::producer::{Step, TOPIC};
use crate::commit_log::codec::encode;
use crate::commit_log::state::{ReplicaView, World};
use crate::queue::ms;

/// More than any batch of the topic, which may exceed a small segment.
const MAX_BATCH_BYTES: u64 = 256;

/// Creates the topic with a limit on its size, or else on an age that every record has exceeded.
pub fn create_topic(retention_bytes: Option<u64>) -> Bytes {
    let (age, bytes) = retention_bytes.map_or((1, -1), |bytes| (-1, bytes as i64));
    let settings = [
        ("cleanup.policy", "delete".into()),
        ("retention.ms", age.to_string()),
        ("retention.bytes", bytes.to_string()),
    ];
    let settings = settings.map(|(name, value): (&str, String)| ConfigEntry {
        name: name.into(),
        value: Some(value),
    });
    let topics = vec![NewTopic {
        name: TOPIC.into(),
        partitions: -1,
        replicas: -1,
        settings: settings.into(),
        ..Default::default()
    }];
    encode(
        0,
        5,
        &CreateTopicsRequest {
            topics,
            timeout_ms: 200,
            validate_only: false,
        },
    )
}

impl World {
    /// Checks, after the response to a step, that a transaction within its timeout is open.
    pub(super) fn check_not_expired_early(
        &mut self,
        client: usize,
        step: Step,
        has_succeeded: bool,
    ) {
        let producer = &self.kind.transactions.producers[client];
        // A late InitProducerId may abort the transaction of a KIP-890 producer.
        if producer.bumps || matches!(step, Step::Init | Step::End(false)) {
            return;
        }
        let is_aborted =
            !has_succeeded && step == Step::End(true) && producer.steps[0] == Step::Init;
        if self.now() + ms(1) >= producer.begun_at + self.kind.parameters.transaction_timeout {
            return self.counters.add_if("transactions timed out", is_aborted);
        }
        assert!(
            !is_aborted,
            "transaction timeout: {} is aborted early",
            producer.transaction
        );
        self.counters.add_if(
            "open transactions checked against retention",
            self.kind.parameters.expires_transactions,
        );
    }

    /// Checks that a leader's step has left at least `retention.bytes`, if it has deleted records.
    pub(in crate::commit_log) fn check_retained_bytes(
        &mut self,
        before: ReplicaView,
        view: ReplicaView,
    ) {
        if let Some(limit) = self.kind.parameters.retention_bytes
            && before.start < view.start
            && before
                .led
                .zip(view.led)
                .is_some_and(|(old, new)| old.0 == new.0)
            && self.kind.metadata.partition_id(TOPIC, view.id.index) == Ok(view.id)
        {
            assert!(
                view.bytes >= limit,
                "retention: less than {limit} bytes are left of {before:?}: {view:?}"
            );
            self.counters.add("deletions by retention.bytes");
        }
    }

    /// Describes a leader that has a whole segment more than the limit, or a follower that keeps
    /// what its leader has deleted.
    fn excess_bytes(&self, index: i32, limit: u64) -> Option<String> {
        let id = self.kind.metadata.partition_id(TOPIC, index).ok()?;
        let log = self.log(self.current_leader(TOPIC, index)?, id)?;
        let (start, bytes) = (log.start_offset(), log.bytes());
        let max = limit + self.kind.parameters.segment_bytes + MAX_BATCH_BYTES;
        (bytes > max || self.replica_ranges(index).any(|it| it.start < start))
            .then(|| format!("retention keeps {bytes} bytes, or offsets below {start}"))
    }

    /// The liveness condition: retention has emptied every replica, or cut it to its size.
    pub(super) fn unexpired_records(&self) -> Option<String> {
        let parameters = &self.kind.parameters;
        if let Some(limit) = parameters.retention_bytes {
            return (0..parameters.partitions).find_map(|it| self.excess_bytes(it, limit));
        }
        // A marker has its broker's timestamp, which can be hours ahead.
        let kept = (0..parameters.partitions)
            .filter(|it| parameters.expires_transactions && !self.has_future_timestamp(TOPIC, *it))
            .flat_map(|index| self.replica_ranges(index))
            .find(|range| !range.is_empty())?;
        Some(format!("retention keeps the offsets {kept:?}"))
    }

    fn replica_ranges(&self, index: i32) -> impl Iterator<Item = Range<i64>> {
        let processes = self.nodes.iter().flat_map(|node| &node.process);
        processes.filter_map(move |process| process.broker.committed_range(TOPIC, index))
    }
}
