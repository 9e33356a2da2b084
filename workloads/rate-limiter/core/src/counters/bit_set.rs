//! A growable bit set. The RateLimiter's counter table uses it to mark entries for replication and handover.

use std::ops::Range;

/// A set of entry indexes, one bit each.
#[derive(Debug, Default)]
pub struct BitSet(Vec<u64>);

impl BitSet {
    pub fn insert(&mut self, index: usize) {
        let word = index / 64;
        if self.0.len() <= word {
            self.0.resize(word + 1, 0);
        }
        self.0[word] |= 1 << (index % 64);
    }

    /// Returns whether the index was in the set.
    pub fn remove(&mut self, index: usize) -> bool {
        let Some(word) = self.0.get_mut(index / 64) else {
            return false;
        };
        let bit = 1 << (index % 64);
        let was_set = *word & bit != 0;
        *word &= !bit;
        was_set
    }

    /// Removes and returns the indexes within a range.
    pub fn take(&mut self, indexes: Range<usize>) -> Vec<usize> {
        let mut taken = Vec::new();
        let mut index = indexes.start;
        while index < indexes.end {
            match self.0.get_mut(index / 64) {
                None => break,
                Some(0) => index = (index / 64 + 1) * 64,
                Some(word) => {
                    let bit = 1 << (index % 64);
                    if *word & bit != 0 {
                        *word &= !bit;
                        taken.push(index);
                    }
                    index += 1;
                }
            }
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mark_is_taken_once() {
        let mut marks = BitSet::default();
        for index in [3, 63, 64, 200, 3] {
            marks.insert(index);
        }
        assert_eq!(marks.take(4..64), [63]);
        assert_eq!(marks.take(0..1000), [3, 64, 200]);
        assert!(marks.take(0..1000).is_empty());
    }
}
