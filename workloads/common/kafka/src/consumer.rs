//! What consumers tell each other through their group. A broker need not understand it, but people ask who reads what.

use std::collections::BTreeSet;

use crate::apis::OffsetTopic;
use crate::reader::{Malformed, Reader};
use crate::value::Value;
use crate::version::Version;
use crate::writer::Writer;
use bytes::Bytes;

/// What a group of consumers says that it is for.
pub const CONSUMERS: &str = "consumer";
/// It lies as messages that are not flexible.
const FORMAT: Version = Version::new(0, 1);
/// So many topics and partitions are looked at.
const MOST_ELEMENTS: usize = 100_000;

crate::message! {
    /// What a member wants to read.
    struct Subscription {
        /// How the rest lies.
        format: i16,
        /// The topics.
        topics: Vec<String>,
    }

    /// What it is to read.
    struct Share {
        /// How the rest lies.
        format: i16,
        /// The partitions.
        topics: Vec<OffsetTopic>,
    }
}

/// The topics that a member wants to read, by what it told when it came; none, if that is something else.
#[must_use]
pub fn subscribed(metadata: &Bytes) -> Vec<String> {
    read::<Subscription>(metadata).map_or_else(|_| Vec::new(), |told| told.topics)
}

/// The partitions that a member reads, by the part that it was given.
#[must_use]
pub fn shared(part: &Bytes) -> BTreeSet<(String, i32)> {
    let topics = read::<Share>(part).map_or_else(|_| Vec::new(), |told| told.topics);
    let partitions = topics.into_iter().flat_map(|topic| {
        let partitions = topic.partitions.into_iter();
        partitions.map(move |index| (topic.name.clone(), index))
    });
    partitions.collect()
}

/// What a member tells when it comes, who wants to read these topics.
#[must_use]
pub fn subscription(topics: Vec<String>) -> Bytes {
    write(&Subscription { format: 0, topics })
}

/// The part of a member that is to read these partitions.
#[must_use]
pub fn share(topics: Vec<OffsetTopic>) -> Bytes {
    write(&Share { format: 0, topics })
}

fn write(value: &impl Value) -> Bytes {
    let mut writer = Writer::default();
    value.write(&mut writer, FORMAT);
    // What an assignor may add: nothing.
    None::<Bytes>.write(&mut writer, FORMAT);
    writer.content().into()
}

/// Newer clients add to the end.
fn read<T: Value>(bytes: &Bytes) -> Result<T, Malformed> {
    T::read(&mut Reader::new(bytes.clone(), MOST_ELEMENTS), FORMAT)
}
