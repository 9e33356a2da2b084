//! Decides when an owner sends its backup members all long-window counters, and not only the changed ones.

use super::Ring;
use crate::planted::planted;

/// The progress of replication to the backup members.
#[derive(Debug, Default)]
pub struct BackupSync {
    /// The ring version of the last pass, if that reached every backup member.
    synced_version: Option<u64>,
}

impl BackupSync {
    /// Whether the next pass is a full sync. A new ring has other backup members, and a failed pass
    /// has cleared the marks of the changed counters.
    #[must_use]
    pub fn needs_full_sync(&self, ring: &Ring) -> bool {
        if planted!(FullSyncRepeats) {
            return true;
        }
        self.synced_version != Some(ring.version)
    }

    /// Records the end of a pass, and whether it reached every backup member.
    pub fn on_pass(&mut self, ring: &Ring, has_reached_all: bool) {
        self.synced_version = has_reached_all.then_some(ring.version);
    }
}
