//! Counts the resyncs and slot imports that a Cache node receives.

use crate::cluster::bus::Payload;

/// Counters since the start of the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransferStatistics {
    /// Copies of all keys that have begun.
    pub full_resyncs: u64,
    /// Copies of some slots that have begun: those that changed beyond the backlog, or the rest of an interrupted copy.
    pub slot_resyncs: u64,
    /// Streams that continued from the replica's position.
    pub partial_resyncs: u64,
    /// Copies of migrating slots that have begun.
    pub imports: u64,
    /// The bytes of all these copies.
    pub snapshot_bytes: u64,
    /// The bytes of the writes that were streamed during and after them.
    pub stream_bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct Transfers {
    pub statistics: TransferStatistics,
    /// The bytes received since the latest copy began.
    pub current_bytes: u64,
}

impl Transfers {
    /// Counts a message that is applied.
    pub fn record(&mut self, payload: &Payload, is_import: bool) {
        let statistics = &mut self.statistics;
        match payload {
            Payload::FullResync { .. } if is_import => statistics.imports += 1,
            Payload::FullResync { .. } => statistics.full_resyncs += 1,
            Payload::SlotResync { .. } => statistics.slot_resyncs += 1,
            Payload::PartialResync { .. } => statistics.partial_resyncs += 1,
            Payload::Snapshot(frames) => statistics.snapshot_bytes += frames.len() as u64,
            Payload::Frames(frames) => statistics.stream_bytes += frames.len() as u64,
            Payload::SnapshotEnd | Payload::Remaining(_) | Payload::Heartbeat => {}
        }
        match payload {
            Payload::FullResync { .. } | Payload::SlotResync { .. } => self.current_bytes = 0,
            // Writes do not count, or a copy that they starve would seem to advance.
            Payload::Snapshot(frames) => self.current_bytes += frames.len() as u64,
            _ => {}
        }
    }
}
