//! Incremental snapshots of the Cache's hash slots, for a full resync, a slot migration or persistence. Writes continue meanwhile.
//!
//! Snapshot chunks and journal frames, applied in the order in which they were produced, converge to the primary's state. A
//! chunk has the entries as they are at that moment, and an update of an entry that was not sent yet is ignored by the receiver.
//!
//! The large collections of a slot follow its other keys, in pieces (`collection::piece`). To keep
//! its place in them, a snapshot must observe every journal frame that its receiver gets.

use std::collections::VecDeque;

use super::Engine;
use crate::change::{Change, Frame, Journal, LibraryPolicy, frames, swapped};
use crate::collection::{Derivation, PieceCursor};
use crate::keyspace::{Cursor, DATABASES};
use crate::planted::planted;
use crate::slot::{self, SLOTS, Slots};

/// A frame holds one hash table segment, and ends early at this size: all large values may be in one slot.
const FRAME_BYTES: usize = 256 << 10;

/// The progress of a snapshot.
#[derive(Clone, Debug)]
pub struct Snapshot {
    slots: Slots,
    /// The databases in the order of the scan. A swap renumbers them, also those that the receiver has already.
    order: [u8; DATABASES as usize],
    /// The index in `order` of the database that is being scanned.
    rank: usize,
    /// How the receiver treats the function libraries, until they are sent.
    libraries: Option<LibraryPolicy>,
    /// Whether it covers one database after the other, as a snapshot on disk does.
    is_standalone: bool,
    /// `None` before the first chunk.
    at: Option<Cursor>,
    /// Whether only `pending` remains of the cursor's slot.
    is_slot_scanned: bool,
    /// The large collections that the receiver lacks: those in that slot, and copies of incomplete
    /// ones in any slot. Only the first may be started.
    pending: VecDeque<PendingKey>,
}

#[derive(Clone, Debug)]
struct PendingKey {
    database: u8,
    name: Vec<u8>,
    /// `None` before the first piece.
    cursor: Option<PieceCursor>,
}

impl PendingKey {
    fn is(&self, database: u8, name: &[u8]) -> bool {
        self.database == database && self.name == name
    }
}

impl Snapshot {
    /// Starts a snapshot of these slots.
    pub fn of(slots: &Slots) -> Self {
        Self {
            slots: slots.clone(),
            order: std::array::from_fn(|rank| rank as u8),
            rank: 0,
            libraries: Some(LibraryPolicy::Replace),
            is_standalone: false,
            at: None,
            is_slot_scanned: false,
            pending: VecDeque::new(),
        }
    }

    /// Starts a snapshot for another shard, which keeps its own libraries.
    pub fn for_migration(slots: &Slots) -> Self {
        Self {
            libraries: Some(LibraryPolicy::IfNone),
            ..Self::of(slots)
        }
    }

    /// Starts a snapshot of all databases, for a receiver that starts empty.
    pub(super) fn standalone() -> Self {
        Self {
            is_standalone: true,
            at: Some(Cursor::default()),
            libraries: Some(LibraryPolicy::IfNone),
            ..Self::of(&Slots::all())
        }
    }

    /// Takes note of journal frames that the receiver applies before the next chunk.
    pub fn observe(&mut self, bytes: &[u8]) {
        for change in frames(bytes).flat_map(Frame::changes).flatten() {
            match (change, self.pending.front_mut()) {
                (
                    Change::Edit {
                        database,
                        key,
                        edit,
                    },
                    Some(first),
                ) if first.is(database, key) => {
                    first.cursor = first.cursor.take().and_then(|cursor| cursor.after(edit));
                }
                (Change::Put { database, key, .. }, Some(first)) if first.is(database, key) => {
                    self.pending.pop_front();
                }
                (
                    Change::Derive {
                        database,
                        key,
                        derivation,
                    },
                    _,
                ) => self.observe_derivation(database, key, &derivation),
                (
                    Change::Copy {
                        database,
                        from_database,
                        from,
                        key,
                        is_move,
                    },
                    _,
                ) => self.observe_copy((from_database, from), (database, key), is_move),
                (Change::Swap { .. }, _) if planted!(SnapshotIgnoresSwap) => {}
                (Change::Swap { first, second }, _) => {
                    let pending = self.pending.iter_mut().map(|key| &mut key.database);
                    for database in self.order.iter_mut().chain(pending) {
                        *database = swapped(*database, first, second);
                    }
                }
                _ => {}
            }
        }
    }

    /// The receiver's target is only as complete as its source was.
    fn observe_copy(
        &mut self,
        (from_database, from): (u8, &[u8]),
        (database, to): (u8, &[u8]),
        is_move: bool,
    ) {
        self.pending.retain(|key| !key.is(database, to));
        let source = self
            .pending
            .iter()
            .position(|key| key.is(from_database, from));
        match source {
            Some(index) if is_move => {
                self.pending[index].database = database;
                self.pending[index].name = to.to_vec();
            }
            _ if self.is_standalone => self.add_pending(database, to),
            // The receiver has the whole source.
            None if !self.is_unscanned(slot::of(from)) => {}
            // The scan will find the target.
            _ if self.is_ahead(slot::of(to)) => {}
            _ => self.add_pending(database, to),
        }
    }

