//! The record of a cron job's scheduled times that got no run.
//!
//! It lists the latest gaps, and counts the times of all of them.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::describe::timestamp;
use crate::job::printable;
use crate::scheduler::Millis;
use crate::spec::Schedule;

const MAX_GAPS: usize = 20;
/// The most times that one step of the leader counts. A cron expression can only be counted one
/// time after another, and an outage can miss millions.
pub(super) const MAX_COUNTED_TIMES: usize = 20_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct SkippedTimes {
    /// Includes the gaps that are no longer listed.
    total: Count,
    /// Oldest first.
    gaps: Vec<Gap>,
}

/// Consecutive scheduled times that were skipped for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Gap {
    first: Millis,
    last: Millis,
    count: Count,
    reason: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Count {
    times: u64,
    /// Whether counting stopped before the end of a gap.
    is_lower_bound: bool,
}

impl Count {
    fn add(&mut self, more: Self) {
        self.times += more.times;
        self.is_lower_bound |= more.is_lower_bound;
    }
}

impl SkippedTimes {
    /// Records the scheduled times of a period, which starts with one unless it is empty. It counts
    /// up to `max_counted` of them.
    pub fn add(
        &mut self,
        schedule: &Schedule,
        period: RangeInclusive<Millis>,
        reason: &str,
        max_counted: usize,
    ) {
        if period.is_empty() {
            return;
        }
        let first = *period.start();
        let last = schedule.latest(first, *period.end());
        let mut times = std::iter::successors(Some(first), |at| schedule.next_after(*at))
            .take_while(|at| *at <= last);
        let count = Count {
            times: times.by_ref().take(max_counted.max(1)).count() as u64,
            is_lower_bound: times.next().is_some(),
        };
        self.total.add(count);
        let reason = printable(reason);
        match self.gaps.last_mut() {
            Some(gap) if gap.reason == reason && schedule.next_after(gap.last) == Some(first) => {
                gap.last = last;
                gap.count.add(count);
            }
            _ => self.gaps.push(Gap {
                first,
                last,
                count,
                reason,
            }),
        }
        if self.gaps.len() > MAX_GAPS {
            self.gaps.remove(0);
        }
    }

    /// The API's document, with the newest gap first. `None` if no time was skipped.
    pub fn document(&self) -> Option<Value> {
        let gaps = self.gaps.iter().rev().map(|gap| {
            json!({
                "first": timestamp(gap.first),
                "last": timestamp(gap.last),
                "count": gap.count.times,
                "isLowerBound": gap.count.is_lower_bound,
                "reason": gap.reason,
            })
        });
        (self.total.times > 0).then(|| {
            json!({
                "count": self.total.times,
                "isLowerBound": self.total.is_lower_bound,
                "gaps": Value::from_iter(gaps),
            })
        })
    }
}
