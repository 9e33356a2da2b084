//! Incremental snapshots of the Cache's hash slots, for a full resync or a slot migration. Writes continue meanwhile.
//!
//! Snapshot chunks and journal frames, applied in the order in which they were produced, converge to the primary's state. A
//! chunk has the entries as they are at that moment, and an update of an entry that was not sent yet is ignored by the receiver.

use super::Engine;
use crate::change::Journal;
use crate::keyspace::Cursor;
use crate::planted::planted;
use crate::slot::{SLOTS, Slots};

/// A frame holds one hash table segment, and ends early at this size: all large values may be in one slot.
const FRAME_BYTES: usize = 256 << 10;

/// The progress of a snapshot.
#[derive(Clone, Debug)]
pub struct Snapshot {
    slots: Slots,
    /// `None` before the first chunk.
    at: Option<Cursor>,
}

impl Snapshot {
    /// Starts a snapshot of these slots.
    pub fn of(slots: &Slots) -> Self {
        Self {
            slots: slots.clone(),
            at: None,
        }
    }

    /// The slots that have not been completely written.
    pub fn remaining_slots(&self) -> Slots {
        let next = self.at.map_or(0, |cursor| cursor.slot);
        self.slots.iter().filter(|slot| *slot >= next).collect()
    }
}

impl Engine {
    /// Appends snapshot frames until they reach `max_bytes`. Returns whether more follow.
    pub fn snapshot_next(
        &self,
        snapshot: &mut Snapshot,
        max_bytes: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        let end = out.len() + max_bytes;
        let mut journal = Journal::appending_to(std::mem::take(out));
        let mut cursor = snapshot.at.unwrap_or_else(|| {
            // The receiver first discards its own keys in these slots.
            journal.drop_slots(&snapshot.slots);
            journal.end_frame();
            Cursor::default()
        });
        while cursor.slot < SLOTS && journal.bytes().len() < end {
            if !snapshot.slots.contains(cursor.slot) {
                cursor = Cursor::at(cursor.slot + 1);
                continue;
            }
            if planted!(SnapshotRescansSlot) {
                std::hint::black_box(self.keys_in_slot(cursor.slot, usize::MAX));
            }
            let (addrs, next) = self.keyspace.segment_within(cursor, FRAME_BYTES);
            addrs
                .iter()
                .for_each(|addr| self.keyspace.write_snapshot(*addr, &mut journal));
            journal.end_frame();
            cursor = next.unwrap_or(Cursor::at(cursor.slot + 1));
        }
        snapshot.at = Some(cursor);
        *out = journal.into_bytes();
        cursor.slot < SLOTS
    }
}
