//! The output of a process that the scheduler has not stored yet.

use std::collections::VecDeque;

use crate::proto::{Exit, LogSpan, ProcessId, Report, Stream};

/// How much of a job's log is kept. It is the end of the log.
pub const MAX_LOG_BYTES: usize = 1 << 20;
/// How much log all reports of one call may carry.
pub const MAX_LOG_BYTES_PER_SYNC: usize = 2 * MAX_LOG_BYTES;
/// How much one report of a running process carries. It limits the load that a verbose job puts on the Raft log.
const MAX_LIVE_CHUNK_BYTES: usize = 64 << 10;
/// Bounds the overhead of a process that keeps switching between its streams.
const MAX_SPANS: usize = 16 << 10;

/// A buffer that drops its oldest bytes when it is full, so a process never waits for the scheduler.
#[derive(Debug, Default)]
pub struct LogBuffer {
    /// The offset of the first byte.
    offset: u64,
    bytes: VecDeque<u8>,
    /// Their lengths add up to that of `bytes`.
    spans: VecDeque<LogSpan>,
    stream_lengths: [u64; 2],
}

impl LogBuffer {
    /// Appends standard output.
    pub fn push(&mut self, bytes: &[u8]) {
        self.push_stream(Stream::Stdout, bytes);
    }

    /// Appends output of either stream.
    pub fn push_stream(&mut self, stream: Stream, bytes: &[u8]) {
        let length = bytes.len() as u64;
        match self.spans.back_mut() {
            Some(last) if last.stream() == stream => last.length += length,
            _ => self.spans.push_back(LogSpan {
                stream: stream.into(),
                offset: self.stream_lengths[stream as usize],
                length,
            }),
        }
        self.stream_lengths[stream as usize] += length;
        self.bytes.extend(bytes);
        if self.spans.len() > MAX_SPANS {
            self.acknowledge(self.offset + self.spans[0].length);
        }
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
        skip_bytes(&mut self.spans, count);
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
        let mut left = length as u64;
        let spans = self.spans.iter().map_while(|span| {
            let length = (left > 0).then_some(span.length.min(left))?;
            left -= length;
            Some(LogSpan { length, ..*span })
        });
        Report {
            log_spans: spans.collect(),
            id: Some(id),
            log_offset: self.offset,
            log: self.bytes.range(..length).copied().collect(),
            exit: exit.filter(|_| length == self.bytes.len()).cloned(),
            ..Report::default()
        }
    }
}

/// Removes the first `count` bytes from a list of spans.
pub(crate) fn skip_bytes(spans: &mut VecDeque<LogSpan>, mut count: u64) {
    while let Some(first) = spans.front_mut() {
        if first.length > count {
            first.offset = first.offset.saturating_add(count);
            first.length -= count;
            return;
        }
        count -= first.length;
        spans.pop_front();
    }
}
