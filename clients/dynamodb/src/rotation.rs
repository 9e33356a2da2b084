//! Chooses among an endpoint's URLs in turn, and passes over those that have not responded.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// How long no read is sent to a silent URL.
const RETRY_SILENT_AFTER: Duration = Duration::from_secs(60);

pub(crate) struct Rotation {
    next: Cell<usize>,
    /// For each URL, when a request to it last timed out, unless it has responded since.
    silent_since: Vec<Cell<Option<Instant>>>,
}

impl Rotation {
    pub(crate) fn new(urls: usize) -> Self {
        Self {
            next: Cell::new(0),
            silent_since: vec![Cell::new(None); urls],
        }
    }

    /// The index of the next URL. Only a read tries a silent one again, unless all are silent.
    pub(crate) fn next(&self, is_read: bool, now: Instant) -> usize {
        let count = self.silent_since.len();
        let is_usable = |index: &usize| {
            let since = self.silent_since[*index].get();
            since.is_none_or(|since| is_read && now >= since + RETRY_SILENT_AFTER)
        };
        let first = self.next.get() % count;
        let mut in_turn = (first..first + count).map(|index| index % count);
        let index = in_turn.find(is_usable).unwrap_or(first);
        self.next.set(index + 1);
        index
    }

    pub(crate) fn on_timeout(&self, index: usize, now: Instant) {
        self.silent_since[index].set(Some(now));
    }

    pub(crate) fn on_response(&self, index: usize) {
        self.silent_since[index].set(None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_url_gets_no_write_until_it_has_responded_to_a_read() {
        let (rotation, now) = (Rotation::new(3), Instant::now());
        let later = now + RETRY_SILENT_AFTER;
        let used = |is_read, now| {
            let mut used = [(); 6].map(|()| rotation.next(is_read, now)).to_vec();
            used.sort_unstable();
            used.dedup();
            used
        };
        rotation.on_timeout(1, now);
        assert_eq!(used(true, now), [0, 2]);
        assert_eq!(used(false, later), [0, 2]);
        assert_eq!(used(true, later), [0, 1, 2]);
        rotation.on_response(1);
        assert_eq!(used(false, now), [0, 1, 2]);
        (0..3).for_each(|index| rotation.on_timeout(index, now));
        assert_eq!(used(false, now), [0, 1, 2]);
    }
}
