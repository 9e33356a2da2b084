//! The internal `__consumer_offsets` topic. Each group is hashed onto one partition, whose leader is the group's coordinator.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::ConfigEntry;

use crate::cluster::{BrokerRegistration, ClusterMetadata};

/// The topic's name.
pub const NAME: &str = "__consumer_offsets";
/// `offsets.topic.num.partitions`. Groups are hashed onto it, so it must never change.
pub const PARTITIONS: i32 = 8;
/// The topic's `segment.bytes`.
const SEGMENT_BYTES: &str = "4194304";
/// The topic's `max.message.bytes`: unlimited, so that any group's records fit.
const MAX_MESSAGE_BYTES: &str = "2147483647";

/// The configs of the offsets topic.
pub fn settings() -> Vec<ConfigEntry> {
    let settings = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", SEGMENT_BYTES),
        ("max.message.bytes", MAX_MESSAGE_BYTES),
    ];
    let settings = settings.map(|(name, value)| ConfigEntry {
        name: name.into(),
        value: Some(value.into()),
    });
    settings.into()
}

/// The offsets partition of a group, using Kafka's hash.
pub fn partition_for(group: &str) -> i32 {
    let units = group.encode_utf16();
    let hash = units.fold(0i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(unit.into())
    });
    (hash & i32::MAX) % PARTITIONS
}

/// The id and registration of a group's coordinator.
pub fn coordinator<'m>(
    metadata: &'m ClusterMetadata,
    group: &str,
) -> Result<(i32, &'m BrokerRegistration), ErrorCode> {
    let topic = metadata.topics.get(NAME);
    let partition_state =
        topic.and_then(|topic| topic.partitions.get(partition_for(group) as usize));
    let leader = partition_state.map(|partition_state| partition_state.leader);
    let found = leader.and_then(|leader| Some((leader, metadata.brokers.get(&leader)?)));
    found.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
}
