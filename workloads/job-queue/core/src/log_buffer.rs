//! The output of a process that the scheduler has not stored yet.

use std::collections::VecDeque;

use crate::proto::{Exit, ProcessId, Report};

/// How much of a job's log is kept. It is the end of the log.
pub const MAX_LOG_BYTES: usize = 1 << 20;
/// How much log all reports of one call may carry.
pub const MAX_LOG_BYTES_PER_SYNC: usize = 2 * MAX_LOG_BYTES;
/// How much one report of a running process carries. It limits the load that a verbose job puts on the Raft log.
const MAX_LIVE_CHUNK_BYTES: usize = 64 << 10;

/// A buffer that drops its oldest bytes when it is full, so a process never waits for the scheduler.
#[derive(Debug, Default)]
pub struct LogBuffer {
    /// The offset of the first byte.
    offset: u64,
    bytes: VecDeque<u8>,
}

impl LogBuffer {
    /// Appends output.
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend(bytes);
        self.acknowledge(self.end().saturating_sub(MAX_LOG_BYTES as u64));
    }

    /// The offset after the last byte.
    pub fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }

    /// Drops the bytes before this offset.
    pub fn acknowledge(&mut self, offset: u64) {
        let count = offset.clamp(self.offset, self.end()) - self.offset;
        self.bytes.drain(..count as usize);
        self.offset += count;
    }

    /// Whether everything is stored.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// A report with the next chunk, which is taken from `budget`. The exit is included only with the last chunk.
    pub fn report(&self, id: ProcessId, exit: Option<&Exit>, budget: &mut usize) -> Report {
        let limit = if exit.is_some() {
            MAX_LOG_BYTES
        } else {
            MAX_LIVE_CHUNK_BYTES
        };
        let length = self.bytes.len().min(limit).min(*budget);
        *budget -= length;
        Report {
            id: Some(id),
            log_offset: self.offset,
            log: self.bytes.range(..length).copied().collect(),
            exit: exit.filter(|_| length == self.bytes.len()).cloned(),
            ..Report::default()
        }
    }
}
