//! A hybrid logical clock (Kulkarni et al., 2014). A timestamp is Unix milliseconds above a 16-bit logical counter.

/// The width of the logical counter.
pub const LOGICAL_BITS: u32 = 16;

/// The first timestamp of a millisecond.
pub fn timestamp_at(unix_ms: u64) -> u64 {
    unix_ms.saturating_mul(1 << LOGICAL_BITS)
}

/// The clock of one replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct HybridClock {
    latest: u64,
}

impl HybridClock {
    /// A timestamp above all earlier ones, even if the wall clock has stepped backwards.
    pub fn tick(&mut self, now_ms: u64) -> u64 {
        self.latest = timestamp_at(now_ms).max(self.latest.saturating_add(1));
        self.latest
    }

    /// Follows a peer's timestamp, unless it is later than `limit_ms`.
    pub fn observe(&mut self, timestamp: u64, limit_ms: u64) {
        if timestamp >> LOGICAL_BITS <= limit_ms {
            self.latest = self.latest.max(timestamp);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_never_goes_back_and_follows_peers_up_to_the_limit() {
        let mut clock = HybridClock::default();
        assert_eq!(clock.tick(100), timestamp_at(100));
        assert_eq!(clock.tick(50), timestamp_at(100) + 1);
        clock.observe(timestamp_at(200), 200);
        clock.observe(timestamp_at(201), 200);
        assert_eq!(clock.tick(100), timestamp_at(200) + 1);
    }
}
