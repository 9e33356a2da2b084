//! What was handed over while all counters were in use. Only until when it counts is remembered: whoever comes with such a key
//! meanwhile is refused, as while there was no counter, and begins no second budget.

use crate::Micros;

/// Several keys share one: some are refused that had counted nothing, and none begins anew.
const PLACES: usize = 1 << 14;

/// By place, the end of what counts longest there. Takes no memory before something is.
#[derive(Debug, Default)]
pub struct Unplaced(Vec<Micros>);

/// The last two bits say what kind of counter it is.
fn place(key: u128) -> usize {
    (key >> 2) as usize % PLACES
}

impl Unplaced {
    pub fn add(&mut self, key: u128, fresh_at: Micros) {
        self.0.resize(PLACES, 0);
        let until = &mut self.0[place(key)];
        *until = fresh_at.max(*until);
    }

    /// Whether nothing counts any more.
    pub fn is_over(&self, now: Micros) -> bool {
        self.0.iter().all(|until| *until <= now)
    }

    /// Whether there may be something of this key that still counts.
    pub fn has(&self, key: u128, now: Micros) -> bool {
        self.0.get(place(key)).is_some_and(|until| *until > now)
    }
}
