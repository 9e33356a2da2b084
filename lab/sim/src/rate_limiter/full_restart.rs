//! The last phase of some RateLimiter seeds: all members are stopped or killed at once, one loses its volume, or one is scaled
//! in. The long-window counters must lose nothing. Clients have stopped by then, so no new usage hides a loss.

use std::sync::Arc;

use quorate_rate_limiter_core::{Checkpoint, DecisionMode, Sharing};

use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::{Time, ms};

/// A long-window counter may lose the usage of this period with its owner, and no older usage.
const MAX_REPLICATION_LAG: Time = ms(2000);

impl World {
    pub(super) fn begin_full_restart(&mut self) {
        // Leased hits count as used only until they are returned.
        if self.kind.parameters.sharing == Sharing::Lease
            || self.kind.full_restart.ops.is_empty()
            || self.rng.u8(..3) == 0
        {
            return;
        }
        self.kind.full_restart.remaining = self.remaining_hits();
        match self.rng.u8(..4) {
            0 => self.scale_in(),
            1 => {
                let restart = &mut self.kind.full_restart;
                (restart.cause, restart.is_pending) = ("a volume was lost", true);
                let at = self.rng.usize(..self.nodes.len());
                self.after(MAX_REPLICATION_LAG, Event::LoseReplicatedVolume { at });
            }
            _ => self.restart_all(),
        }
    }

    /// The last member leaves for good, with usage that it has not replicated yet.
    fn scale_in(&mut self) {
        self.kind.full_restart.cause = "a member was scaled in";
        self.counters.add("members scaled in");
        let at = self.nodes.len() - 1;
        self.nodes[at].is_wanted = false;
        self.after_on(0, at, Event::Leave { at });
    }

    pub(super) fn lose_replicated_volume(&mut self, at: usize) {
        self.counters.add("volumes lost after replication");
        (self.kind.full_restart.is_pending, self.phase_since) = (false, self.now());
        self.lose_volume(at);
    }

    fn restart_all(&mut self) {
        self.kind.full_restart.cause = "all members restarted";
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
            "a counter had {before:?} hits left before {}, and has {after:?}",
            self.kind.full_restart.cause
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
