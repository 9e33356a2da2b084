//! Redis Cluster's hash slots: each key belongs to one of 16384, and shards own whole slots.

use std::fmt;
use std::ops::Range;

/// The number of hash slots.
pub const SLOTS: u16 = 16384;

/// The slot of a key: the CRC16 of its hash tag, modulo [`SLOTS`].
pub fn of(key: &[u8]) -> u16 {
    crc16(quorate_resp::hash_tag(key).unwrap_or(key)) % SLOTS
}

/// CRC-16/XMODEM.
fn crc16(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc, byte| {
        crc << 8 ^ TABLE[usize::from((crc >> 8) as u8 ^ byte)]
    })
}

const TABLE: [u16; 256] = {
    let mut table = [0; 256];
    let mut at = 0;
    while at < 256 {
        let mut crc = (at as u16) << 8;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 0x8000 == 0 {
                crc << 1
            } else {
                crc << 1 ^ 0x1021
            };
            bit += 1;
        }
        table[at] = crc;
        at += 1;
    }
    table
};

/// A set of slots.
#[derive(Clone, PartialEq, Eq)]
pub struct Slots(Box<[u64; 256]>);

impl Default for Slots {
    fn default() -> Self {
        Self::none()
    }
}

impl Slots {
    /// The empty set.
    pub fn none() -> Self {
        Self(Box::new([0; 256]))
    }

    /// The set of all slots.
    pub fn all() -> Self {
        Self(Box::new([u64::MAX; 256]))
    }

    /// Whether the set contains a slot. False for an out-of-range slot.
    pub fn contains(&self, slot: u16) -> bool {
        let word = self.0.get(usize::from(slot / 64));
        word.is_some_and(|word| word >> (slot % 64) & 1 == 1)
    }

    /// Adds a slot. An out-of-range slot is ignored.
    pub fn insert(&mut self, slot: u16) {
        if let Some(word) = self.0.get_mut(usize::from(slot / 64)) {
            *word |= 1 << (slot % 64);
        }
    }

    /// Removes a slot.
    pub fn remove(&mut self, slot: u16) {
        if let Some(word) = self.0.get_mut(usize::from(slot / 64)) {
            *word &= !(1 << (slot % 64));
        }
    }

    /// Adds a range, which must end within [`SLOTS`].
    pub(crate) fn insert_range(&mut self, Range { mut start, end }: Range<u16>) {
        while start < end {
            let count = (end - start).min(64 - start % 64);
            self.0[usize::from(start / 64)] |= u64::MAX >> (64 - count) << (start % 64);
            start += count;
        }
    }

    /// Adds the slots of another set.
    pub(crate) fn insert_all(&mut self, other: &Self) {
        self.combine(other, |own, other| own | other);
    }

    /// Removes the slots of another set.
    pub(crate) fn remove_all(&mut self, other: &Self) {
        self.combine(other, |own, other| own & !other);
    }

    /// The slots that are in both sets.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let mut both = self.clone();
        both.combine(other, |own, other| own & other);
        both
    }

    fn combine(&mut self, other: &Self, operation: impl Fn(u64, u64) -> u64) {
        for (own, other) in self.0.iter_mut().zip(other.0.iter()) {
            *own = operation(*own, *other);
        }
    }

    /// The set's first slot from this one on, or else [`SLOTS`].
    pub(crate) fn next_from(&self, from: u16) -> u16 {
        self.next_bit(from, 0)
    }

    /// The first bit that is set after each word is XORed with `flip`, or else [`SLOTS`].
    fn next_bit(&self, mut from: u16, flip: u64) -> u16 {
        while from < SLOTS {
            let rest = (self.0[usize::from(from / 64)] ^ flip) >> (from % 64);
            if rest != 0 {
                return from + rest.trailing_zeros() as u16;
            }
            from += 64 - from % 64;
        }
        SLOTS
    }

    /// The number of slots.
    pub fn len(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }

    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    /// The slots in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u16> {
        let mut at = 0;
        std::iter::from_fn(move || {
            let slot = self.next_from(at);
            at = slot + 1;
            (slot < SLOTS).then_some(slot)
        })
    }

    /// The slots as maximal ranges, in ascending order.
    pub fn ranges(&self) -> impl Iterator<Item = Range<u16>> {
        let mut at = 0;
        std::iter::from_fn(move || {
            let start = self.next_from(at);
            at = self.next_bit(start, u64::MAX);
            (start < SLOTS).then_some(start..at)
        })
    }
}

impl Extend<u16> for Slots {
    fn extend<I: IntoIterator<Item = u16>>(&mut self, slots: I) {
        slots.into_iter().for_each(|slot| self.insert(slot));
    }
}

impl FromIterator<u16> for Slots {
    fn from_iter<I: IntoIterator<Item = u16>>(slots: I) -> Self {
        let mut set = Self::none();
        set.extend(slots);
        set
    }
}

impl fmt::Debug for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.ranges()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_slots_match_redis() {
        // By `CLUSTER KEYSLOT` of Redis 7.0.
        let cases: [(&str, u16); 8] = [
            ("", 0),
            ("123456789", 12739),
            ("foo", 12182),
            ("bar", 5061),
            ("{foo}.a", 12182),
            ("a{foo}{bar}", 12182),
            ("foo{}{bar}", 8363),
            ("foo{{bar}}zap", 4015),
        ];
        for (key, slot) in cases {
            assert_eq!(of(key.as_bytes()), slot, "{key}");
        }
    }

    #[test]
    fn operations_on_words_match_those_on_single_slots() {
        let thirds: Slots = (0..SLOTS).step_by(3).collect();
        for range in [0..1, 0..64, 63..65, 5..300, 16320..SLOTS, 0..SLOTS] {
            let mut slots = Slots::none();
            slots.insert_range(range.clone());
            assert!(slots.iter().eq(range.clone()));
            let (inside, outside): (Slots, Slots) =
                range.clone().partition(|slot| thirds.contains(*slot));
            assert_eq!(slots.intersection(&thirds), inside);
            slots.remove_all(&thirds);
            assert_eq!(slots, outside);
            slots.insert_all(&inside);
            assert!(slots.iter().eq(range));
        }
    }

    #[test]
    fn a_slot_set_converts_to_ranges() {
        let slots: Slots = [0, 1, 2, 64, 16382, 16383, 16384].into_iter().collect();
        assert_eq!(
            slots.ranges().collect::<Vec<_>>(),
            [0..3, 64..65, 16382..16384]
        );
        assert_eq!(
            (slots.len(), slots.contains(1), slots.contains(3)),
            (6, true, false)
        );
        assert_eq!(Slots::all().ranges().next(), Some(0..SLOTS));
        assert!(Slots::none().is_empty());
    }
}
