//! What a worker caches about the timers and the paused work of one node in one key group.

use std::collections::BTreeSet;

/// The times of two timers. A closed range includes them, and a gap does not.
pub(crate) type TimeRange = [i64; 2];

/// The position of paused work. The default is its start.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    /// The ID of the next stored row.
    pub next: Vec<u8>,
    /// The same for the outer loop of a window join.
    pub outer: Vec<u8>,
    /// The matches so far, or the step of a timer that has several.
    pub matches: i64,
    /// Number of copies of the row at `next` that are already joined.
    pub copies: i64,
}

/// A cache over the state. Replace it with the default whenever the state is restored or moved.
#[derive(Debug, Default)]
pub struct Timers {
    /// False until the other fields are read from the state.
    pub(crate) loaded: bool,
    /// Whether the clock fires the timers instead of the watermark.
    pub(crate) processing_time: bool,
    /// The time and state key of the first timer. Scans start here, past the deleted ones.
    pub(crate) first: Option<(i64, Vec<u8>)>,
    /// The state keys of the first few timers, without a gap. It saves a scan for each time.
    pub(crate) upcoming: BTreeSet<Vec<u8>>,
    /// The time of the last timer that fired.
    pub(crate) fired: i64,
    /// The times after `fired` at which timers fired before the watermark was lowered, once read.
    pub(crate) closed: Option<Vec<TimeRange>>,
    /// For each input of an interval join, a time that no buffered row exceeds, once it is read.
    pub(crate) latest: [Option<i64>; 2],
    /// Unused sequence numbers that the state has reserved.
    pub(crate) sequences: std::ops::Range<i64>,
    /// When the scan for expired records continues, and at which state key. Absent without a TTL.
    pub(crate) sweep: Option<(i64, Vec<u8>)>,
    /// The numbers of the rows in the backlog.
    pub(crate) backlog: std::ops::Range<i64>,
    /// Where the paused work continues. It belongs to the first due timer, or else to the first row
    /// of the backlog.
    pub(crate) cursor: Option<Cursor>,
    /// The time and state key of the first results that wait to be merged.
    pub(crate) first_result: Option<(i64, Vec<u8>)>,
}

impl Timers {
    /// Whether [`Operator::advance`](crate::Operator::advance) has work to do.
    #[inline]
    pub fn is_due(&self, watermark: i64, now: i64) -> bool {
        self.next_due(watermark, now).is_some()
    }

    /// The time of the next work for [`Operator::advance`](crate::Operator::advance). It is
    /// `i64::MIN` for work that precedes all timers, and `i64::MAX` for work that can follow them.
    #[inline]
    pub fn next_due(&self, watermark: i64, now: i64) -> Option<i64> {
        if !self.loaded || self.has_backlog() {
            return Some(i64::MIN);
        }
        let timer = self.first.as_ref().map(|(time, _)| *time);
        let sweep = self.sweep.as_ref().filter(|(time, _)| *time <= now);
        timer
            .filter(|time| *time <= self.progress(watermark, now, i64::MAX))
            .or(sweep.map(|_| i64::MAX))
    }

    /// Whether the cache has been read from the state.
    pub fn is_loaded(&self) -> bool {
        self.loaded
    }

    /// Whether work may have been paused: a row, or some of the timers of the last fired time.
    pub fn is_paused(&self) -> bool {
        let has_timers_left = self
            .first
            .as_ref()
            .is_some_and(|(time, _)| *time <= self.fired);
        !self.loaded || self.has_backlog() || has_timers_left
    }

    /// Whether rows wait behind paused work.
    #[inline]
    pub fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// The time of the first results for [`Operator::release`](crate::Operator::release).
    pub fn first_result(&self) -> Option<i64> {
        self.first_result.as_ref().map(|(time, _)| *time)
    }

    /// The time up to which results are final. After a restore, the watermark and the clock can be
    /// behind a timer that has fired.
    #[inline]
    pub(crate) fn progress(&self, watermark: i64, now: i64, horizon: i64) -> i64 {
        let limit = timer_limit(self.processing_time, watermark, now);
        self.fired.max(limit.min(horizon))
    }
}

/// The time up to which timers are due.
#[inline]
pub(crate) fn timer_limit(processing_time: bool, watermark: i64, now: i64) -> i64 {
    if processing_time && watermark != i64::MAX {
        now - 1
    } else {
        watermark
    }
}
