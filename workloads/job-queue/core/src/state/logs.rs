//! Appends to and trims the stored logs of jobs.

use super::State;
use crate::log_buffer::MAX_LOG_BYTES;
use crate::proto::ProcessId;
use crate::scheduler::JobId;
use crate::storage::{delete_range, log_key, put};

impl State {
    /// Stores the part of a rank's output that is new.
    pub(super) fn append_log(&mut self, id: ProcessId, offset: u64, bytes: &[u8]) {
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
        self.update_log(id.job, |job| {
            job.log.end = end;
            if let Some(lease) = &mut job.lease {
                lease.ranks[id.rank as usize].log_offset =
                    offset.saturating_add(bytes.len() as u64);
            }
        });
        self.trim_log(id.job, MAX_LOG_BYTES as u64);
    }

    /// Deletes the chunks that lie wholly before the last `keep` bytes.
    pub(super) fn trim_log(&mut self, id: JobId, keep: u64) {
        let log = self.job(id).log.clone();
        let start = log.end.saturating_sub(keep);
        if start > log.start {
            self.writes.push(delete_range(
                log_key(id, log.start + 1),
                log_key(id, start + 1),
            ));
            self.update_log(id, |job| job.log.start = start);
        }
    }
}
