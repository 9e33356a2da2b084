//! Checks the transaction timeout, and retention in a topic with open transactions.

use std::ops::Range;

use bytes::Bytes;
use quorate_kafka::apis::{ConfigEntry, CreateTopicsRequest, NewTopic};

use super::producer::{Step, TOPIC};
use crate::commit_log::codec::encode;
use crate::commit_log::state::World;
use crate::queue::ms;

/// Creates the topic with a retention that every record has exceeded.
pub fn create_topic() -> Bytes {
    let settings =
        [("cleanup.policy", "delete"), ("retention.ms", "1")].map(|(name, value)| ConfigEntry {
            name: name.into(),
            value: Some(value.into()),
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

    /// The liveness condition: retention has emptied every replica.
    pub(super) fn unexpired_records(&self) -> Option<String> {
        let parameters = &self.kind.parameters;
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
