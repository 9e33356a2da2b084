//! Key groups, the unit of state, checkpoints and placement.

use std::ops::{BitAnd, BitOr, BitOrAssign, Sub, SubAssign};

/// Number of key groups. Stored state depends on it.
pub const KEY_GROUPS: usize = 128;

/// A set of key groups.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct GroupSet {
    #[prost(fixed64, tag = "1")]
    low: u64,
    #[prost(fixed64, tag = "2")]
    high: u64,
}

impl GroupSet {
    /// No key group.
    pub const EMPTY: Self = Self::from_bits(0);
    /// All key groups.
    pub const ALL: Self = Self::from_bits(u128::MAX);

    const fn from_bits(bits: u128) -> Self {
        Self {
            low: bits as u64,
            high: (bits >> 64) as u64,
        }
    }

    fn bits(self) -> u128 {
        u128::from(self.high) << 64 | u128::from(self.low)
    }

    /// The set of one key group.
    pub fn of(group: usize) -> Self {
        assert!(group < KEY_GROUPS);
        Self::from_bits(1 << group)
    }

    /// Whether `group` is in the set.
    pub fn contains(self, group: usize) -> bool {
        group < KEY_GROUPS && self.bits() >> group & 1 == 1
    }

    /// Whether the sets share a key group.
    pub fn intersects(self, other: Self) -> bool {
        !(self & other).is_empty()
    }

    /// Whether the set has no key group.
    pub fn is_empty(self) -> bool {
        self == Self::EMPTY
    }

    /// Number of key groups in the set.
    pub fn len(self) -> u32 {
        self.bits().count_ones()
    }

    /// The key groups in ascending order.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        let mut bits = self.bits();
        std::iter::from_fn(move || {
            let group = bits.trailing_zeros() as usize;
            bits &= bits.checked_sub(1)?;
            Some(group)
        })
    }

    /// The key groups that satisfy `predicate`.
    pub fn filter(self, predicate: impl Fn(usize) -> bool) -> Self {
        self.iter()
            .filter(|group| predicate(*group))
            .map(Self::of)
            .collect()
    }
}

/// The union.
impl FromIterator<GroupSet> for GroupSet {
    fn from_iter<I: IntoIterator<Item = Self>>(sets: I) -> Self {
        sets.into_iter().fold(Self::EMPTY, Self::bitor)
    }
}

impl BitOr for GroupSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self::from_bits(self.bits() | other.bits())
    }
}

impl BitAnd for GroupSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self::from_bits(self.bits() & other.bits())
    }
}

impl Sub for GroupSet {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self::from_bits(self.bits() & !other.bits())
    }
}

impl BitOrAssign for GroupSet {
    fn bitor_assign(&mut self, other: Self) {
        *self = *self | other;
    }
}

impl SubAssign for GroupSet {
    fn sub_assign(&mut self, other: Self) {
        *self = *self - other;
    }
}
