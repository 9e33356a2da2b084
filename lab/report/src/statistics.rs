//! Availability, latency, outages and recovery times, as the clients saw them.

use std::ops::Range;
use std::time::Duration;

use quorate_history::{FaultRecord, History, Operation, Outcome};

/// How long requests must succeed until the system counts as recovered, in microseconds.
const STABLE_TIME: u64 = 1_000_000;
/// How many requests must succeed after an error. Fewer may all have missed a failed node.
const STABLE_REQUESTS: usize = 20;

/// The statistics of a history, without its final reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statistics {
    /// The whole run.
    pub total: Summary,
    /// One entry for each of the history's faults, in the same order.
    pub faults: Vec<FaultImpact>,
}

/// The statistics of the requests that overlap a period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The number of requests.
    pub operations: usize,
    /// The number of requests that were not served.
    pub errors: usize,
    /// The median latency of the served requests.
    pub p50: Option<Duration>,
    /// Their 99th percentile.
    pub p99: Option<Duration>,
    /// Their highest latency.
    pub max: Option<Duration>,
    /// The longest time in which requests waited or failed and none was served. An outage counts
    /// in full, even if it outlasts the period.
    pub longest_outage: Duration,
    /// The same if reads are ignored.
    pub longest_write_outage: Duration,
}

/// What one fault did to the clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultImpact {
    /// The requests that overlap the fault.
    pub summary: Summary,
    /// The time from the end of the fault until requests are served without errors. `None` if the
    /// load ended first.
    pub recovery: Option<Duration>,
}

impl Statistics {
    /// Computes the statistics. The operations may be in any order.
    pub fn of(history: &History) -> Self {
        let load = Load::of(history);
        let impact = |fault: &FaultRecord| FaultImpact {
            summary: load.summary(fault.started, fault.ended),
            recovery: load.recovery(fault.ended, &history.faults),
        };
        Self {
            total: load.summary(0, u64::MAX),
            faults: history.faults.iter().map(impact).collect(),
        }
    }
}

impl Summary {
    /// The share of requests that were served, from 0 to 1. `None` without requests.
    pub fn availability(&self) -> Option<f64> {
        let served = self.operations - self.errors;
        (self.operations > 0).then(|| served as f64 / self.operations as f64)
    }
}

/// A failure without an error is a regular response, such as a compare-and-set that did not match.
pub(crate) fn is_served(operation: &Operation) -> bool {
    operation.is_ok() || (operation.outcome == Outcome::Fail && operation.error.is_none())
}

/// The latency in microseconds.
pub(crate) fn latency(operation: &Operation) -> u64 {
    operation.returned.saturating_sub(operation.invoked)
}

/// The nearest-rank percentile of latencies in microseconds. It reorders them.
pub(crate) fn percentile(latencies: &mut [u64], percent: usize) -> Option<Duration> {
    let rank = (latencies.len() * percent).div_ceil(100).checked_sub(1)?;
    Some(Duration::from_micros(
        *latencies.select_nth_unstable(rank).1,
    ))
}

/// The requests, ordered so that a fault's statistics need no pass over all of them.
struct Load<'a> {
    by_invocation: Vec<&'a Operation>,
    max_latency: u64,
    outages: Vec<Range<u64>>,
    write_outages: Vec<Range<u64>>,
}

impl<'a> Load<'a> {
    fn of(history: &'a History) -> Self {
        let mut requests: Vec<_> = history
            .operations
            .iter()
            .filter(|it| !it.is_final)
            .collect();
        requests.sort_by_key(|request| request.returned);
        let all_outages = outages(requests.iter().copied());
        let write_outages = outages(requests.iter().copied().filter(|it| !it.is_read()));
        requests.sort_by_key(|request| request.invoked);
        Self {
            max_latency: requests.iter().copied().map(latency).max().unwrap_or(0),
            by_invocation: requests,
            outages: all_outages,
            write_outages,
        }
    }

    fn invoked_since(&self, time: u64) -> &[&'a Operation] {
        &self.by_invocation[self.by_invocation.partition_point(|it| it.invoked < time)..]
    }

    fn summary(&self, from: u64, to: u64) -> Summary {
        let (mut latencies, mut errors) = (Vec::new(), 0);
        let candidates = self
            .invoked_since(from.saturating_sub(self.max_latency))
            .iter();
        for request in candidates
            .take_while(|it| it.invoked <= to)
            .filter(|it| it.returned >= from)
        {
            if is_served(request) {
                latencies.push(latency(request));
            } else {
                errors += 1;
            }
        }
        let longest = |outages: &[Range<u64>]| {
            let later = &outages[outages.partition_point(|outage| outage.end <= from)..];
            let overlapping = later.iter().take_while(|outage| outage.start <= to);
            Duration::from_micros(overlapping.map(|it| it.end - it.start).max().unwrap_or(0))
        };
        Summary {
            operations: latencies.len() + errors,
            errors,
            p50: percentile(&mut latencies, 50),
            p99: percentile(&mut latencies, 99),
            max: percentile(&mut latencies, 100),
            longest_outage: longest(&self.outages),
            longest_write_outage: longest(&self.write_outages),
        }
    }

