//! The settings of a member.

use std::time::Duration;

use quorate_stream_sql::Mode;
use quorate_wire::stream_processor::STATE_BUFFER_BYTES;

use crate::active_node::ActiveNode;
use crate::keepalive::Steps;
use crate::metadata::FEATURE_LEVEL;

/// The settings of a member's worker and coordinator.
#[derive(Clone, Debug)]
pub struct Config {
    /// The member's name, as `POOL-ORDINAL`.
    pub name: String,
    /// The job's name in transactional IDs and the progress topic.
    pub job_name: String,
    /// A random number that identifies this process.
    pub incarnation: u64,
    /// Whether all members share one checkpoint store. Otherwise files are replicated.
    pub shared_checkpoints: bool,
    /// The size of the state changes that request an early checkpoint.
    pub state_buffer_bytes: usize,
    /// Whether late rows are only counted if the job has no dead-letter topic.
    pub drops_late_rows: bool,
    /// The SQL that is accepted.
    pub mode: Mode,
    /// Whether sinks emit [`Effect::Rows`] instead of writing topics.
    pub capture_sinks: bool,
    /// The time between a worker's reports. The other timeouts are multiples of it.
    pub heartbeat_interval: Duration,
    /// The missed reports after which a member counts as failed.
    pub failure_heartbeats: u32,
    /// The size at which checkpoint files are split. Other sizes are proportional to it.
    pub file_bytes: usize,
    /// The size of the output that requests an early checkpoint. The other sizes of the sinks are
    /// proportional to it.
    pub output_bytes: usize,
    /// The memory for the decompressed records of all source topics together.
    pub decompressed_bytes: usize,
    /// The rows that pass through the operators together. They should fit into the CPU's cache.
    pub batch_rows: usize,
    /// The records of a checkpoint that are written to the local store together.
    pub batch_writes: usize,
    /// The number of deltas beyond which they are merged, or a small state gets a new base.
    pub min_chain_length: usize,
    /// The feature level at which a new job starts, if all members support it. Tests of upgrades
    /// lower it.
    pub initial_level: u32,
    /// Where the worker publishes the node that it runs.
    pub active_node: ActiveNode,
    /// Where the worker counts the steps of its work.
    pub steps: Steps,
}

impl Config {
    /// The default settings.
    pub fn new(name: String, job_name: String, incarnation: u64) -> Self {
        Self {
            name,
            job_name,
            incarnation,
            shared_checkpoints: false,
            state_buffer_bytes: STATE_BUFFER_BYTES.default as usize,
            drops_late_rows: false,
            mode: Mode::Resource,
            capture_sinks: false,
            heartbeat_interval: Duration::from_millis(200),
            failure_heartbeats: 15,
            file_bytes: 2 << 20,
            output_bytes: 2 << 20,
            decompressed_bytes: 32 << 20,
            batch_rows: 256,
            batch_writes: 8192,
            min_chain_length: 32,
            initial_level: FEATURE_LEVEL,
            active_node: ActiveNode::default(),
            steps: Steps::default(),
        }
    }

    /// The silence after which a member counts as failed.
    pub(crate) fn failure_timeout(&self) -> Duration {
        self.heartbeat_interval * self.failure_heartbeats
    }

    /// The delay before a failed task runs again.
    pub(crate) fn retry_interval(&self) -> Duration {
        self.heartbeat_interval * 3
    }
}
