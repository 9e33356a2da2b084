//! Request classes, such as reads and writes: each names the metrics from which the operator computes its SLIs.

use super::series::Series;

/// A class of requests, as members count them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestClass {
    /// Its key in `spec.slo.classes`.
    pub name: &'static str,
    /// The counter of all requests.
    pub all: Series,
    /// The counter of valid requests that failed.
    pub failed: Series,
    /// The latency histogram.
    pub seconds: Histogram,
}

/// An SLI that members measure by periodic checks. It has an error budget and burn-rate alerts, but it holds up no rollout and
/// is no part of a canary analysis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Indicator {
    /// Its key in `spec.slo.classes`, whose `latency` is the target.
    pub name: &'static str,
    /// The name of its alerts.
    pub alert: &'static str,
    /// Describes a miss, for messages.
    pub violation: &'static str,
    /// The counter of all checks.
    pub checks: Series,
    /// The counter of the checks that failed.
    pub violations: Series,
}

/// A latency histogram whose bucket bounds double.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Histogram {
    /// Its series, without `_bucket` and `_count`.
    pub series: Series,
    /// The first bucket's upper bound, in nanoseconds.
    pub first_bucket: u64,
}

impl RequestClass {
    /// Requests to the clients' HTTP listener.
    pub fn http(name: &'static str, methods: &[&str]) -> Self {
        Self::of_listener(name, "client", methods)
    }

    /// The requests with these methods on a named HTTP listener.
    pub(crate) fn of_listener(name: &'static str, listener: &str, methods: &[&str]) -> Self {
        let client_series = |metric| {
            let series = Series::of(metric).with("listener", &[listener]);
            series.with("method", methods)
        };
        Self {
            name,
            all: client_series("quorate_http_requests_total"),
            failed: client_series("quorate_http_requests_total").with("status", &["5xx"]),
            seconds: Histogram {
                series: client_series("quorate_http_request_seconds"),
                first_bucket: 250_000,
            },
        }
    }
}

impl Histogram {
    /// The smallest bucket bound at or above `milliseconds`, in nanoseconds.
    pub(super) fn bucket_for(&self, milliseconds: i64) -> u64 {
        let wanted = milliseconds.unsigned_abs().saturating_mul(1_000_000);
        let mut step = self.first_bucket.max(1);
        while step < wanted {
            step = step.saturating_mul(2);
        }
        step
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threshold_rounds_up_to_the_next_bucket() {
        let seconds = RequestClass::http("read", &["GET"]).seconds;
        for (milliseconds, step) in [(1, 1), (100, 128), (128, 128), (129, 256), (1000, 1024)] {
            assert_eq!(seconds.bucket_for(milliseconds), step * 1_000_000);
        }
    }
}
