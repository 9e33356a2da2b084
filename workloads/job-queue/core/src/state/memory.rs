//! Keeps the unfinished jobs of all tenants within the leader's memory.
//!
//! One batch can rewrite all of them, as when their deadlines pass together, and every scheduler
//! must be able to apply it. So a job is admitted only if there is memory for that batch too.

use super::State;
use super::graph::Size;
use crate::error::{Error, Result, require};

/// A job with its index entries, and the copies of its row without the spec, and its item in a reply.
const JOB_BYTES: usize = 5 << 10;
/// A spec is in the state, the proposed parts, the applied batch, the store's write batch, and the
/// memtable both as a part and as a row.
const SPEC_COPIES: usize = 6;
const REMEDY: &str = "raise resources.requests.memory of the JobQueue";

fn peak_bytes(size: Size) -> usize {
    size.jobs * JOB_BYTES + size.bytes * SPEC_COPIES
}

impl State {
    /// Sets the memory for unfinished jobs. Those that exist are kept even beyond it.
    pub fn limit_memory(&mut self, bytes: Option<usize>) {
        self.max_unfinished_bytes = bytes;
    }

    /// Checks that there is memory for this many more unfinished jobs.
    pub(super) fn check_memory(&self, more: Size) -> Result<()> {
        let tenants = self.tenants.values();
        let used = tenants.map(|it| peak_bytes(it.size) - peak_bytes(it.history_size));
        let needed = used.sum::<usize>() + peak_bytes(more);
        match self.max_unfinished_bytes {
            Some(limit) if needed > limit => Err(Error::LimitReached(format!(
                "the scheduler's memory for unfinished jobs ({} MiB) is full; wait for jobs to finish, or {REMEDY}",
                limit >> 20
            ))),
            _ => Ok(()),
        }
    }

    /// Refuses a workflow that does not fit even alone, so that its client does not retry.
    pub(super) fn check_workflow_memory(&self, size: Size) -> Result<()> {
        let limit = self.max_unfinished_bytes.unwrap_or(usize::MAX);
        require(
            peak_bytes(size) <= limit,
            "tasks",
            format_args!(
                "the workflow needs at least {} MiB of the scheduler's memory for unfinished jobs, which is {} MiB; {REMEDY}",
                peak_bytes(size).div_ceil(1 << 20),
                limit >> 20
            ),
        )
    }
}
