//! Kafka's consumer protocol: subscriptions and assignments. The coordinator decodes them to report which member reads which
//! partition.

use std::collections::BTreeSet;

use crate::apis::TopicPartitions;
use crate::reader::{DecodeError, Reader};
use crate::value::Value;
use crate::version::Version;
use crate::writer::Writer;
use bytes::Bytes;

/// The protocol type of consumer groups.
pub const CONSUMER_PROTOCOL_TYPE: &str = "consumer";
/// The non-flexible encoding.
const FORMAT: Version = Version::new(0, 1);
/// Limit on decoded topics and partitions.
const MAX_ELEMENTS: usize = 100_000;

crate::message! {
    /// A member's subscription.
    struct Subscription {
        /// The schema version.
        format: i16,
        /// The topics.
        topics: Vec<String>,
    }

    /// A subscription of version 1 or later (KIP-429).
    struct CooperativeSubscription {
        /// The fields of version 0.
        subscription: Subscription,
        /// The assignor's own data.
        user_data: Option<Bytes>,
        /// The partitions that the member still consumes.
        owned: Vec<TopicPartitions>,
    }

    /// A member's assignment.
    struct ConsumerAssignment {
        /// The schema version.
        format: i16,
        /// The partitions.
        topics: Vec<TopicPartitions>,
    }
}

/// The topics of an encoded subscription; empty if it is malformed.
#[must_use]
pub fn subscribed_topics(metadata: &Bytes) -> Vec<String> {
    read::<Subscription>(metadata).map_or_else(|_| Vec::new(), |decoded| decoded.topics)
}

/// The partitions of an encoded assignment; empty if it is malformed.
#[must_use]
pub fn assigned_partitions(part: &Bytes) -> BTreeSet<(String, i32)> {
    let topics =
        read::<ConsumerAssignment>(part).map_or_else(|_| Vec::new(), |decoded| decoded.topics);
    let partitions = topics.into_iter().flat_map(|topic| {
        let partitions = topic.partitions.into_iter();
        partitions.map(move |index| (topic.name.clone(), index))
    });
    partitions.collect()
}

/// The partitions that a member keeps during a rebalance, from its encoded subscription.
#[must_use]
pub fn owned_partitions(metadata: &Bytes) -> Vec<TopicPartitions> {
    let decoded = read::<CooperativeSubscription>(metadata).ok();
    decoded
        .filter(|it| it.subscription.format >= 1)
        .map_or_else(Vec::new, |it| it.owned)
}

/// Whether an encoded assignment has more than partitions, so that only its assignor can make one.
#[must_use]
pub fn has_assignor_data(assignment: &Bytes) -> bool {
    let mut reader = Reader::new(assignment.clone(), MAX_ELEMENTS);
    let data = ConsumerAssignment::read(&mut reader, FORMAT)
        .and_then(|_| Option::<Bytes>::read(&mut reader, FORMAT));
    !assignment.is_empty() && !data.is_ok_and(|data| data.is_none_or(|data| data.is_empty()))
}

/// Encodes a subscription to these topics.
#[must_use]
pub fn encode_subscription(topics: Vec<String>) -> Bytes {
    write(&Subscription { format: 0, topics })
}

/// Encodes an assignment of these partitions.
#[must_use]
pub fn encode_assignment(topics: Vec<TopicPartitions>) -> Bytes {
    write(&ConsumerAssignment { format: 0, topics })
}

fn write(value: &impl Value) -> Bytes {
    let mut writer = Writer::default();
    value.write(&mut writer, FORMAT);
    // No assignor user data.
    None::<Bytes>.write(&mut writer, FORMAT);
    writer.content().into()
}

/// Ignores trailing bytes, because newer clients append fields.
fn read<T: Value>(bytes: &Bytes) -> Result<T, DecodeError> {
    T::read(&mut Reader::new(bytes.clone(), MAX_ELEMENTS), FORMAT)
}
