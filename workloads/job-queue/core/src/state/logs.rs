//! Appends to and trims the stored logs of jobs.

use std::collections::VecDeque;
use std::ops::Range;

use prost::Message;

use super::State;
use crate::log_buffer::{MAX_LOG_BYTES, skip_bytes};
use crate::proto::{LogIndex, LogSpan, ProcessId, Report, Stream};
use crate::scheduler::JobId;
use crate::storage::{delete_range, log_index_key, log_key, put};

impl State {
    /// Sets how much of each job's log is kept, for simulations.
    pub fn limit_job_logs(&mut self, bytes: u64) {
        self.max_job_log_bytes = Some(bytes);
    }

    /// Stores the part of a rank's output that is new.
    pub(super) fn append_log(&mut self, id: ProcessId, report: &Report) {
        let (offset, bytes) = (report.log_offset, &report.log);
        let Some(received) = self.live_rank(id).map(|rank| rank.log_offset) else {
            return;
        };
        let Some(new) = bytes
            .get(received.saturating_sub(offset) as usize..)
            .filter(|new| !new.is_empty())
        else {
            return;
        };
        let mut chunk = Vec::new();
        if offset > received {
            chunk.extend(
                format!("\n[{} bytes of output were dropped]\n", offset - received).bytes(),
            );
        }
        chunk.extend(new);
        let end = self.job(id.job).log.end + chunk.len() as u64;
        self.writes.push(put(log_key(id.job, end), chunk));
        let mut spans = spans_of(report);
        skip_bytes(&mut spans, received.saturating_sub(offset));
        let index = LogIndex {
            attempt: id.attempt,
            rank: id.rank,
            spans: spans.into(),
        };
        self.writes
            .push(put(log_index_key(id.job, end), index.encode_to_vec()));
        self.update_log(id.job, |job| {
            job.log.end = end;
            if let Some(lease) = &mut job.lease {
                lease.ranks[id.rank as usize].log_offset =
                    offset.saturating_add(bytes.len() as u64);
            }
        });
        let keep = self.max_job_log_bytes.unwrap_or(MAX_LOG_BYTES as u64);
        self.trim_log(id.job, keep);
    }

    /// Deletes the chunks that lie wholly before the last `keep` bytes.
    pub(super) fn trim_log(&mut self, id: JobId, keep: u64) {
        let log = self.job(id).log.clone();
        let start = log.end.saturating_sub(keep);
        if start > log.start {
            self.delete_log_chunks(id, log.start..start);
            self.update_log(id, |job| job.log.start = start);
        }
    }

    /// Deletes the chunks that end within these offsets.
    pub(super) fn delete_log_chunks(&mut self, id: JobId, offsets: Range<u64>) {
        if !offsets.is_empty() {
            self.writes.push(delete_range(
                log_key(id, offsets.start + 1),
                log_key(id, offsets.end + 1),
            ));
        }
    }
}

/// The report's spans if they cover its log, and otherwise one span of standard output.
fn spans_of(report: &Report) -> VecDeque<LogSpan> {
    let length = report.log.len() as u64;
    let spans = report.log_spans.iter().filter(|span| span.length > 0);
    if spans
        .clone()
        .map(|span| span.length)
        .try_fold(0, u64::checked_add)
        == Some(length)
    {
        return spans.copied().collect();
    }
    VecDeque::from([LogSpan {
        stream: Stream::Stdout.into(),
        offset: report.log_offset,
        length,
    }])
}
