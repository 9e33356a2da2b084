//! Measures Raft commit latency (local append to commit) and apply latency (commit to applied).

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use prometheus::Histogram;
use quorate_multi_raft_core::{GroupId, Record};
use quorate_raft::{Entry, Index};

/// Bounds memory while a group commits nothing. Further batches are not measured.
const MAX_WAITING: usize = 4096;

/// Times one stage. Holds each pending batch's last index and start time, by group.
#[derive(Debug, Default)]
pub(crate) struct StageTimer(BTreeMap<GroupId, VecDeque<(Index, Instant)>>);

impl StageTimer {
    /// Starts timing the batch `first..=last`, and drops the batches that it overwrites.
    fn start(&mut self, group: GroupId, first: Index, last: Index, at: Instant) {
        let waiting = self.0.entry(group).or_default();
        while waiting.back().is_some_and(|(index, _)| *index >= first) {
            waiting.pop_back();
        }
        if waiting.len() < MAX_WAITING {
            waiting.push_back((last, at));
        }
    }

    /// Records the latency of all batches up to `index`.
    fn finish(&mut self, group: GroupId, index: Index, at: Instant, seconds: &Histogram) {
        let Some(waiting) = self.0.get_mut(&group) else {
            return;
        };
        while let Some((last, started)) = waiting.front()
            && *last <= index
        {
            seconds.observe(at.duration_since(*started).as_secs_f64());
            waiting.pop_front();
        }
    }
}

/// The commit and apply stages.
#[derive(Debug, Default)]
pub(crate) struct Latencies {
    to_commit: StageTimer,
    to_apply: StageTimer,
}

impl Latencies {
    pub(crate) fn forget(&mut self, group: GroupId) {
        self.to_commit.0.remove(&group);
        self.to_apply.0.remove(&group);
    }

    /// Starts the commit stage for records submitted to the WAL.
    pub(crate) fn logged(&mut self, records: &[Record], at: Instant) {
        for record in records {
            if let Record::Entries { group, entries } = record
                && let (Some(first), Some(last)) = (entries.first(), entries.last())
            {
                self.to_commit.start(*group, first.index, last.index, at);
            }
        }
    }

    /// Ends the commit stage and starts the apply stage.
    pub(crate) fn committed(
        &mut self,
        group: GroupId,
        entries: &[Entry],
        at: Instant,
        seconds: &Histogram,
    ) {
        if let (Some(first), Some(last)) = (entries.first(), entries.last()) {
            self.to_commit.finish(group, last.index, at, seconds);
            self.to_apply.start(group, first.index, last.index, at);
        }
    }

    /// Ends the apply stage up to `index`.
    pub(crate) fn applied(
        &mut self,
        group: GroupId,
        index: Index,
        at: Instant,
        seconds: &Histogram,
    ) {
        self.to_apply.finish(group, index, at, seconds);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use prometheus::HistogramOpts;

    use super::*;

    #[test]
    fn each_batch_is_measured_once_and_replaced_entries_never() {
        let seconds = Histogram::with_opts(HistogramOpts::new("x", "x")).unwrap();
        let (mut stage, start) = (StageTimer::default(), Instant::now());
        stage.start(1, 1, 4, start);
        stage.start(1, 5, 9, start);
        stage.start(1, 5, 6, start + Duration::from_secs(1));
        stage.finish(2, 9, start, &seconds);
        assert_eq!(seconds.get_sample_count(), 0);
        stage.finish(1, 5, start + Duration::from_secs(1), &seconds);
        assert_eq!(seconds.get_sample_count(), 1);
        stage.finish(1, 6, start + Duration::from_secs(3), &seconds);
        assert_eq!(
            (seconds.get_sample_count(), seconds.get_sample_sum()),
            (2, 3.0)
        );
    }
}
