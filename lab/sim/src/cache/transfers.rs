//! Checks resyncs and slot imports: a copy survives a short silence, and after the faults its cost
//! follows the size of the data.

use quorate_cache_core::cluster::member::TransferStatistics;
use quorate_cache_core::cluster::{Payload, ReplicationMessage, Role};
use quorate_cache_core::{Slots, Snapshot};

use super::parameters::Dataset;
use super::process::Stream;
use super::state::{Event, World};

/// How often a node may be sent each source's data: the rest of a copy that began during the
/// faults, a whole copy, and another after a failover.
const MAX_SNAPSHOTS: u64 = 3;

impl World {
    /// Records a replication message when it is sent.
    pub(super) fn record_sent(&mut self, [from, to]: [usize; 2], message: &ReplicationMessage) {
        if self.kind.parameters.has_pipelines
            && let ReplicationMessage::Data {
                payload: Payload::FullResync { .. } | Payload::SlotResync { .. },
                ..
            } = message
        {
            self.after_on(0, from, Event::Pipeline { at: from });
        }
        match *message {
            ReplicationMessage::Psync {
                epoch, stream_id, ..
            }
            | ReplicationMessage::ResumeSnapshot {
                epoch, stream_id, ..
            } => self.begin_stream(from, stream_id, epoch, None),
            ReplicationMessage::Import {
                epoch,
                stream_id,
                migration,
                ..
            } => self.begin_stream(from, stream_id, epoch, Some(migration)),
            ReplicationMessage::Ack {
                stream_id, next, ..
            } => {
                let process = self.nodes[from].process.as_mut().expect("the sender runs");
                if let Some(stream) = process.stream.as_mut().filter(|it| it.id == stream_id) {
                    stream.acked = next;
                }
            }
            ReplicationMessage::Data { ref payload, .. } if self.is_catching_up() => {
                match payload {
                    Payload::FullResync { .. } | Payload::SlotResync { .. } => {
                        self.measure_snapshot(from)
                    }
                    Payload::Frames(frames) => {
                        *self.kind.recovery.stream_bytes.entry(to).or_default() +=
                            frames.len() as u64
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    /// Checks that a node gives up a copy only for another source, or after the resync timeout.
    fn begin_stream(&mut self, at: usize, id: u64, epoch: u64, migration: Option<u64>) {
        let clock = self.clock(at);
        let process = self.nodes[at].process.as_mut().expect("the sender runs");
        let previous = process.stream.replace(Stream {
            id,
            epoch,
            migration,
            acked: 0,
            chunk_at: None,
        });
        let previous = previous.filter(|it| (it.epoch, it.migration) == (epoch, migration));
        if let Some(chunk_at) = previous.and_then(|it| it.chunk_at) {
            let silence = clock - chunk_at;
            assert!(
                silence >= self.kind.parameters.settings.resync_timeout,
                "repeated work: n-{at} restarts its copy after a silence of {silence:?}"
            );
            self.counters.add("copies that timed out");
        }
    }

    /// Records a stream's message that a node has handled. `before` are its earlier statistics.
    pub(super) fn record_received(&mut self, at: usize, before: TransferStatistics) {
        let clock = self.clock(at);
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        let after = process.node.transfer_statistics();
        let Some(stream) = &mut process.stream else {
            return;
        };
        let role = process.node.role();
        if matches!(role, Role::Replica { .. }) && process.node.is_complete() {
            stream.chunk_at = None;
        } else if after.snapshot_bytes > before.snapshot_bytes {
            let timeout = self.kind.parameters.settings.replication_timeout;
            self.counters.add_if(
                "copies that outlasted a silence",
                stream.chunk_at.is_some_and(|at| clock > at + timeout),
            );
            stream.chunk_at = Some(clock);
        }
        let source = match (stream.migration, role.shard_number()) {
            (Some(migration), _) => ("migration", migration),
            (None, shard) => ("shard", shard.expect("only a replica resyncs").into()),
        };
        let has_tiny_backlog = self.kind.parameters.has_tiny_backlog();
        let starts = |it: TransferStatistics| {
            it.full_resyncs + it.imports + if has_tiny_backlog { 0 } else { it.slot_resyncs }
        };
        if starts(after) > starts(before) && self.is_catching_up() {
            self.kind
                .recovery
                .sources
                .entry(at)
                .or_default()
                .insert(source);
            self.count_transfer(at, source.0, source.1);
        }
    }

    /// Records the size of a snapshot of all that a node has.
    pub(super) fn measure_snapshot(&mut self, at: usize) {
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        let mut bytes = self.kind.parameters.memory;
        // It fills the memory, and an encoding would take long.
        if self.kind.parameters.dataset != Dataset::Evicting {
            let mut snapshot = Snapshot::of(&Slots::all());
            let mut frames = Vec::new();
            while process
                .store
                .engine
                .snapshot_next(&mut snapshot, 1 << 20, &mut frames)
            {}
            bytes = frames.len() as u64;
        }
        let largest = &mut self.kind.recovery.snapshot_bytes;
        *largest = bytes.max(*largest);
    }

    pub(super) fn max_recovery_bytes(&self, at: usize) -> u64 {
        if self.kind.parameters.has_tiny_backlog() {
            return u64::MAX;
        }
        let recovery = &self.kind.recovery;
        let sources = recovery.sources.get(&at).map_or(1, |it| it.len() as u64);
        let growth = recovery.stream_bytes.get(&at).copied().unwrap_or(0);
        // A window that was lost during the faults is sent again, even if its keys were deleted since.
        MAX_SNAPSHOTS * sources * (recovery.snapshot_bytes + growth)
            + self.kind.parameters.window_bytes()
            + self.max_snapshot_bytes()
    }
}
