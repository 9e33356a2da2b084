//! A sliding window of keys. Retiring keys keeps each key's history and value small.

use fastrand::Rng;

/// Keys are numbered from 0.
pub(super) struct Keys {
    window: u64,
    uses_per_key: u64,
    uses: u64,
}

impl Keys {
    /// `window` keys are in use at a time. The oldest retires after every `uses_per_key` choices.
    pub fn new(window: u64, uses_per_key: u64) -> Self {
        Self {
            window,
            uses_per_key,
            uses: 0,
        }
    }

    /// A key of the window, and a positive number that no other call returns.
    pub fn choose(&mut self, rng: &mut Rng) -> (u64, u64) {
        self.uses += 1;
        (self.end() - rng.u64(1..=self.window), self.uses)
    }

    /// The number of keys so far.
    pub fn end(&self) -> u64 {
        self.uses / self.uses_per_key + self.window
    }

    /// All keys, newest first, because those are the last to converge.
    pub fn all(&self) -> impl Iterator<Item = u64> {
        (0..self.end()).rev()
    }
}
