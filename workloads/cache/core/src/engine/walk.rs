//! Scans keys while they change: slot by slot, and a large slot segment by segment. A key that exists from the start to the end
//! of a scan is returned exactly once.

use super::space::Space;
use super::table::position;
use crate::memory::Place;
use crate::slot::SLOTS;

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

impl Space {
    fn hash_of(&self, place: Place) -> u64 {
        self.index.hashing.hash(self.entry(place).key())
    }

    /// Appends one segment of the cursor's slot. Returns where to continue in that slot, if it has more.
    fn segment(&self, database: u8, cursor: Cursor, out: &mut Vec<Place>) -> Option<Cursor> {
        let table = self.index.table(database, cursor.slot)?;
        let from = table.scan(cursor.from, |place| self.hash_of(*place), out)?;
        Some(Cursor { from, ..cursor })
    }

    /// One segment of database 0, cut short once its entries take `bytes`, and where to continue in the slot.
    pub fn segment_within(&self, cursor: Cursor, bytes: usize) -> (Vec<Place>, Option<Cursor>) {
        let mut places = Vec::new();
        let next = self.segment(0, cursor, &mut places);
        if places.iter().map(|place| self.bytes(*place)).sum::<usize>() <= bytes {
            return (places, next);
        }
        let hash = |place: &Place| position(self.hash_of(*place));
        places.sort_by_cached_key(hash);
        let mut taken = 0;
        let last = places.windows(2).position(|pair| {
            taken += self.bytes(pair[0]);
            // A cursor cannot point between two entries with the same position.
            taken >= bytes && hash(&pair[0]) < hash(&pair[1])
        });
        let Some(last) = last else {
            return (places, next);
        };
        let from = hash(&places[last + 1]);
        places.truncate(last + 1);
        (places, Some(Cursor { from, ..cursor }))
    }

    /// At least `wanted` entries from the cursor on, unless the scan ends first, and the next cursor.
    pub fn walk(
        &self,
        database: u8,
        mut cursor: Cursor,
        wanted: usize,
    ) -> (Vec<Place>, Option<Cursor>) {
        let mut places = Vec::new();
        while cursor.slot < SLOTS {
            let next = self.segment(database, cursor, &mut places);
            cursor = next.unwrap_or(Cursor::at(cursor.slot + 1));
            if places.len() >= wanted && cursor.slot < SLOTS {
                return (places, Some(cursor));
            }
        }
        (places, None)
    }

    /// A random entry, if there is any.
    pub fn any(&self, database: u8, random: &mut fastrand::Rng) -> Option<Place> {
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
