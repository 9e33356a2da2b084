//! The commit log without I/O.
//!
//! [`log`] is what a partition keeps on its disk. [`cluster`] is what the brokers agree on, and what they say to each other.
//! [`Broker`] answers clients who speak Kafka's protocol: it is given frames, messages and the time, and hands back frames, in the
//! order in which each client asked, and messages; and, apart from itself, what has to wait for the disk. What is acknowledged is
//! below the high watermark of its partition: the least offset up to which every replica that is in sync has flushed.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod alone;
mod broker;
mod clients;
pub mod cluster;
mod document;
mod groups;
pub mod log;
mod partition;
mod planted;
mod settings;
mod topic_configs;

pub use alone::Alone;
pub use broker::{
    BadRequest, Broker, Flushes, GroupLook, IsrStats, Look, Looked, PartitionId, Produced,
    ReadPartition,
};
pub use clients::{ClientId, Frame};
pub use log::{Clean, Flush, Scrub};
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use quorate_kafka::ErrorCode;
pub use settings::{Settings, TopicSettings};

/// The number of a record in its partition.
pub type Offset = i64;

/// Milliseconds since the epoch, by the wall clock.
pub type Millis = i64;
