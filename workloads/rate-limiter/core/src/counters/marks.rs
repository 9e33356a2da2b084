//! A growable bit set.

use std::ops::Range;

/// A set of entry indexes, one bit each.
#[derive(Debug, Default)]
pub struct Marks(Vec<u64>);

impl Marks {
    pub fn add(&mut self, place: usize) {
        let word = place / 64;
        if self.0.len() <= word {
            self.0.resize(word + 1, 0);
        }
        self.0[word] |= 1 << (place % 64);
    }

    /// Removes and returns the members within a range.
    pub fn take(&mut self, places: Range<usize>) -> Vec<usize> {
        let mut taken = Vec::new();
        let mut place = places.start;
        while place < places.end {
            match self.0.get_mut(place / 64) {
                None => break,
                Some(0) => place = (place / 64 + 1) * 64,
                Some(word) => {
                    let bit = 1 << (place % 64);
                    if *word & bit != 0 {
                        *word &= !bit;
                        taken.push(place);
                    }
                    place += 1;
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
        let mut marks = Marks::default();
        for place in [3, 63, 64, 200, 3] {
            marks.add(place);
        }
        assert_eq!(marks.take(4..64), [63]);
        assert_eq!(marks.take(0..1000), [3, 64, 200]);
        assert!(marks.take(0..1000).is_empty());
    }
}
