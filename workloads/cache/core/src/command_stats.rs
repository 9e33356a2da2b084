//! The counters behind `INFO commandstats`, `INFO errorstats` and `LATENCY`.

use std::collections::{BTreeMap, VecDeque};

/// Scripts can invent error codes, so their number and length are limited.
const MAX_ERROR_CODES: usize = 128;
const MAX_CODE_BYTES: usize = 32;
/// The length of `LATENCY HISTORY`, as in Redis.
const MAX_SPIKES: usize = 160;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    pub calls: u64,
    pub nanos: u64,
    /// The calls whose time is part of the next recorded duration.
    pub untimed: u64,
    pub rejected: u64,
    pub failed: u64,
    /// Bucket i counts the calls of up to 2^i microseconds.
    pub histogram: [u64; 25],
}

#[derive(Debug, Default)]
pub(crate) struct CommandStats {
    /// By index in the command table.
    pub commands: Vec<Counters>,
    pub errors: BTreeMap<String, u64>,
}

impl CommandStats {
    #[inline]
    pub fn of(&mut self, index: usize) -> &mut Counters {
        if index >= self.commands.len() {
            self.commands.resize(index + 1, Counters::default());
        }
        &mut self.commands[index]
    }

    pub fn record_duration(&mut self, index: usize, nanos: u64) {
        let counters = self.of(index);
        let calls = 1 + std::mem::take(&mut counters.untimed);
        let bucket = nanos.div_ceil(1000 * calls).next_power_of_two().ilog2() as usize;
        counters.nanos += nanos;
        counters.histogram[bucket.min(counters.histogram.len() - 1)] += calls;
    }

    /// Counts an encoded error reply.
    pub fn record_error(&mut self, reply: &[u8]) {
        let code: Vec<u8> = reply
            .iter()
            .skip(1)
            .take(MAX_CODE_BYTES)
            .copied()
            .take_while(|byte| !matches!(byte, b' ' | b'\r'))
            .collect();
        // A script's code must not break the `name:value` lines of INFO.
        let is_reserved = |it: char| matches!(it, ':' | '#') || it.is_control();
        let code = String::from_utf8_lossy(&code).replace(is_reserved, "_");
        if self.errors.len() < MAX_ERROR_CODES || self.errors.contains_key(&code) {
            *self.errors.entry(code).or_default() += 1;
        }
    }
}

/// The commands that reached `latency-monitor-threshold`.
#[derive(Debug, Default)]
pub(crate) struct LatencySpikes {
    /// Unix seconds, each with its longest command in milliseconds.
    pub history: VecDeque<(u64, u64)>,
    pub max_millis: u64,
}

impl LatencySpikes {
    pub fn record(&mut self, second: u64, millis: u64) {
        self.max_millis = self.max_millis.max(millis);
        match self.history.back_mut() {
            Some((last, longest)) if *last == second => *longest = millis.max(*longest),
            _ => self.history.push_back((second, millis)),
        }
        if self.history.len() > MAX_SPIKES {
            self.history.pop_front();
        }
    }
}
