//! Saves and loads all keys of a member, and connects the engine to the append-only log.
//!
//! A saved snapshot is what a new replica would receive: chunks of keys, and between them the journal of the writes meanwhile.
//! Loading it gives the state at the time of its last chunk, so it never has half of a transaction or script.

use super::{Engine, Snapshot};
use crate::Millis;
use crate::aof::{AppendFsync, Checkpoint, LogBuffer};
use crate::change::{CorruptFrame, Journal, frames};

impl Engine {
    /// Logs every change from now on, after the loaded ones. The caller must clear the journal
    /// after each request.
    pub fn start_log(&mut self, loaded: Checkpoint) {
        if !self.in_cluster {
            self.keyspace.journal = Journal::local();
            self.set_write_copies(LogBuffer::WRITE_COPIES);
        }
        self.keyspace.journal.log = Some(LogBuffer::after(loaded).into());
    }

    /// The append-only log, if it has started.
    #[inline]
    pub fn log(&self) -> Option<&LogBuffer> {
        self.keyspace.journal.log.as_deref()
    }

    /// See [`Self::log`].
    #[inline]
    pub fn log_mut(&mut self) -> Option<&mut LogBuffer> {
        self.keyspace.journal.log.as_deref_mut()
    }

    /// Sets what `CONFIG GET` reports about persistence.
    pub fn describe_persistence(&mut self, interval_seconds: u64, fsync: Option<AppendFsync>) {
        self.config.set("save", &format!("{interval_seconds} 0"));
        if fsync.is_some() {
            self.config.set("appendonly", "yes");
        }
        if fsync == Some(AppendFsync::Always) {
            self.config.set("appendfsync", "always");
        }
    }

    /// Starts a snapshot. Writes are journalled until [`Self::end_save`].
    pub fn begin_save(&mut self) -> Snapshot {
        if let Some(log) = self.log_mut() {
            log.unsaved = Some(Vec::new());
            return Snapshot::standalone();
        }
        assert!(
            !self.in_cluster,
            "the journal of a cluster belongs to its replicas"
        );
        self.keyspace.journal = Journal::local();
        Snapshot::standalone()
    }

    /// The next frames of a snapshot, and whether more follow. They have at least as many bytes of keys as of writes, so that
    /// a snapshot ends under any load.
    pub fn save_next(&mut self, snapshot: &mut Snapshot, min_bytes: usize) -> (Vec<u8>, bool) {
        let journal = &mut self.keyspace.journal;
        journal.end_frame();
        let is_cleared = journal.bytes().is_empty();
        let mut out = if let Some(log) = &mut journal.log {
            assert!(is_cleared, "a chunk follows the writes that it reflects");
            log.unsaved
                .replace(Vec::new())
                .expect("a snapshot has begun")
        } else {
            assert!(journal.is_saving());
            std::mem::replace(journal, Journal::local()).into_bytes()
        };
        snapshot.observe(&out);
        let has_more = self.snapshot_next(snapshot, min_bytes.max(out.len()), &mut out);
        (out, has_more)
    }

    /// The size of the writes that wait for [`Self::save_next`].
    pub fn unsaved_bytes(&self) -> usize {
        match self.log() {
            Some(log) => log.unsaved.as_ref().map_or(0, Vec::len),
            None => self.keyspace.journal.bytes().len(),
        }
    }

    /// Ends or abandons a snapshot.
    pub fn end_save(&mut self) {
        match self.log_mut() {
            Some(log) => log.unsaved = None,
            None => self.keyspace.journal = Journal::new(false),
        }
    }

    /// Prepares an empty engine for a snapshot. Its demoted keys are dropped unless the tier has the size `tier_bytes`.
    pub fn begin_load(&mut self, tier_bytes: u64) {
        self.keyspace.begin_tier_load(tier_bytes);
    }

    /// Applies the complete frames at the start of `bytes`, and returns their length. It evicts what does not fit.
    pub fn load(&mut self, bytes: &[u8], now: Millis) -> Result<usize, CorruptFrame> {
        let mut frames = frames(bytes);
        frames.try_for_each(|frame| self.apply(frame, now))?;
        // A node counts as a replica while it loads, but has no primary that evicts for it.
        let was_replica = std::mem::take(&mut self.keyspace.is_replica);
        let was_enabled = self.keyspace.journal.pause();
        // The buffers of the loading are temporary, and must not displace keys that fitted before.
        self.set_external_bytes(0);
        self.keyspace.journal.resume(was_enabled);
        self.keyspace.is_replica = was_replica;
        Ok(bytes.len() - frames.rest().len())
    }

    /// Ends the loading.
    pub fn finish_load(&mut self) {
        self.keyspace.finish_tier_load();
    }
}
