//! Raft log compaction policy. The log is never compacted beyond the durably applied index, and a tail of applied entries is
//! retained for slow followers.

use std::collections::VecDeque;

use quorate_raft::{Entry, Index, Payload};

use crate::config::Config;

/// Tracks the entries applied since the last compaction.
#[derive(Debug, Default)]
pub(crate) struct Compaction {
    /// Sizes of the applied entries that may be retained, oldest first.
    sizes: VecDeque<usize>,
    bytes: usize,
    since_entries: u64,
    since_bytes: u64,
    /// The durably applied index.
    flushed: Index,
    flushing: bool,
    /// Compact up to this index even if no threshold is reached. Set by an admin request or to free a WAL segment.
    requested: Option<Index>,
}

impl Compaction {
    pub(crate) fn new(flushed: Index) -> Self {
        Self {
            flushed,
            ..Self::default()
        }
    }

    /// Restores the state after a restart, where the entries up to `flushed` are applied.
    pub(crate) fn recovered(flushed: Index, entries: &[Entry], config: &Config) -> Self {
        let mut compaction = Self::new(flushed);
        let applied = entries.partition_point(|entry| entry.index <= flushed);
        compaction.applying(&entries[..applied], config);
        compaction
    }

    /// Accounts for entries that are being applied.
    pub(crate) fn applying(&mut self, entries: &[Entry], config: &Config) {
        for entry in entries {
            let size = match &entry.payload {
                Payload::Command(command) => command.len(),
                Payload::Empty | Payload::Configuration(_) => 0,
            } + size_of::<Entry>();
            self.sizes.push_back(size);
            self.bytes += size;
            self.since_bytes += size as u64;
        }
        self.since_entries += entries.len() as u64;
        while self.sizes.len() as u64 > config.keep_entries.max(1)
            || self.bytes as u64 > config.max_kept_bytes()
        {
            let Some(size) = self.sizes.pop_front() else {
                break;
            };
            self.bytes -= size;
        }
    }

    /// Requests compaction up to `index` as soon as possible.
    pub(crate) fn request(&mut self, index: Index) {
        self.requested = self.requested.max(Some(index));
    }

    /// Whether to flush the state now so that the log can be compacted. Call [`Self::flushed`] when the flush completes.
    pub(crate) fn begin_flush(&mut self, config: &Config) -> bool {
        let due = self.since_entries >= config.compact_after_entries
            || self.since_bytes >= config.compact_after_bytes;
        let begin = !self.flushing && (due || self.requested.is_some());
        self.flushing |= begin;
        begin
    }

    /// Completes a flush and returns the index to compact to. `flushed` is the durably applied index.
    pub(crate) fn flushed(&mut self, flushed: Index, applied: Index, config: &Config) -> Index {
        self.flushing = false;
        self.flushed = self.flushed.max(flushed);
        (self.since_entries, self.since_bytes) = (0, 0);
        let kept = config.keep_entries.min(self.sizes.len() as u64);
        let cut = applied
            .saturating_sub(kept)
            .max(self.requested.take().unwrap_or(0));
        cut.min(self.flushed)
    }

    /// Frees the sizes of all but the latest `held` entries.
    pub(crate) fn retain(&mut self, held: usize) {
        let dropped = self.sizes.len().saturating_sub(held);
        self.bytes -= self.sizes.drain(..dropped).sum::<usize>();
        self.sizes.shrink_to(held * 4);
    }

    /// Records that a snapshot at `index` was installed durably.
    pub(crate) fn installed(&mut self, index: Index) {
        self.flushed = self.flushed.max(index);
        self.sizes.clear();
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft::MemberAddress;

    use super::*;

    fn config() -> Config {
        Config {
            compact_after_entries: 10,
            compact_after_bytes: 10_000,
            keep_entries: 4,
            ..Config::new(MemberAddress::default(), 1)
        }
    }

    #[test]
    fn large_entries_are_kept_up_to_16_mib_by_default() {
        let (config, mut compaction) = (
            Config::new(MemberAddress::default(), 1),
            Compaction::default(),
        );
        compaction.applying(&entries(64, 1 << 20), &config);
        assert_eq!(compaction.sizes.len(), 15);
    }

    fn entries(count: u64, size: usize) -> Vec<Entry> {
        let payload = Payload::Command(vec![0; size].into());
        (1..=count)
            .map(|index| Entry {
                index,
                term: 1,
                payload: payload.clone(),
            })
            .collect()
    }

    #[test]
    fn compacts_after_entry_threshold_and_retains_a_tail() {
        let (mut compaction, config) = (Compaction::new(0), config());
        compaction.applying(&entries(9, 1), &config);
        assert!(!compaction.begin_flush(&config));
        compaction.applying(&entries(1, 1), &config);
        assert!(compaction.begin_flush(&config));
        assert!(!compaction.begin_flush(&config), "once");
        assert_eq!(compaction.flushed(10, 12, &config), 8);
        assert!(!compaction.begin_flush(&config));
    }

    #[test]
    fn never_compacts_beyond_durable_index() {
        let (mut compaction, config) = (Compaction::new(0), config());
        compaction.request(50);
        assert!(compaction.begin_flush(&config));
        assert_eq!(compaction.flushed(10, 60, &config), 10);
    }

    #[test]
    fn retained_tail_survives_restart() {
        let (entries, config) = (entries(9, 1), config());
        let mut compaction = Compaction::recovered(6, &entries, &config);
        compaction.request(0);
        assert!(compaction.begin_flush(&config));
        assert_eq!(compaction.flushed(6, 6, &config), 2);
        compaction.applying(&entries[6..], &config);
        assert!(!compaction.begin_flush(&config));
    }

    #[test]
    fn byte_threshold_triggers_compaction_and_bounds_the_tail() {
        let (mut compaction, config) = (Compaction::new(0), config());
        compaction.applying(&entries(4, 4000), &config);
        assert!(compaction.begin_flush(&config));
        assert_eq!(compaction.flushed(4, 4, &config), 2);
    }
}
