//! The last phase of some RateLimiter seeds: all members are stopped or killed at once, and their checkpoints must preserve the
//! long-window counters. Clients have stopped by then, so no new usage hides a loss.

use std::sync::Arc;

use quorate_rate_limiter_core::{Checkpoint, DecisionMode, Sharing};

use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::ms;

impl World {
    pub(super) fn begin_full_restart(&mut self) {
        // Leased hits count as used only until they are returned.
        if self.kind.parameters.sharing == Sharing::Lease
            || self.kind.full_restart.ops.is_empty()
            || self.rng.bool()
        {
            return;
        }
        self.kind.full_restart.remaining = self.remaining_hits();
        let is_graceful = self.rng.bool();
        self.counters.add(if is_graceful {
            "all members stopped"
        } else {
            "all members killed"
        });
        for at in 0..self.nodes.len() {
            // The periodic checkpoint.
            self.write_checkpoint(at);
            if is_graceful {
                let delay = self.rng.u64(..ms(20));
                self.after_on(delay, at, Event::Leave { at });
            } else {
                self.power_loss(at);
            }
        }
    }

    /// Describes a counter that has less usage than before the restart.
    pub(super) fn lost_usage(&mut self) -> Option<String> {
        let remaining = self.remaining_hits();
        let (before, after) = self
            .kind
            .full_restart
            .remaining
            .iter()
            .zip(remaining)
            .find(|(before, after)| after.is_none() || after > before)?;
        Some(format!(
            "a counter had {before:?} hits left before all members restarted, and has {after:?}"
        ))
    }

    fn remaining_hits(&mut self) -> Vec<Option<u32>> {
        let ops = self.kind.full_restart.ops.clone().into_values();
        ops.map(|op| {
            let at = self.member_named(self.kind.ring.owner(op.shard_key)?);
            let time = self.time(at);
            let process = self.nodes[at]
                .process
                .as_mut()
                .filter(|it| !it.is_leaving)?;
            Some(
                process
                    .counters
                    .decide(&[op], DecisionMode::Explain, time)
                    .results[0]
                    .remaining,
            )
        })
        .collect()
    }

    pub(super) fn checkpoint(&self, at: usize) -> Checkpoint {
        Checkpoint::new(Arc::new(self.nodes[at].disk.fs.clone()))
    }

    pub(super) fn write_checkpoint(&mut self, at: usize) {
        let (time, file) = (self.time(at), self.checkpoint(at));
        let node = &mut self.nodes[at];
        if let Some(process) = &mut node.process {
            let chunk = (time, process.counters.snapshot(0..usize::MAX, time));
            let is_full =
                self.kind.parameters.full_disks && self.phase == Phase::Faults && self.rng.bool();
            node.disk
                .fs
                .fail_after(is_full.then(|| self.rng.u64(..100)));
            if let Err(error) = file.write([chunk].into_iter()) {
                assert!(is_full, "checkpoint: {error}");
                self.counters.add("checkpoints failed");
            } else {
                self.kind.oracle.on_checkpoint(process.id());
            }
            node.disk.free_space();
        }
    }
}
