//! A broker's internal batch sizes, intervals and memory limits. The server sets the memory limits,
//! and only simulations change the rest.

use crate::Millis;

/// Limits on the work of one step. Each step makes progress even at a limit of 1.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// The size after which a replica fetch response is closed.
    pub max_response_bytes: usize,
    /// The size limit per partition in such a response, unless a batch is larger.
    pub max_partition_bytes: usize,
    /// Followers resend all positions at this interval, because messages may be lost.
    pub resend_interval: Millis,
    /// Each new log needs several fsyncs, and a thousand at once would delay heartbeats until the
    /// broker is fenced. It also limits the logs that one step truncates or applies retention to.
    pub max_logs_created_per_tick: usize,
    /// Bytes per step while a coordinator loads its partition.
    pub replay_chunk_bytes: usize,
    /// Memory limit of a compaction's offset map. With more keys, it sorts them on disk.
    pub max_offset_map_bytes: usize,
    /// Limit on the producer states of all logs: one for each producer and partition.
    pub max_producers: usize,
    /// The memory of all offset indexes above which those of closed segments are thinned.
    pub max_index_bytes: usize,
    /// The least growth of an active segment between two summaries. Recovery scans about this much.
    pub summary_interval_bytes: u64,
    /// The number of commands at which the controller adds no further request to a proposal.
    pub max_batch_commands: usize,
}

impl Tuning {
    /// The estimated memory of one producer's state in one partition.
    pub const BYTES_PER_PRODUCER: usize = 200;
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            max_response_bytes: 4 << 20,
            max_partition_bytes: 1 << 20,
            resend_interval: 1000,
            max_logs_created_per_tick: 16,
            replay_chunk_bytes: 1 << 20,
            max_offset_map_bytes: 64 << 20,
            max_producers: usize::MAX,
            max_index_bytes: usize::MAX,
            summary_interval_bytes: 128 << 10,
            // A proposal of 4,096 commands still takes the next request.
            max_batch_commands: 4097,
        }
    }
}
