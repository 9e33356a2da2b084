//! The disk of a persistent Cache node: the production log on simulated files, and snapshots.

use std::sync::Arc;

use quorate_cache_core::aof::{
    AppendFsync, Checkpoint, LogFile, LogFileOptions, Provenance, Recovered,
};
use quorate_cache_core::cluster::member::Input;

use super::parameters::SYNC_INTERVAL;
use super::process::{OpenLog, Process};
use super::state::{Event, RECOVERY, SAVE, World};
use crate::queue::ms;

pub const LOG_DIR: &str = "log";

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
        self.flip_bit_if_due(at);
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
            dir: LOG_DIR.into(),
            fsync,
            segment_bytes: self.kind.parameters.segment_bytes,
        };
        match Recovered::open(options, volume.checkpoint, replay) {
            Ok(Recovered::Intact(file)) => self.finish_load(at, file),
            Ok(Recovered::Damaged(log)) => self.on_damaged_log(at, log),
            Err(error) => panic!("recovery: n-{at} cannot start: {error}"),
        }
    }

    /// Continues the log that a node has replayed.
    pub(super) fn finish_load(&mut self, at: usize, file: LogFile) {
        let host = &mut self.nodes[at];
        let process = host.process.as_mut().expect("the node runs");
        let volume = self.kind.volumes.entry(at).or_default();
        let end = file.end();
        process.store.engine.start_log(end);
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
            volume.end.sequence
        } else {
            volume.synced
        };
        assert!(
            end.sequence >= due,
            "recovery: n-{at} has lost batch {due}, and loads {end:?}"
        );
        volume.end = end;
        volume.synced = end.sequence;
        volume.is_closed = false;
        volume.is_damaged = false;
        if had_power {
            self.kind.oracle.on_synced(at);
        }
        self.kind.oracle.unsynced.retain(|(node, _), _| *node != at);
        self.step_node(at, Input::Loaded(end.provenance));
        self.in_progress(RECOVERY, [at, self.group_leader().unwrap_or(at)]);
    }

    /// Writes the rest of the log and closes it, at the end of a graceful shutdown.
    pub(super) fn close_log(&mut self, at: usize) {
        let (now, clock) = (self.now(), self.clock(at));
        let Some(Process {
            node, store, log, ..
        }) = &mut self.nodes[at].process
        else {
            return;
        };
        let Some(mut log) = log.take() else { return };
        node.update_log(&mut store.data(now));
        let mut batches = log.in_flight.unwrap_or_default();
        batches.extend(store.engine.log_mut().expect("it has started").take());
        log.file.append(&batches, clock).expect("the disk works");
        let volume = self.kind.volumes.entry(at).or_default();
        volume.end = log.file.end();
        volume.synced = volume.end.sequence;
        log.file.close().expect("the disk works");
        volume.is_closed = true;
        volume.final_position = node.final_position().or(volume.final_position);
        self.kind.oracle.on_synced(at);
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
        volume.end = end;
        if let Some(deadline) = log.file.sync_deadline() {
            let since = *log.unsynced_since.get_or_insert(clock);
            assert!(
                self.kind.parameters.fsync == Some(AppendFsync::EverySecond)
                    && stream_of(end) == stream_of(log.synced)
                    && deadline <= since + SYNC_INTERVAL,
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