    /// Finds the first streak of served requests that lasts [`STABLE_TIME`], or until a later fault
    /// or the end of the load. Its first response ends the recovery.
    fn recovery(&self, healed: u64, faults: &[FaultRecord]) -> Option<Duration> {
        let mut requests = self.invoked_since(healed);
        let (mut needed, mut last_error) = (1, healed);
        loop {
            let start = requests.first()?.invoked;
            let window = requests.partition_point(|it| it.invoked - start <= STABLE_TIME);
            let window = &requests[..window.max(STABLE_REQUESTS).min(requests.len())];
            let served = window.iter().take_while(|it| is_served(it)).count();
            let has_later_cause = |error: &&Operation| {
                faults
                    .iter()
                    .any(|fault| start < fault.started && fault.started <= error.returned)
            };
            if served >= needed && window.get(served).is_none_or(has_later_cause) {
                let recovered = window[..served].iter().map(|it| it.returned).min()?;
                return Some(Duration::from_micros(recovered.max(last_error) - healed));
            }
            // Other clients may be served while this request waits for its timeout.
            last_error = last_error.max(requests.get(served)?.returned);
            (requests, needed) = (&requests[served + 1..], STABLE_REQUESTS);
        }
    }
}

/// The gaps between served requests, in order. A gap begins only once a request is sent, so that
/// idle clients do not look like an outage.
fn outages<'a>(by_return: impl DoubleEndedIterator<Item = &'a Operation>) -> Vec<Range<u64>> {
    let mut outages = Vec::new();
    let (mut first_sent, mut end) = (u64::MAX, 0);
    for request in by_return.rev() {
        if is_served(request) {
            outages.push(first_sent.max(request.returned)..end);
            end = request.returned;
        }
        // If the load ends with errors, the last one ends the outage.
        end = end.max(request.returned);
        first_sent = first_sent.min(request.invoked);
    }
    outages.push(first_sent..end);
    outages.retain(|outage| !outage.is_empty());
    outages.reverse();
    outages
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1000;

    /// Ten seconds with a request of 1 ms every 10 ms; every second one writes. Times are in ms.
    fn statistics(faults: &[(u64, u64)], fails: impl Fn(u64) -> bool) -> Statistics {
        let request = |at: u64| {
            let f = if at.is_multiple_of(20) {
                "write"
            } else {
                "read"
            };
            let request = Operation::new(0, f, "x", 1).during(at * MS, (at + 1) * MS);
            if fails(at) {
                request.info("timeout")
            } else {
                request.ok(1)
            }
        };
        let fault = |&(started, ended): &(u64, u64)| FaultRecord {
            started: started * MS,
            ended: ended * MS,
            ..FaultRecord::default()
        };
        Statistics::of(&History {
            operations: (0..1000).rev().map(|index| request(index * 10)).collect(),
            faults: faults.iter().map(fault).collect(),
        })
    }

    fn recoveries(statistics: &Statistics) -> Vec<Option<u128>> {
        statistics
            .faults
            .iter()
            .map(|it| it.recovery.map(|time| time.as_millis()))
            .collect()
    }

    #[test]
    fn an_outage_counts_in_full_for_the_fault_that_it_overlaps() {
        let found = statistics(&[(1000, 2995), (6000, 7000)], |at| {
            (2000..3500).contains(&at)
        });
        assert_eq!(found.total.availability(), Some(0.85));
        assert_eq!(found.faults[0].summary.availability(), Some(0.5));
        assert_eq!(found.faults[0].summary.longest_outage.as_millis(), 1501);
        assert_eq!(found.faults[1].summary.longest_outage.as_millis(), 1);
        assert_eq!(recoveries(&found), [Some(506), Some(1)]);
    }

    #[test]
    fn served_reads_hide_no_write_outage_and_are_no_recovery() {
        let found = statistics(&[(1000, 2000)], |at| at >= 1000 && at.is_multiple_of(20));
        assert_eq!(found.total.longest_outage.as_millis(), 11);
        assert_eq!(found.total.longest_write_outage.as_millis(), 8981);
        assert_eq!(recoveries(&found), [None]);
    }

    #[test]
    fn errors_of_the_next_fault_do_not_prolong_a_recovery() {
        let fails = |at| (1000..2100).contains(&at) || (2500..4000).contains(&at);
        let two = statistics(&[(1000, 2000), (2500, 4000)], fails);
        assert_eq!(recoveries(&two), [Some(101), Some(1)]);
        assert_eq!(
            recoveries(&statistics(&[(1000, 2000)], fails)),
            [Some(2001)]
        );
    }

    #[test]
    fn a_recovery_lasts_until_the_last_timeout() {
        let served = (1..100).map(|at| Operation::default().during(at, at).ok(1));
        let history = History {
            operations: served
                .chain([Operation::default().during(0, 2000 * MS)])
                .collect(),
            faults: vec![FaultRecord::default()],
        };
        assert_eq!(recoveries(&Statistics::of(&history)), [Some(2000)]);
    }

    #[test]
    fn a_mismatch_is_served_and_a_final_read_is_not_counted() {
        let mismatch = Operation {
            outcome: Outcome::Fail,
            ..Operation::default()
        };
        let last = Operation {
            is_final: true,
            ..Operation::default()
        };
        let total = Statistics::of(&vec![mismatch, last].into()).total;
        assert_eq!((total.operations, total.errors), (1, 0));
    }
}
