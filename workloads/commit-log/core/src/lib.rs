//! The sans-I/O core of CommitLog, a Kafka-compatible broker.
//!
//! [`log`] is the on-disk log of a partition. [`cluster`] has the metadata, the controller and the inter-broker protocol.
//! [`Broker`] takes request frames, peer messages and the time. It returns response frames in request order, peer messages, and
//! disk jobs to run on other threads. A record is committed once it is below its partition's high watermark: the smallest flushed
//! offset in the ISR.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod backup;
mod broker;
mod clients;
pub mod cluster;
mod consumer_group;
#[cfg(test)]
mod counting_disk;
pub mod declarations;
mod dedup;
mod document;
mod error_log;
mod executor;
mod group_coordinator;
mod groups;
pub mod internal_apis;
mod internal_topics;
mod lifecycle;
pub mod log;
mod log_dirs;
mod offsets_topic;
mod partition;
mod planted;
mod replica_manager;
mod request_numbers;
mod security;
mod settings;
mod standalone;
mod standalone_metadata;
mod topic_configs;
mod transaction_coordinator;
mod tuning;

pub use broker::{BadRequest, Broker, IsrStats, ProducerStats, TokenLogin, supported_apis};
pub use clients::{ClientId, Frame};
pub use cluster::PartitionId;
pub use error_log::{Errors, Task};
pub use executor::{Executor, Sequential};
pub use group_coordinator::{ConsumerPosition, GroupOverview};
pub use internal_topics::MAX_EXEMPT_PARTITIONS;
pub use log::{CleanJob, Flush, Scrub};
pub use offsets_topic::partition_for as coordinator_partition;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use quorate_kafka::ErrorCode;
pub use replica_manager::{
    Flushes, PRODUCER_RESERVE, PageEnd, ProduceOutcome, ReadJob, RecordPage, RecoveryCounters,
    SalvageJob,
};
pub use security::{Access, Identity, Policy, Users, VerifiedToken};
pub use settings::{OFFSETS_RETENTION, RETENTION_CHECK_INTERVAL, Settings, TopicSettings};
pub use standalone::StandaloneController;
pub use tuning::Tuning;

/// The topic of the schema registry.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// The position of a record in its partition.
pub type Offset = i64;

/// Milliseconds since the epoch, by the wall clock.
pub type Millis = i64;
