//! The size and skew of a seed's data.

use fastrand::Rng;

/// How a kind's clients must shape their data. Most seeds are small, because large ones are slower.
#[derive(Clone, Copy, Debug)]
pub struct DataShape {
    /// The data takes many steps to copy.
    pub is_large: bool,
    /// One key, partition or tenant gets most requests.
    pub is_skewed: bool,
}

impl DataShape {
    /// Small and uniform.
    pub const PLAIN: Self = Self {
        is_large: false,
        is_skewed: false,
    };

    pub(super) fn draw(rng: &mut Rng) -> Self {
        Self {
            is_large: rng.u8(..10) == 0,
            is_skewed: rng.u8(..4) == 0,
        }
    }

    /// Draws an index below `count`. The hot one is 0.
    pub fn pick(self, count: usize, rng: &mut Rng) -> usize {
        match self.is_skewed && rng.u8(..4) > 0 {
            true => 0,
            false => rng.usize(..count),
        }
    }
}
