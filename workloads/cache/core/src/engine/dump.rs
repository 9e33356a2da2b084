//! Incremental snapshots of slots, taken while writes continue.
//!
//! Snapshot chunks and journal frames, applied in the order in which they were produced, converge to the primary's state. A
//! chunk has the entries as they are at that moment, and an update of an entry that was not sent yet is ignored by the receiver.

use super::{Cursor, Engine};
use crate::change::Journal;
use crate::slot::{SLOTS, Slots};

/// A frame holds one table segment, and ends early at this size: all large values may be in one slot.
const FRAME_BYTES: usize = 256 << 10;

/// The progress of a snapshot.
#[derive(Clone, Debug)]
pub struct Dump {
    slots: Slots,
    /// `None` before the first chunk.
    at: Option<Cursor>,
}

impl Dump {
    /// Starts a snapshot of these slots.
    pub fn of(slots: &Slots) -> Self {
        Self {
            slots: slots.clone(),
            at: None,
        }
    }

    /// The slots that have not been completely written.
    pub fn rest(&self) -> Slots {
        let next = self.at.map_or(0, |cursor| cursor.slot);
        self.slots.iter().filter(|slot| *slot >= next).collect()
    }
}

impl Engine {
    /// Appends snapshot frames until they reach `max_bytes`. Returns whether more follow.
    pub fn dump(&self, dump: &mut Dump, at_most: usize, out: &mut Vec<u8>) -> bool {
        let end = out.len() + at_most;
        let mut journal = Journal::onto(std::mem::take(out));
        let mut cursor = dump.at.unwrap_or_else(|| {
            // The receiver first discards its own keys in these slots.
            journal.drop_slots(&dump.slots);
            journal.close();
            Cursor::default()
        });
        while cursor.slot < SLOTS && journal.bytes().len() < end {
            if !dump.slots.contains(cursor.slot) {
                cursor = Cursor::at(cursor.slot + 1);
                continue;
            }
            let (places, next) = self.space.segment_within(cursor, FRAME_BYTES);
            places
                .iter()
                .for_each(|place| journal.put(self.space.entry(*place)));
            journal.close();
            cursor = next.unwrap_or(Cursor::at(cursor.slot + 1));
        }
        dump.at = Some(cursor);
        *out = journal.into_bytes();
        cursor.slot < SLOTS
    }
}
