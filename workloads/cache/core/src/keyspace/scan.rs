//! Iterates over the Cache's keys while they change, for `SCAN` and snapshots. It goes slot by slot, and through a large slot one
//! hash table segment at a time. A key that exists from the start to the end of a scan is returned exactly once.

use super::{Key, Keyspace};
use crate::memory::EntryAddr;
use crate::slot::SLOTS;
use crate::table::position;

/// The position of a scan. Zero is the beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub slot: u16,
    /// The first position in the slot's table that has not been scanned.
    from: u32,
}

impl Cursor {
    /// The beginning of a slot.
    pub fn at(slot: u16) -> Self {
        Self { slot, from: 0 }
    }

    /// The position at which a scan returns this key.
    pub fn of(key: &Key<'_>) -> Self {
        Self {
            slot: key.slot,
            from: position(key.hash),
        }
    }

    /// The cursor as clients see it.
    pub fn number(self) -> u64 {
        u64::from(self.slot) << 32 | u64::from(self.from)
    }

    /// Parses a client's cursor. An out-of-range slot ends the scan.
    pub fn from_number(number: u64) -> Self {
        Self {
            slot: u16::try_from(number >> 32).unwrap_or(SLOTS),
            from: number as u32,
        }
    }
}

impl Keyspace {
    fn hash_of(&self, addr: EntryAddr) -> u64 {
        self.index.hashing.hash(self.entry(addr).key())
    }

    /// The first slot from this one on that may have keys, or else [`SLOTS`].
    pub fn next_used_slot(&self, from: u16) -> u16 {
        self.index.used_slots.next_from(from)
    }

    /// Appends one hash table segment of the cursor's slot. Returns where to continue in that slot, if it has more.
    fn segment(&self, database: u8, cursor: Cursor, out: &mut Vec<EntryAddr>) -> Option<Cursor> {
        let table = self.index.table(database, cursor.slot)?;
        let from = table.scan(cursor.from, |addr| self.hash_of(*addr), out)?;
        Some(Cursor { from, ..cursor })
    }

    /// One hash table segment, cut short once its entries take `bytes`, and where to continue in the slot.
    pub fn segment_within(
        &self,
        database: u8,
        cursor: Cursor,
        bytes: usize,
    ) -> (Vec<EntryAddr>, Option<Cursor>) {
        let mut addrs = Vec::new();
        let next = self.segment(database, cursor, &mut addrs);
        if addrs.iter().map(|addr| self.bytes(*addr)).sum::<usize>() <= bytes {
            return (addrs, next);
        }
        let hash = |addr: &EntryAddr| position(self.hash_of(*addr));
        addrs.sort_by_cached_key(hash);
        let mut taken = 0;
        let last = addrs.windows(2).position(|pair| {
            taken += self.bytes(pair[0]);
            // A cursor cannot point between two entries with the same position.
            taken >= bytes && hash(&pair[0]) < hash(&pair[1])
        });
        let Some(last) = last else {
            return (addrs, next);
        };
        let from = hash(&addrs[last + 1]);
        addrs.truncate(last + 1);
        (addrs, Some(Cursor { from, ..cursor }))
    }

    /// At least `wanted` entries from the cursor on, unless the scan ends first, and the next cursor.
    pub fn scan(
        &self,
        database: u8,
        mut cursor: Cursor,
        wanted: usize,
    ) -> (Vec<EntryAddr>, Option<Cursor>) {
        let mut addrs = Vec::new();
        while cursor.slot < SLOTS {
            self.progress.step();
            let next = self.segment(database, cursor, &mut addrs);
            cursor = next.unwrap_or(Cursor::at(cursor.slot + 1));
            if addrs.len() >= wanted && cursor.slot < SLOTS {
                return (addrs, Some(cursor));
            }
        }
        (addrs, None)
    }

    /// A random entry, if there is any.
    pub fn random_entry(&self, database: u8, random: &mut fastrand::Rng) -> Option<EntryAddr> {
        if self.len(database) == 0 {
            return None;
        }
        let first = random.u16(0..SLOTS);
        let slots = (first..SLOTS).chain(0..first);
        let table = slots
            .filter_map(|slot| self.index.table(database, slot))
            .find(|table| !table.is_empty())?;
        table.random(random)
    }
}
