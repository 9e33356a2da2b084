//! Aligned checkpoint barriers (Carbone and others, "Lightweight Asynchronous Snapshots for
//! Distributed Dataflows", 2015).
//!
//! The sources stop, and the barrier passes the stages one by one. A worker sends it to a stage once
//! all workers have sent it to the stage before. After the last stage no row is in flight to this
//! worker, so it seals the epoch's changes and continues while they are written.

use std::time::Duration;

use bytes::Bytes;
use quorate_stream_processor_operators::StateError;

use super::Execution;
use super::key_groups::Half;
use crate::connectors::SINK_SHARDS;
use crate::group_set::GroupSet;
use crate::metadata::{Assignment, Segment};
use crate::planted::planted;

/// An epoch that has ended here, and is not in the local store yet.
pub struct Sealed {
    pub epoch: u64,
    /// The key groups that this worker owned on either side of the barrier.
    pub groups: GroupSet,
    /// Those that it changed, and those that it received at the barrier.
    pub changed: GroupSet,
    pub received: GroupSet,
    /// The encoded changes of `groups`, as far as they were written or received.
    pub records: Vec<Bytes>,
    pub upload: Upload,
}

/// The state of a sealed epoch's delta.
pub enum Upload {
    /// It is written at this time.
    Due(Duration),
    /// The segment with this name is being written.
    Running(String),
    Durable(Segment),
    /// Its checkpoint is complete, and it is being applied to the local store.
    Applying,
}

impl Execution {
    pub(super) fn advance_barrier(&mut self) -> Result<(), StateError> {
        if self.next_assignment.is_some()
            && !self.is_halted()
            && (self.barrier > 0 || self.is_ready() && self.finish_reading()?)
        {
            self.pass_stage();
        }
        Ok(())
    }

    fn pass_stage(&mut self) {
        if self.barrier == self.last_stage {
            self.release_output();
        }
        if self.barrier + 1 == self.last_stage && self.connectors.has_unpartitioned_output() {
            // It belongs to this epoch, but has no shard yet.
            return;
        }
        if self.barrier == 0 {
            self.paused_at = self.now.monotonic;
            self.snapshot_connectors(Half::Sources);
        } else if self.has_work || self.active_peers().any(|peer| peer.barrier < self.barrier) {
            // Due timers fire first, so that their output does not wait for another checkpoint.
            return;
        } else if self.barrier == self.last_stage && self.moves_unflushed_shard() {
            return;
        }
        self.has_work = true;
        if self.barrier == self.last_stage {
            self.snapshot_connectors(Half::Sinks);
            return self.seal();
        }
        for peer in self.peers.iter_mut().filter(|peer| peer.is_active()) {
            peer.batch.barrier = self.barrier + 1;
        }
        self.flush();
        self.barrier += 1;
    }

    /// At-least-once writes are not fenced. One in flight could land behind that of the key's next
    /// owner, and leave an upsert key with an old value.
    fn moves_unflushed_shard(&self) -> bool {
        let moves = |next: &Assignment| {
            let mut leaving = (self.owned - next.groups_of(&self.config.name)).iter();
            leaving.any(|group| group < SINK_SHARDS as usize)
        };
        self.next_assignment.as_ref().is_some_and(moves) && !self.connectors.is_flushed()
    }

    pub(super) fn seal(&mut self) {
        let next = self
            .next_assignment
            .take()
            .expect("the checkpoint has begun");
        let (epoch, owned, changed) = (self.epoch, self.owned, self.state.seal());
        if planted!(PublishesBeforeCheckpoint) {
            self.connectors.checkpoint_completed(epoch);
        }
        (self.epoch, self.barrier) = (epoch + 1, 0);
        assert!(self.are_queues_empty(), "the barrier empties the queues");
        self.final_decoded = None;
        self.sent_progress = None;
        for peer in &mut self.peers {
            peer.barrier = 0;
            peer.progress = None;
        }
        if self.due_lowering().is_some() {
            self.reset_watermarks();
        }
        if next != self.assignment {
            self.reassign(next);
        }
        let upload = if changed.is_empty() {
            Upload::Durable(Segment {
                epoch,
                ..Segment::default()
            })
        } else {
            Upload::Due(self.now.monotonic)
        };
        self.sealed = Some(Sealed {
            epoch,
            groups: owned | self.owned,
            changed,
            received: self.owned - owned,
            records: Vec::new(),
            upload,
        });
    }

    /// The acknowledgement of the checkpoint in progress. It waits for the handoffs, because their
    /// senders stop repeating them once the checkpoint is complete.
    pub fn durable_delta(&self) -> Option<&Segment> {
        match &self.sealed.as_ref()?.upload {
            Upload::Durable(delta) if self.waiting.is_empty() => Some(delta),
            _ => None,
        }
    }
}
