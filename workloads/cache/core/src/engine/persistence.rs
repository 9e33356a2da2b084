//! Saves and loads all keys of a standalone member.
//!
//! A saved snapshot is what a new replica would receive: chunks of keys, and between them the journal of the writes meanwhile.
//! Loading it gives the state at the time of its last chunk, so it never has half of a transaction or script.

use super::{Engine, Snapshot};
use crate::Millis;
use crate::change::{CorruptFrame, Journal, frames};

impl Engine {
    /// Starts a snapshot. Writes are journalled until [`Self::end_save`].
    pub fn begin_save(&mut self) -> Snapshot {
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
        assert!(self.keyspace.journal.is_saving());
        self.keyspace.journal.end_frame();
        let mut out = std::mem::replace(&mut self.keyspace.journal, Journal::local()).into_bytes();
        snapshot.observe(&out);
        let has_more = self.snapshot_next(snapshot, min_bytes.max(out.len()), &mut out);
        (out, has_more)
    }

    /// The size of the writes that wait for [`Self::save_next`].
    pub fn unsaved_bytes(&self) -> usize {
        self.keyspace.journal.bytes().len()
    }

    /// Ends or abandons a snapshot.
    pub fn end_save(&mut self) {
        self.keyspace.journal = Journal::new(false);
    }

    /// Prepares an empty engine for a snapshot. Its demoted keys are dropped unless the tier has the size `tier_bytes`.
    pub fn begin_load(&mut self, tier_bytes: u64) {
        self.keyspace.begin_tier_load(tier_bytes);
    }

    /// Applies the complete frames at the start of `bytes`, and returns their length. It evicts what does not fit.
    pub fn load(&mut self, bytes: &[u8], now: Millis) -> Result<usize, CorruptFrame> {
        let mut frames = frames(bytes);
        frames.try_for_each(|frame| self.apply(frame, now))?;
        self.enforce_budget();
        Ok(bytes.len() - frames.rest().len())
    }

    /// Ends the loading.
    pub fn finish_load(&mut self) {
        self.keyspace.finish_tier_load();
    }
}
