//! Checks that a rate limiter allows no key more than its limit. A `take` has the [`Limit`] as its
//! value, and returns whether it was allowed. A request without a response counts as refused.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::num::NonZeroU32;

use anyhow::{Context, Result, ensure};
use quorate_history::{Anomaly, CheckResult, History, Operation};
use serde::Deserialize;

use crate::budget::Meter;

const NAME: &str = "rate";
/// Allows for a limiter that rounds its clock, or reads it once for many requests.
const CLOCK_ERROR_MICROS: u64 = 10_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(deny_unknown_fields)]
struct Limit {
    /// The requests per window.
    limit: usize,
    /// The length of the window.
    seconds: NonZeroU32,
    /// The capacity of a token bucket. Without it, the limit holds in every sliding window.
    burst: Option<usize>,
    /// How many more requests may be allowed.
    #[serde(default)]
    tolerance: usize,
}

#[derive(Default)]
struct Counter<'h> {
    allowed: Vec<(usize, &'h Operation)>,
    refused: usize,
}

pub(crate) fn check(history: &History, meter: &Meter) -> Result<CheckResult> {
    let mut counters = BTreeMap::<_, Counter<'_>>::new();
    for (index, take) in history.operations.iter().enumerate() {
        meter.retain::<(usize, &Operation)>(1)?;
        ensure!(
            take.f == "take",
            "{} is not an operation of a rate limiter",
            history.cite(index)
        );
        if !take.is_ok() {
            continue;
        }
        let limit = Limit::deserialize(&take.value).with_context(|| history.cite(index))?;
        let counter = counters.entry((&take.key, limit)).or_default();
        if bool::deserialize(&take.result).with_context(|| history.cite(index))? {
            counter.allowed.push((index, take));
        } else {
            counter.refused += 1;
        }
    }
    let (mut anomalies, mut exhausted) = (Vec::new(), 0);
    for ((_, limit), Counter { allowed, refused }) in &mut counters {
        meter.retain::<Counter<'_>>(1)?;
        exhausted +=
            usize::from(*refused > 0 && allowed.len() >= limit.burst.unwrap_or(limit.limit));
        let excess = match limit.burst {
            Some(burst) => limit.bucket_excess(burst, allowed),
            None => limit.window_excess(allowed),
        };
        anomalies.extend(excess.map(|takes| anomaly(history, takes)));
    }
    let allowed: usize = counters.values().map(|it| it.allowed.len()).sum();
    let refused: usize = counters.values().map(|it| it.refused).sum();
    let counts = format!("{allowed} requests were allowed and {refused} refused");
    // A limiter that refuses everything, or that is hardly used, satisfies every upper bound.
    if anomalies.is_empty() && exhausted == 0 {
        return Ok(CheckResult::unknown(
            NAME,
            format!("{counts}, and no key reached its limit"),
        ));
    }
    let summary = format!(
        "{counts}; {exhausted} of {} keys reached their limit, and {} exceeded it",
        counters.len(),
        anomalies.len()
    );
    Ok(CheckResult::new(NAME, summary, anomalies))
}

impl Limit {
    fn window_micros(self) -> u64 {
        u64::from(self.seconds.get()) * 1_000_000
    }

    /// The first requests that lie wholly within one window and are too many for it.
    fn window_excess(self, allowed: &mut [(usize, &Operation)]) -> Option<Vec<usize>> {
        allowed.sort_by_key(|(_, take)| take.returned);
        let length = self.window_micros() - CLOCK_ERROR_MICROS;
        let mut window = BinaryHeap::new();
        for (index, take) in allowed {
            window.push((Reverse(take.invoked), *index));
            while window
                .peek()
                .is_some_and(|(oldest, _)| take.returned.saturating_sub(oldest.0) >= length)
            {
                window.pop();
            }
            if window.len() > self.limit.saturating_add(self.tolerance) {
                return Some(window.into_iter().map(|(_, index)| index).collect());
            }
        }
        None
    }

