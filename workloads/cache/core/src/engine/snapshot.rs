//! Incremental snapshots of the Cache's hash slots, for a full resync or a slot migration. Writes continue meanwhile.
//!
//! Snapshot chunks and journal frames, applied in the order in which they were produced, converge to the primary's state. A
//! chunk has the entries as they are at that moment, and an update of an entry that was not sent yet is ignored by the receiver.
//!
//! The large collections of a slot follow its other keys, in pieces (`collection::piece`). To keep
//! its place in them, a snapshot must observe every journal frame that its receiver gets.

use std::collections::VecDeque;

use super::Engine;
use crate::change::{Change, Frame, Journal, frames};
use crate::collection::PieceCursor;
use crate::keyspace::Cursor;
use crate::planted::planted;
use crate::slot::{self, SLOTS, Slots};

/// A frame holds one hash table segment, and ends early at this size: all large values may be in one slot.
const FRAME_BYTES: usize = 256 << 10;

/// The progress of a snapshot.
#[derive(Clone, Debug)]
pub struct Snapshot {
    slots: Slots,
    /// `None` before the first chunk.
    at: Option<Cursor>,
    /// Whether only `pending` remains of the cursor's slot.
    is_slot_scanned: bool,
    /// The large collections that the receiver lacks in that slot. Only the first may be started.
    pending: VecDeque<PendingKey>,
}

#[derive(Clone, Debug)]
struct PendingKey {
    name: Vec<u8>,
    /// `None` before the first piece.
    cursor: Option<PieceCursor>,
}

impl Snapshot {
    /// Starts a snapshot of these slots.
    pub fn of(slots: &Slots) -> Self {
        Self {
            slots: slots.clone(),
            at: None,
            is_slot_scanned: false,
            pending: VecDeque::new(),
        }
    }

    /// Whether a large collection is being copied.
    pub fn has_pending_pieces(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Takes note of journal frames that the receiver applies before the next chunk.
    pub fn observe(&mut self, bytes: &[u8]) {
        for change in frames(bytes).flat_map(Frame::changes).flatten() {
            match (change, self.pending.front_mut()) {
                (Change::Edit { key, edit, .. }, Some(first)) if first.name == key => {
                    first.cursor = first.cursor.and_then(|cursor| cursor.after(edit));
                }
                (Change::Put { key, .. }, Some(first)) if first.name == key => {
                    self.pending.pop_front();
                }
                (
                    Change::Copy {
                        from, key, is_move, ..
                    },
                    _,
                ) => self.observe_copy(from, key, is_move),
                _ => {}
            }
        }
    }

    /// The receiver's target is only as complete as its source was.
    fn observe_copy(&mut self, from: &[u8], to: &[u8], is_move: bool) {
        let slot = slot::of(to);
        if self.at.is_none_or(|cursor| cursor.slot != slot) || !self.slots.contains(slot) {
            return;
        }
        self.pending.retain(|key| key.name != to);
        match self.pending.iter_mut().find(|key| key.name == from) {
            Some(source) if is_move => source.name = to.to_vec(),
            None if self.is_slot_scanned => {}
            _ => self.add_pending(to),
        }
    }

    fn add_pending(&mut self, name: &[u8]) {
        if self.pending.iter().all(|key| key.name != name) {
            self.pending.push_back(PendingKey {
                name: name.to_vec(),
                cursor: None,
            });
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
            if !snapshot.is_slot_scanned {
                let next = self.write_segment(snapshot, cursor, &mut journal);
                snapshot.is_slot_scanned = next.is_none();
                cursor = next.unwrap_or(cursor);
            } else if let Some(key) = snapshot.pending.front_mut() {
                key.cursor = self
                    .keyspace
                    .write_piece(&key.name, key.cursor, &mut journal);
                if key.cursor.is_none() {
                    snapshot.pending.pop_front();
                }
            }
            journal.end_frame();
            if snapshot.is_slot_scanned && snapshot.pending.is_empty() {
                snapshot.is_slot_scanned = false;
                cursor = Cursor::at(cursor.slot + 1);
            }
        }
        snapshot.at = Some(cursor);
        *out = journal.into_bytes();
        cursor.slot < SLOTS
    }

    /// Writes the next keys of a slot, except for large collections. Returns where to continue.
    fn write_segment(
        &self,
        snapshot: &mut Snapshot,
        cursor: Cursor,
        to: &mut Journal,
    ) -> Option<Cursor> {
        if planted!(SnapshotRescansSlot) {
            std::hint::black_box(self.keys_in_slot(cursor.slot, usize::MAX));
        }
        let (addrs, next) = self.keyspace.segment_within(cursor, FRAME_BYTES);
        for addr in addrs {
            if self.keyspace.is_large(addr) {
                snapshot.add_pending(self.keyspace.entry(addr).key());
            } else {
                self.keyspace.write_snapshot(addr, to);
            }
        }
        next
    }
}
