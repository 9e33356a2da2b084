//! Drives the backfill of collection indexes, and parks the Redis commands that wait for it.

use quorate_store::{Read, StateError};

use super::pending::Accepted;
use super::state::Node;
use crate::api::Error;
use crate::redis::Pipeline;

impl<S: Read> Node<S> {
    pub(super) fn backfill(&mut self) -> Result<(), StateError> {
        if self.is_disk_full {
            return Ok(());
        }
        self.replica.backfill(self.config.backfill_bytes)
    }

    /// Whether a pipeline may follow a parked one on the same connection, and use its key. Only in
    /// a region with more members than copies does a connection submit several pipelines at once.
    pub(super) fn may_overtake(&self, pipeline: &Pipeline) -> bool {
        let parked = &self.pending.awaiting_index;
        !parked.is_empty()
            && self.placement.replication_factor < self.placement.members
            && (parked.contains(&pipeline.key_hash) || !pipeline.has_only_single_keys())
    }

    /// Parks Redis commands until their timeout, without blocking their partition.
    pub(super) fn await_index(&mut self, accepted: Accepted) {
        let reason = if self.is_disk_full {
            "the order of a sorted set or list cannot be built while the member's disk is full"
        } else if self.now.monotonic >= accepted.at + self.config.request_timeout {
            "the order of a sorted set or list is still being built after an upgrade; retry"
        } else {
            return self.pending.parked.push(accepted);
        };
        self.respond(accepted.origin, Err(Error::Unavailable(reason.into())));
    }
}
