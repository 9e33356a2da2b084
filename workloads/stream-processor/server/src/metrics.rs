//! Prometheus metrics of client requests.

use std::time::Duration;

use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, Opts, exponential_buckets};
use quorate_server_base::metrics::{Registry, register};

/// The class of state lookups.
pub const LOOKUP: &str = "lookup";
/// The class of requested checkpoints and rebalances.
pub const CONTROL: &str = "control";

pub struct RequestMetrics {
    requests: IntCounterVec,
    failures: IntCounterVec,
    duration: HistogramVec,
}

/// The options of `quorate_stream_processor_{name}`.
pub fn options(name: &str, help: &str) -> Opts {
    Opts::new(format!("quorate_stream_processor_{name}"), help)
}

impl RequestMetrics {
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        let counters = |name, help| {
            register(
                registry,
                IntCounterVec::new(options(name, help), &["class"]),
            )
        };
        let duration = HistogramOpts::from(options(
            "request_duration_seconds",
            "Latency of client requests",
        ))
        .buckets(exponential_buckets(0.000_25, 2.0, 16)?);
        let metrics = Self {
            requests: counters("requests_total", "Client requests")?,
            failures: counters(
                "request_failures_total",
                "Client requests that found the job unavailable or the member overloaded",
            )?,
            duration: register(registry, HistogramVec::new(duration, &["class"]))?,
        };
        for class in [LOOKUP, CONTROL] {
            metrics.requests.with_label_values(&[class]);
            metrics.failures.with_label_values(&[class]);
            metrics.duration.with_label_values(&[class]);
        }
        Ok(metrics)
    }

    /// Records one finished request. The client's own mistakes are not failures.
    pub fn record(&self, class: &str, has_failed: bool, elapsed: Duration) {
        self.requests.with_label_values(&[class]).inc();
        self.failures
            .with_label_values(&[class])
            .inc_by(has_failed.into());
        self.duration
            .with_label_values(&[class])
            .observe(elapsed.as_secs_f64());
    }
}