    /// The first run of requests that took more than a full bucket and its refill.
    fn bucket_excess(
        self,
        burst: usize,
        allowed: &mut [(usize, &Operation)],
    ) -> Option<Vec<usize>> {
        allowed.sort_by_key(|(_, take)| take.invoked);
        let refill = |from: usize, to: u64| {
            let elapsed = to.saturating_sub(allowed[from].1.invoked);
            elapsed as f64 * self.limit as f64 / self.window_micros() as f64
        };
        let (mut first, mut end) = (0, 0);
        for (last, (_, take)) in allowed.iter().enumerate() {
            // The bucket may be full again, so earlier requests add nothing to the proof.
            if refill(first, take.invoked) >= (last - first) as f64 {
                (first, end) = (last, 0);
            }
            end = end.max(take.returned.saturating_add(CLOCK_ERROR_MICROS));
            let run = &allowed[first..=last];
            if run.len() as f64 > burst.saturating_add(self.tolerance) as f64 + refill(first, end) {
                return Some(run.iter().map(|(index, _)| *index).collect());
            }
        }
        None
    }
}

fn anomaly(history: &History, mut takes: Vec<usize>) -> Anomaly {
    let operations = &history.operations;
    takes.sort_by_key(|&index| operations[index].returned);
    let last = *takes.last().expect("an excess has a request");
    let since = |&index: &usize| {
        operations[last]
            .returned
            .saturating_sub(operations[index].invoked)
    };
    let seconds = takes.iter().map(since).fold(0, u64::max) as f64 / 1e6;
    let sentence = format!(
        "{} exceeded the limit: with it, {} requests of its key were allowed within {seconds:.2} s.",
        history.cite(last),
        takes.len()
    );
    Anomaly::new("limit-exceeded", sentence, takes)
}

#[cfg(test)]
mod tests {
    use quorate_history::{History, Operation, Value, json};

    use crate::test_history::{findings, in_sequence};

    /// One request per second: `+` is allowed, `-` is refused and `?` times out.
    fn history(limit: &Value, responses: &str) -> History {
        let take = || Operation::new(0, "take", "k", limit.clone());
        in_sequence(responses.chars().map(|response| match response {
            '?' => take().info("timeout"),
            _ => take().ok(response == '+'),
        }))
    }

    #[test]
    fn windows_and_buckets_have_their_bounds() {
        let window = json!({ "limit": 2, "seconds": 4 });
        let tolerant = json!({ "limit": 2, "seconds": 4, "tolerance": 1 });
        let bucket = json!({ "limit": 1, "seconds": 4, "burst": 2 });
        for (limit, responses, expected) in [
            (&window, "++?-++", "valid"),
            (&window, "+--+++", "limit-exceeded [3, 4, 5]"),
            (&window, "+---", "unknown"),
            (&window, "++", "unknown"),
            (&tolerant, "+++-", "valid"),
            (&tolerant, "++++", "limit-exceeded [0, 1, 2, 3]"),
            (&bucket, "++--+---+", "valid"),
            (&bucket, "++--++", "limit-exceeded [0, 1, 4, 5]"),
            (&bucket, "+--------+++", "limit-exceeded [9, 10, 11]"),
        ] {
            let result =
                super::check(&history(limit, responses), &super::Meter::unlimited()).unwrap();
            assert_eq!(findings(&result), expected, "{limit} {responses}");
        }
        for limit in [window, bucket] {
            let mut slow = history(&limit, "+++-");
            slow.operations[0].returned = 9_000_000;
            assert_eq!(
                findings(&super::check(&slow, &super::Meter::unlimited()).unwrap()),
                "valid",
                "it may have been decided last"
            );
        }
        assert!(
            super::check(
                &history(&json!({ "limit": 1, "seconds": 0 }), "+"),
                &super::Meter::unlimited()
            )
            .is_err()
        );
    }
}
