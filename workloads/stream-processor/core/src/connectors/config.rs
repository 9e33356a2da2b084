//! The settings that all connectors of a job share.

use quorate_kafka::partition_for;
use quorate_kafka_client::{Client, Reactor};

use crate::active_node::ActiveNode;

/// The job's identity and defaults.
#[derive(Clone, Debug, Default)]
pub struct ConnectorConfig {
    /// `NAMESPACE.NAME`, the prefix of the progress topic and of transactional IDs.
    pub job: String,
    /// The reset token. Output that was published under another one does not stop the job.
    pub generation: String,
    /// Number of key groups.
    pub key_groups: u32,
    /// The brokers of tables that name none.
    pub default_brokers: Option<String>,
    /// The schema registry of tables that name none.
    pub default_registry: Option<String>,
    /// The guarantee of dead letters, and of sinks that choose none.
    pub exactly_once: bool,
    /// The topic for records that cannot be processed.
    pub dead_letter_topic: Option<String>,
    /// See [`crate::Config::output_bytes`].
    pub output_bytes: usize,
    /// The size at which a transaction ends, also within an epoch.
    pub transaction_bytes: usize,
    /// See [`crate::Config::decompressed_bytes`].
    pub decompressed_bytes: usize,
    /// Call IDs count up from here, and must differ from those of earlier attempts.
    pub first_call_id: u64,
    /// Where the sources publish which of them decodes records.
    pub active_node: ActiveNode,
}

impl ConnectorConfig {
    /// A client of these brokers, or of the default ones if the list is empty.
    pub(super) fn client(&self, reactor: &Reactor, brokers: &str) -> Client {
        let default = self
            .default_brokers
            .as_deref()
            .filter(|_| brokers.is_empty());
        Client::new(reactor, default.unwrap_or(brokers))
    }
}

/// A 31-bit hash that checkpoints and transactional IDs depend on.
pub(super) fn stable_hash(text: &str) -> u32 {
    partition_for(text.as_bytes(), usize::MAX) as u32
}
