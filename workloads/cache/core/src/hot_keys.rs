//! Detects the Cache's hot keys by sampling requests (Space-Saving: Metwally et al., ICDT 2005).

use crate::Millis;

/// On average, one in this many requests is sampled.
const SAMPLE_INTERVAL: u32 = 64;
/// The number of tracked keys. A key with 1 % of all requests is always among them.
const MAX_COUNTERS: usize = 128;
/// The length of a counting window.
const WINDOW: Millis = 500;
/// Longer keys are ignored, to bound the memory of the counters.
const MAX_KEY_LEN: usize = 1024;

#[derive(Clone, Debug, Default)]
struct Counter {
    hash: u64,
    database: u8,
    key: Vec<u8>,
    reads: u32,
    writes: u32,
    /// The count taken over from the counter's previous key: the maximum overestimate.
    inherited: u32,
}

impl Counter {
    fn count(&self) -> u32 {
        self.inherited + self.reads + self.writes
    }
}

/// A frequently requested key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HotKey {
    pub database: u8,
    /// Its name.
    pub key: Vec<u8>,
    /// Reads per second in the last window.
    pub reads: u64,
    /// Writes per second in the last window.
    pub writes: u64,
}

impl HotKey {
    /// Reads plus writes per second.
    pub fn requests(&self) -> u64 {
        self.reads + self.writes
    }
}

/// Counts sampled requests by key.
#[derive(Clone, Debug, Default)]
pub(crate) struct HotKeys {
    /// The number of requests to skip before the next sample.
    until_sample: u32,
    /// Whether every request is counted.
    is_exact: bool,
    random: u32,
    counters: Vec<Counter>,
    since: Millis,
    hottest: Vec<HotKey>,
}

impl HotKeys {
    /// A detector that is given every request, and not a sample.
    pub fn exact() -> Self {
        Self {
            is_exact: true,
            ..Self::default()
        }
    }

    /// Whether to sample this request.
    #[inline]
    pub fn should_sample(&mut self) -> bool {
        match self.until_sample.checked_sub(1) {
            Some(until) => {
                self.until_sample = until;
                false
            }
            None => {
                // Random gaps, so that a periodic access pattern cannot hide a key.
                self.random = self
                    .random
                    .wrapping_mul(1_664_525)
                    .wrapping_add(1_013_904_223);
                self.until_sample = (self.random >> 16) % (2 * SAMPLE_INTERVAL - 1);
                true
            }
        }
    }

    /// Counts a key of a sampled request.
    pub fn count(&mut self, database: u8, key: &[u8], hash: u64, writes: bool) {
        if key.len() > MAX_KEY_LEN {
            return;
        }
        let is_match =
            |counter: &&mut Counter| counter.hash == hash && counter.database == database;
        let counter = match self.counters.iter_mut().find(is_match) {
            Some(counter) => counter,
            None => self.counter_for(database, key, hash),
        };
        match writes {
            true => counter.writes += 1,
            false => counter.reads += 1,
        }
    }

    /// Gives the lowest counter to a new key, which inherits its count.
    fn counter_for(&mut self, database: u8, key: &[u8], hash: u64) -> &mut Counter {
        if self.counters.len() < MAX_COUNTERS {
            self.counters.push(Counter::default());
        }
        let counts = self.counters.iter().map(Counter::count).enumerate();
        let min = counts
            .min_by_key(|(_, count)| *count)
            .map_or(0, |(at, _)| at);
        let counter = &mut self.counters[min];
        counter.inherited = counter.count();
        (counter.reads, counter.writes) = (0, 0);
        (counter.hash, counter.database) = (hash, database);
        counter.key.clear();
        counter.key.extend_from_slice(key);
        counter
    }

    /// Ends the current window if it is due.
    pub fn rotate_window(&mut self, now: Millis) {
        let elapsed = now.saturating_sub(self.since);
        if elapsed < WINDOW {
            return;
        }
        let weight = if self.is_exact { 1 } else { SAMPLE_INTERVAL };
        let rate = |count: u32| u64::from(count) * u64::from(weight) * 1000 / elapsed;
        // A single sample is noise.
        let counted = self
            .counters
            .drain(..)
            .filter(|counter| counter.reads + counter.writes > 1);
        self.hottest = counted
            .map(|counter| HotKey {
                database: counter.database,
                reads: rate(counter.reads),
                writes: rate(counter.writes),
                key: counter.key,
            })
            .collect();
        self.hottest
            .sort_by_key(|hot| std::cmp::Reverse(hot.requests()));
        self.since = now;
    }

    /// The keys of the last window, hottest first.
    pub fn hottest(&self) -> &[HotKey] {
        &self.hottest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;
    use crate::engine::tests::Client;

    #[test]
    fn the_hottest_are_found_among_many() {
        let mut hot_keys = HotKeys::default();
        hot_keys.rotate_window(1000);
        let mut random = fastrand::Rng::with_seed(9);
        for _ in 0..200_000 {
            // Two keys get a tenth and a fiftieth of all, 100,000 others the rest.
            let key = match random.u32(0..100) {
                0..10 => 1,
                10..12 => 2,
                _ => random.u64(10..100_010),
            };
            if hot_keys.should_sample() {
                hot_keys.count(0, &key.to_le_bytes(), key, key == 2);
            }
        }
        hot_keys.rotate_window(2000);
        let near = |rate: u64, expected: u64| (expected * 3 / 4..expected * 5 / 4).contains(&rate);
        let [first, second, ..] = hot_keys.hottest() else {
            panic!("{:?}", hot_keys.hottest());
        };
        assert!(
            first.key == 1u64.to_le_bytes() && near(first.reads, 20_000) && first.writes == 0,
            "{first:?}"
        );
        assert!(
            second.key == 2u64.to_le_bytes() && near(second.writes, 4_000) && second.reads == 0,
            "{second:?}"
        );
        assert!(
            hot_keys
                .hottest()
                .iter()
                .skip(2)
                .all(|hot| hot.reads < 1000)
        );
        hot_keys.rotate_window(3000);
        assert!(hot_keys.hottest().is_empty());
    }

    #[test]
    fn a_key_is_hot_from_as_many_requests_as_config_says() {
        let mut client = Client::new(Settings::default());
        client.engine.tick(client.now);
        (0..20_000).for_each(|_| drop(client.request("get a")));
        client.now += 1000;
        client.engine.tick(client.now);
        assert_eq!(client.engine.count_hot_keys(), 1);
        assert!(
            client
                .request("hotkeys 16 10000")
                .starts_with("*1 *3 $1 a ")
        );
        assert_eq!(client.request("hotkeys 16 100000"), "*0");
        assert_eq!(client.request("config set hot-key-requests 100000"), "+OK");
        assert_eq!(client.engine.count_hot_keys(), 0);
        let refused = client.request("config set hot-key-requests often");
        assert!(refused.ends_with("a number of requests a second"));
    }
}
