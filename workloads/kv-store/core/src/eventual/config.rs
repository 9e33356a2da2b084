//! The limits and intervals of eventual replication.

use std::time::Duration;

/// The settings of [`super::Eventual`].
#[derive(Clone, Debug)]
pub struct EventualConfig {
    /// The number of voters of a range that is not moving.
    pub replication_factor: usize,
    /// How long a request waits for its quorum.
    pub request_timeout: Duration,
    /// How long a request waits before it is sent to all replicas again.
    pub retry_interval: Duration,
    /// How often a leader folds its pending writes.
    pub fold_interval: Duration,
    /// How long a write stays pending before, and between, comparisons with the other replicas.
    pub anti_entropy_interval: Duration,
    /// How often the Raft state is flushed so that folded writes can be deleted.
    pub cleanup_interval: Duration,
    /// How long a tombstone is kept. It must exceed the clock skew plus the request timeout.
    pub tombstone_lifetime: Duration,
    /// How long a hint waits for its replica.
    pub hint_lifetime: Duration,
    /// The memory of all hints.
    pub max_hint_bytes: usize,
    /// The memory of the index of pending writes. Their values are only on disk.
    pub max_index_bytes: usize,
    /// A message or a fold ends with the write that reaches this size.
    pub batch_bytes: usize,
}

impl Default for EventualConfig {
    fn default() -> Self {
        Self {
            replication_factor: 3,
            request_timeout: Duration::from_secs(5),
            retry_interval: Duration::from_millis(200),
            fold_interval: Duration::from_millis(100),
            anti_entropy_interval: Duration::from_secs(1),
            cleanup_interval: Duration::from_secs(5),
            tombstone_lifetime: Duration::from_secs(24 * 3600),
            hint_lifetime: Duration::from_secs(60),
            max_hint_bytes: 48 << 20,
            max_index_bytes: 128 << 20,
            batch_bytes: 256 << 10,
        }
    }
}
