//! The disk of a persistent Cache node: the production log on simulated files, and snapshots.

use std::sync::Arc;
use std::time::Duration;

use quorate_cache_core::aof::{AppendFsync, Checkpoint, LogFile, LogFileOptions, Provenance};
use quorate_cache_core::cluster::Acknowledge;
use quorate_cache_core::cluster::member::{Damage, Input};

use super::process::{OpenLog, Process};
use super::state::{Event, RECOVERY, SAVE, World};
use crate::queue::ms;

/// The shard and epoch that a log follows.
fn stream_of(end: Checkpoint) -> Option<(u32, u64)> {
    match end.provenance {
        Provenance::Shard { shard, epoch, .. } => Some((shard, epoch)),
        _ => None,
    }
}

impl World {
    /// Loads the snapshot and the log.
    pub(super) fn load(&mut self, at: usize) {
        if self.awaits_repair(at) {
            return;
        }
        let now = self.now();
        let host = &mut self.nodes[at];
        let (Some(process), Some(fsync)) = (&mut host.process, self.kind.parameters.fsync) else {
            return;
        };
        let volume = self.kind.volumes.entry(at).or_default();
        let data = process.store.data(now);
        let mut replay = |frames: &[u8]| {
            assert_eq!(data.engine.load(frames, data.now), Ok(frames.len()));
            Ok(())
        };
        replay(&volume.snapshot).expect("a snapshot loads");
        let options = LogFileOptions {
            disk: Arc::new(host.disk.fs.clone()),
            dir: "log".into(),
            fsync,
            segment_bytes: self.kind.parameters.segment_bytes,
        };
        let file = LogFile::open(options, volume.checkpoint, replay)
            .unwrap_or_else(|error| panic!("recovery: n-{at} cannot start: {error}"));
        let end = file.end();
        data.engine.start_log(end);
        process.log = Some(OpenLog {
            file,
            in_flight: None,
            synced: end,
            unsynced_since: None,
            saving: None,
        });
        let power_losses = host.disk.power_losses;
        let had_power = std::mem::replace(&mut volume.power_losses, power_losses) == power_losses;
        let due = if had_power {
            volume.written
        } else {
            volume.synced
        };
        assert!(
            end.sequence >= due,
            "recovery: n-{at} has lost batch {due}, and loads {end:?}"
        );
        volume.written = end.sequence;
        volume.synced = end.sequence;
        if had_power {
            self.kind.oracle.on_synced(at);
        }
        self.kind.oracle.unsynced.retain(|(node, _), _| *node != at);
        self.step_node(at, Input::Loaded(end.provenance));
        self.in_progress(RECOVERY, [at, self.group_leader().unwrap_or(at)]);
    }

    /// Whether the node has to keep a damaged volume for now. The volume is empty afterwards.
    fn awaits_repair(&mut self, at: usize) -> bool {
        let now = self.now();
        let volume = self.kind.volumes.entry(at).or_default();
        let (Some(until), Some(process)) = (volume.damaged_until, &self.nodes[at].process) else {
            return false;
        };
        let is_dispensable = process.node.damage() == Some(Damage::Dispensable);
        // A blocked node would get its input after the load.
        if process.stalled.is_none() {
            if is_dispensable || now >= until {
                volume.damaged_until = None;
                self.counters
                    .add_if("damaged volumes replaced", is_dispensable);
                return false;
            }
            self.step_node(at, Input::Damaged);
        }
        self.after_on(ms(20), at, Event::Load { at });
        true
    }

