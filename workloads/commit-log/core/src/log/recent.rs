//! Tracks the end of a partition log that was written so recently that it is still in the page cache. The event loop reads only
//! that part itself.

use quorate_kafka::BatchHeader;

use crate::{Millis, Offset};

/// A window is closed at this size or age. The last two windows count as recent.
const WINDOW_BYTES: usize = 8 << 20;
const WINDOW_AGE: Millis = 10_000;

#[derive(Clone, Copy)]
struct Window {
    first: Offset,
    opened_at: Millis,
    bytes: usize,
}

/// The current and the previous window of appends.
#[derive(Default)]
pub struct RecentAppends([Option<Window>; 2]);

impl RecentAppends {
    pub fn record(&mut self, header: &BatchHeader, now: Millis) {
        match &mut self.0[0] {
            Some(open) if open.bytes < WINDOW_BYTES && now < open.opened_at + WINDOW_AGE => {
                open.bytes += header.length
            }
            _ => {
                let new = Window {
                    first: header.base_offset,
                    opened_at: now,
                    bytes: header.length,
                };
                self.0 = [Some(new), self.0[0]];
            }
        }
    }

    pub fn contains(&self, offset: Offset, now: Millis) -> bool {
        let mut windows = self.0.iter().flatten();
        windows.any(|window| window.first <= offset && now < window.opened_at + 2 * WINDOW_AGE)
    }
}