    /// The same for a target that is computed from several sources, of which it may be one.
    fn observe_derivation(&mut self, database: u8, to: &[u8], derivation: &Derivation<'_>) {
        let is_incomplete = |name: &[u8]| {
            self.is_unscanned(slot::of(name))
                || self.pending.iter().any(|key| key.is(database, name))
        };
        // The scan will find a target that is ahead.
        let is_needed = self.is_standalone
            || derivation.source_names().any(is_incomplete) && !self.is_ahead(slot::of(to));
        self.pending.retain(|key| !key.is(database, to));
        if is_needed {
            self.add_pending(database, to);
        }
    }

    /// Whether the cursor has yet to reach a slot.
    fn is_ahead(&self, slot: u16) -> bool {
        self.slots.contains(slot) && self.at.is_none_or(|cursor| cursor.slot < slot)
    }

    /// Whether the receiver may lack keys of a slot that are not in `pending`.
    fn is_unscanned(&self, slot: u16) -> bool {
        let next = self.at.map_or(0, |cursor| cursor.slot) + u16::from(self.is_slot_scanned);
        self.slots.contains(slot) && slot >= next
    }

    fn add_pending(&mut self, database: u8, name: &[u8]) {
        if self.pending.iter().all(|key| !key.is(database, name)) {
            self.pending.push_back(PendingKey {
                database,
                name: name.to_vec(),
                cursor: None,
            });
        }
    }

    /// The slots that have not been completely written.
    pub fn remaining_slots(&self) -> Slots {
        let next = self.at.map_or(0, |cursor| cursor.slot);
        let pending = self.pending.iter().map(|key| slot::of(&key.name));
        let mut ahead = Slots::none();
        ahead.insert_range(next..SLOTS);
        let mut remaining = self.slots.intersection(&ahead);
        remaining.extend(pending);
        remaining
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
            journal.record_drop(&snapshot.slots);
            Cursor::default()
        });
        if let Some(policy) = snapshot.libraries.take() {
            self.keyspace.write_libraries(policy, &mut journal);
        }
        journal.end_frame();
        let spans_databases =
            !snapshot.is_standalone && (snapshot.rank > 0 || self.next_rank(snapshot).is_some());
        while cursor.slot < SLOTS && journal.bytes().len() < end {
            if !snapshot.slots.contains(cursor.slot) {
                cursor = Cursor::at(snapshot.slots.next_from(cursor.slot));
                continue;
            }
            if !snapshot.is_slot_scanned {
                let mut next = self.write_segment(snapshot, cursor, &mut journal);
                // A resync resumes by slot, so it finishes a slot in all databases before the next.
                if next.is_none() && spans_databases {
                    let rank = self.next_rank(snapshot);
                    snapshot.rank = rank.unwrap_or(0);
                    next = rank.map(|_| Cursor::at(cursor.slot));
                }
                snapshot.is_slot_scanned = next.is_none();
                cursor = next.unwrap_or(cursor);
            } else if let Some(key) = snapshot.pending.front_mut() {
                key.cursor = self.keyspace.write_piece(
                    key.database,
                    &key.name,
                    key.cursor.take(),
                    &mut journal,
                );
                if key.cursor.is_none() {
                    snapshot.pending.pop_front();
                }
            }
            journal.end_frame();
            if snapshot.is_slot_scanned && snapshot.pending.is_empty() {
                snapshot.is_slot_scanned = false;
                cursor = Cursor::at(cursor.slot + 1);
                if journal.bytes().len() < end {
                    cursor = Cursor::at(self.keyspace.next_used_slot(cursor.slot));
                }
            }
            if cursor.slot == SLOTS
                && snapshot.is_standalone
                && let Some(next) = self.next_rank(snapshot)
            {
                (snapshot.rank, cursor) = (next, Cursor::default());
            }
        }
        snapshot.at = Some(cursor);
        *out = journal.into_bytes();
        cursor.slot < SLOTS
    }

    /// The rank of the next database that has keys.
    fn next_rank(&self, snapshot: &Snapshot) -> Option<usize> {
        (snapshot.rank + 1..snapshot.order.len()).find(|rank| self.len(snapshot.order[*rank]) > 0)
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
        let database = snapshot.order[snapshot.rank];
        let (addrs, next) = self.keyspace.segment_within(database, cursor, FRAME_BYTES);
        for addr in addrs {
            if self.keyspace.is_large(addr) {
                snapshot.add_pending(database, self.keyspace.entry(addr).key());
            } else {
                self.keyspace.write_snapshot(addr, to);
            }
        }
        next
    }
}
