//! Walking over all keys while they change: slot by slot, and a large slot in parts by the hashes of its keys. What is there
//! from the beginning to the end is met once, whatever comes and goes.

use super::space::Space;
use crate::memory::Place;
use crate::slot::SLOTS;

/// Where a walk stands. Zero is the beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub slot: u16,
    /// The first hash of its keys that was not looked at, of 2^32.
    from: u32,
}

impl Cursor {
    /// The beginning of a slot.
    pub fn at(slot: u16) -> Self {
        Self { slot, from: 0 }
    }

    /// As clients carry it.
    pub fn number(self) -> u64 {
        u64::from(self.slot) << 32 | u64::from(self.from)
    }

    /// What a client brought back. What was never given leads to the end.
    pub fn from_number(number: u64) -> Self {
        Self {
            slot: u16::try_from(number >> 32).unwrap_or(SLOTS),
            from: number as u32,
        }
    }
}

impl Space {
    /// The places of a slot from the cursor on, about `wanted` of them, and where to go on in this slot, if it has more.
    pub fn part(
        &self,
        database: u8,
        cursor: Cursor,
        wanted: usize,
    ) -> (Vec<Place>, Option<Cursor>) {
        let Some(table) = self.index.table(database, cursor.slot) else {
            return (Vec::new(), None);
        };
        let wanted = wanted.max(64);
        if cursor.from == 0 && table.len() <= wanted.saturating_mul(2) {
            return (table.iter().copied().collect(), None);
        }
        let parts = (table.len() / wanted)
            .max(1)
            .next_power_of_two()
            .min(1 << 30);
        let start = u64::from(cursor.from);
        let end = start + (1 << 32) / parts as u64;
        let is_in = |place: &&Place| {
            let hash = self.index.hashing.hash(self.entry(**place).key()) >> 32;
            (start..end).contains(&hash)
        };
        let places = table.iter().filter(is_in).copied().collect();
        let next = u32::try_from(end)
            .ok()
            .map(|from| Cursor { from, ..cursor });
        (places, next)
    }

    /// The same, but none follows where the entries take so many bytes.
    pub fn light_part(
        &self,
        cursor: Cursor,
        wanted: usize,
        bytes: usize,
    ) -> (Vec<Place>, Option<Cursor>) {
        let (mut places, next) = self.part(0, cursor, wanted);
        if places.iter().map(|place| self.bytes(*place)).sum::<usize>() <= bytes {
            return (places, next);
        }
        let hash = |place: &Place| (self.index.hashing.hash(self.entry(*place).key()) >> 32) as u32;
        places.sort_by_key(hash);
        let mut taken = 0;
        let last = places.windows(2).position(|pair| {
            taken += self.bytes(pair[0]);
            // A cursor cannot stand between two of one hash.
            taken >= bytes && hash(&pair[0]) < hash(&pair[1])
        });
        let Some(last) = last else {
            return (places, next);
        };
        let from = hash(&places[last + 1]);
        places.truncate(last + 1);
        (places, Some(Cursor { from, ..cursor }))
    }

    /// The places from the cursor on, at least `wanted` of them unless that is the end, and where to go on.
    pub fn walk(
        &self,
        database: u8,
        mut cursor: Cursor,
        wanted: usize,
    ) -> (Vec<Place>, Option<Cursor>) {
        let mut places = Vec::new();
        while cursor.slot < SLOTS {
            let (part, next) = self.part(database, cursor, wanted);
            places.extend(part);
            cursor = next.unwrap_or(Cursor::at(cursor.slot + 1));
            if places.len() >= wanted && cursor.slot < SLOTS {
                return (places, Some(cursor));
            }
        }
        (places, None)
    }

    /// Any key, if there is one.
    pub fn any(&self, database: u8, random: &mut fastrand::Rng) -> Option<Place> {
        if self.len(database) == 0 {
            return None;
        }
        let first = random.u16(0..SLOTS);
        let slots = (first..SLOTS).chain(0..first);
        let table = slots
            .filter_map(|slot| self.index.table(database, slot))
            .find(|table| !table.is_empty())?;
        table.iter().nth(random.usize(0..table.len())).copied()
    }
}
