//! Merges the chunks that several workers send to a sink shard, by the time behind each record.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};

use super::{SINK_SHARDS, close, records};
use crate::merge_queue::MergeQueue;

/// A chunk's partition count and sticky partition.
type Partitioning = [u32; 2];

#[derive(Default)]
pub struct OutputMerge {
    /// By key group, target and shard, with a queue for each worker.
    shards: BTreeMap<[u32; 3], MergeQueue<u64, (Partitioning, Bytes)>>,
    bytes: usize,
}

impl OutputMerge {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn push(&mut self, worker: u64, group: u32, chunk: &Bytes) {
        let mut rest = &chunk[..];
        let [target, shard, partitions, sticky] = std::array::from_fn(|_| rest.get_u32());
        let queue = self.shards.entry([group, target, shard]).or_default();
        while !rest.is_empty() {
            let start = chunk.len() - rest.len();
            records::take(&mut rest).expect("a chunk has whole records");
            let record = chunk.slice(start..chunk.len() - rest.len());
            self.bytes += record.len();
            queue.push(worker, rest.get_i64(), ([partitions, sticky], record));
        }
    }

    /// The records up to this time, as chunks without times, each with its key group.
    pub fn release(&mut self, until: i64, chunk_bytes: usize) -> Vec<(u32, Bytes)> {
        let mut chunks = Vec::new();
        let mut chunk = Vec::new();
        for (&[group, target, shard], queue) in &mut self.shards {
            let mut current = None;
            while let Some((_, ([partitions, sticky], record))) = queue.pop(until) {
                // A record without a key may go to any partition of the same shard.
                let routing = Some((partitions, sticky % SINK_SHARDS));
                if routing != current || chunk.len() >= chunk_bytes {
                    chunks.extend(current.map(|_| (group, close(&mut chunk))));
                    let header = [target, shard, partitions, sticky].map(u32::to_be_bytes);
                    chunk.extend(header.as_flattened());
                    current = routing;
                }
                self.bytes -= record.len();
                chunk.extend_from_slice(&record);
            }
            chunks.extend(current.map(|_| (group, close(&mut chunk))));
        }
        chunks
    }
}
