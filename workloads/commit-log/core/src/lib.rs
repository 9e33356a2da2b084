//! The sans-I/O core of CommitLog, a Kafka-compatible broker.
//!
//! [`log`] is the on-disk log of a partition. [`cluster`] has the metadata, the controller and the inter-broker protocol.
//! [`Broker`] takes request frames, peer messages and the time. It returns response frames in request order, peer messages, and
//! disk jobs to run on other threads. A record is committed once it is below its partition's high watermark: the smallest flushed
//! offset in the ISR.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod broker;
mod clients;
pub mod cluster;
mod document;
mod groups;
pub mod log;
mod partition;
mod planted;
mod settings;
mod standalone;
mod topic_configs;

pub use broker::{
    BadRequest, Broker, ConsumerPosition, Flushes, GroupOverview, IsrStats, PageEnd, PartitionId,
    ProduceOutcome, RecordPage, supported_apis,
};
pub use clients::{ClientId, Frame};
pub use log::{CleanJob, Flush, Scrub};
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use quorate_kafka::ErrorCode;
pub use settings::{Settings, TopicSettings};
pub use standalone::StandaloneController;

/// The position of a record in its partition.
pub type Offset = i64;

/// Milliseconds since the epoch, by the wall clock.
pub type Millis = i64;
