//! A broker's internal batch sizes and intervals. Only simulations change them.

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
    /// broker is fenced.
    pub max_logs_created_per_tick: usize,
    /// Bytes per read while a coordinator loads its partition.
    pub replay_chunk_bytes: usize,
    /// Memory limit of a compaction's offset map. With more keys, it sorts them on disk.
    pub max_offset_map_bytes: usize,
    /// The number of commands at which the controller adds no further request to a proposal.
    pub max_batch_commands: usize,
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
            // A proposal of 4,096 commands still takes the next request.
            max_batch_commands: 4097,
        }
    }
}
