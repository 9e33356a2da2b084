//! A copy of whole slots in pieces, made while they are written to.
//!
//! The pieces and what the journal holds meanwhile, in one stream in the order in which they were made, end in the same
//! state: a piece holds entries as they are when it is made, and what happens to an entry that was not copied yet finds
//! nothing to change on the other side.

use super::{Cursor, Engine};
use crate::change::Journal;
use crate::slot::{SLOTS, Slots};

/// A frame holds one table segment, and ends early at this size: all large values may be in one slot.
const FRAME_BYTES: usize = 256 << 10;

/// How far a copy is.
#[derive(Clone, Debug)]
pub struct Dump {
    slots: Slots,
    /// None before the first piece.
    at: Option<Cursor>,
}

impl Dump {
    /// A copy of these slots, from the beginning.
    pub fn of(slots: &Slots) -> Self {
        Self {
            slots: slots.clone(),
            at: None,
        }
    }

    /// The slots that are not copied, or not to their end.
    pub fn rest(&self) -> Slots {
        let next = self.at.map_or(0, |cursor| cursor.slot);
        self.slots.iter().filter(|slot| *slot >= next).collect()
    }
}

impl Engine {
    /// The next frames of a copy, until they are `at_most` bytes or more. Whether there are more.
    pub fn dump(&self, dump: &mut Dump, at_most: usize, out: &mut Vec<u8>) -> bool {
        let end = out.len() + at_most;
        let mut journal = Journal::onto(std::mem::take(out));
        let mut cursor = dump.at.unwrap_or_else(|| {
            // Whatever the other side has of these slots is not ours.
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
