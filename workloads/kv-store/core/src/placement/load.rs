//! Measures a range's request rate, and finds the key that halves it.

use bytes::Bytes;
use quorate_raft::Now;

use super::config::Config;

const SAMPLES: usize = 32;

/// The requests of the current window, with a reservoir sample of their keys.
#[derive(Debug)]
pub(super) struct LoadWindow {
    start: Now,
    requests: usize,
    samples: Vec<Bytes>,
}

/// The result of one window.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Load {
    /// Below a quarter of the threshold, so two such ranges can merge without splitting again.
    Cold,
    Hot,
    /// Above the threshold, with at least a quarter of the requests on each side of this key.
    SplitAt(Bytes),
}

impl LoadWindow {
    pub fn new(start: Now) -> Self {
        Self {
            start,
            requests: 0,
            samples: Vec::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.requests == 0
    }

    pub fn record(&mut self, key: &[u8], now: Now, rng: &mut fastrand::Rng) {
        if self.is_empty() {
            self.start = now;
        }
        self.requests += 1;
        if self.samples.len() < SAMPLES {
            self.samples.push(Bytes::copy_from_slice(key));
        } else if let Some(sample) = self.samples.get_mut(rng.usize(..self.requests)) {
            *sample = Bytes::copy_from_slice(key);
        }
    }

    /// Ends the window if it is long enough, and starts the next.
    pub fn finish(&mut self, config: &Config, now: Now) -> Option<Load> {
        let elapsed = now.saturating_sub(self.start);
        if elapsed < config.load_window {
            return None;
        }
        let Self {
            requests,
            mut samples,
            ..
        } = std::mem::replace(self, Self::new(now));
        let rate = requests as u128 * 1000 / elapsed.as_millis().max(1);
        let threshold = u128::from(config.split_requests_per_second);
        if threshold == 0 || 4 * rate < threshold {
            return Some(Load::Cold);
        }
        if rate < threshold {
            return Some(Load::Hot);
        }
        samples.sort_unstable();
        let smaller_side = |&at: &usize| at.min(samples.len() - at);
        let boundaries = (1..samples.len()).filter(|&at| samples[at - 1] != samples[at]);
        let best = boundaries
            .max_by_key(smaller_side)
            .filter(|at| 4 * smaller_side(at) >= samples.len());
        Some(best.map_or(Load::Hot, |at| Load::SplitAt(samples[at].clone())))
    }
}
