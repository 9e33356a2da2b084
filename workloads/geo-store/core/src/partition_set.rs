//! A set of partitions, as a bit mask.

use std::ops::{BitAnd, BitOr, Sub};

use crate::causal::Partition;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionSet(pub(crate) u64);

impl PartitionSet {
    pub(crate) const ALL: Self = Self(u64::MAX);

    pub(crate) fn contains(self, partition: Partition) -> bool {
        self.0 >> partition & 1 == 1
    }

    pub(crate) fn only(partition: Partition) -> Self {
        Self(1 << partition)
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Partition> {
        (0..64).filter(move |it| self.contains(*it))
    }

    pub(crate) fn insert(&mut self, partition: Partition) {
        self.0 |= 1 << partition;
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn intersects(self, other: Self) -> bool {
        !(self & other).is_empty()
    }

    pub(crate) fn count(self) -> u32 {
        self.0.count_ones()
    }
}

impl BitOr for PartitionSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for PartitionSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for PartitionSet {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

impl FromIterator<Partition> for PartitionSet {
    fn from_iter<I: IntoIterator<Item = Partition>>(partitions: I) -> Self {
        Self(
            partitions
                .into_iter()
                .fold(0, |set, partition| set | 1 << partition),
        )
    }
}