    /// Fault: a node restarts with its snapshot and its log gone or damaged. It keeps its Raft data.
    pub(super) fn lose_volume(&mut self, at: usize) {
        self.counters.add("volumes lost");
        self.crash(at);
        self.nodes[at].disk.fs = Default::default();
        self.kind.volumes.remove(&at);
        let damaged_until = self.rng.bool().then_some(self.now() + ms(800));
        self.kind.volumes.entry(at).or_default().damaged_until = damaged_until;
        let oracle = &mut self.kind.oracle;
        oracle.unsynced.retain(|(node, _), _| *node != at);
        let parameters = &self.kind.parameters;
        // With other settings, a write may have been synced on this volume alone.
        if (parameters.fsync, parameters.settings.acknowledge)
            != (Some(AppendFsync::Always), Acknowledge::Replica)
        {
            oracle.durable.fill(0);
        }
        oracle.has_lost_volume = true;
    }

    /// Starts the next write or sync of the log, at the end of a round.
    pub(super) fn start_log_write(&mut self, at: usize) {
        let now = self.now();
        let clock = self.clock(at);
        let host = &mut self.nodes[at];
        let Some(Process {
            node,
            store,
            log:
                Some(
                    log @ OpenLog {
                        in_flight: None, ..
                    },
                ),
            ..
        }) = &mut host.process
        else {
            return;
        };
        node.update_log(&mut store.data(now));
        let batches = store.engine.log_mut().expect("it has started").take();
        if batches.is_empty() && log.file.sync_deadline().is_none_or(|due| clock < due) {
            return;
        }
        log.in_flight = Some(batches);
        let disk = &mut host.disk;
        let max_delay = ms(if now < disk.slow_until { 40 } else { 2 });
        let delay = self.rng.u64(..max_delay)
            + disk.begin_sync()
            + disk.sync_stalled_until.saturating_sub(now);
        self.after_on(delay, at, Event::LogWritten { at });
        self.advance_snapshot(at);
    }

    pub(super) fn finish_log_write(&mut self, at: usize) {
        let clock = self.clock(at);
        let Some(Process {
            store,
            log: Some(log),
            ..
        }) = &mut self.nodes[at].process
        else {
            return;
        };
        let batches = log.in_flight.take().expect("a write has started");
        log.file.append(&batches, clock).expect("the disk works");
        let buffer = store.engine.log_mut().expect("it has started");
        buffer.commit(log.file.end().sequence);
        let end = log.file.end();
        let volume = self.kind.volumes.entry(at).or_default();
        volume.written = end.sequence;
        if let Some(deadline) = log.file.sync_deadline() {
            let since = *log.unsynced_since.get_or_insert(clock);
            assert!(
                self.kind.parameters.fsync == Some(AppendFsync::EverySecond)
                    && stream_of(end) == stream_of(log.synced)
                    && deadline <= since + Duration::from_secs(1),
                "log: n-{at} postpones the sync of {end:?}, after {:?}",
                log.synced
            );
        } else {
            log.synced = end;
            log.unsynced_since = None;
            volume.synced = end.sequence;
            self.kind.oracle.on_synced(at);
        }
        self.end_round_soon(at);
    }

    /// Saves one chunk, so that snapshots overlap writes, resyncs and changes of role.
    fn advance_snapshot(&mut self, at: usize) {
        let Some(Process {
            store,
            log: Some(log),
            ..
        }) = &mut self.nodes[at].process
        else {
            return;
        };
        let engine = &mut store.engine;
        let Some((mut snapshot, mut saved)) = log.saving.take() else {
            if self.rng.u32(..self.kind.parameters.save_odds) == 0 {
                log.saving = Some((engine.begin_save(), Vec::new()));
            }
            return;
        };
        let (frames, has_more) = engine.save_next(
            &mut snapshot,
            self.kind.parameters.settings.snapshot_chunk_bytes.min(256),
        );
        saved.extend(frames);
        if has_more {
            log.saving = Some((snapshot, saved));
            return;
        }
        engine.end_save();
        let volume = self.kind.volumes.entry(at).or_default();
        volume.snapshot = saved;
        volume.checkpoint = engine.log_mut().expect("it has started").checkpoint();
        log.file.compact(volume.checkpoint).expect("the disk works");
        self.counters.add("logs compacted");
        self.in_progress(SAVE, [at, at]);
    }
}
