//! Prometheus metrics of client requests, by protocol and consistency level.

use std::time::Duration;

use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts};
use quorate_server_base::metrics::{Registry, register};

/// The values of the `protocol` label, by [`Protocol`].
const PROTOCOLS: [&str; 2] = ["http", "dynamodb"];
/// The values of the `class` label, by [`Class`].
const CLASSES: [&str; 4] = [
    "strong_read",
    "strong_write",
    "eventual_read",
    "eventual_write",
];

/// The protocol by which a request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Http,
    DynamoDb,
}

/// A request's class. Every read that may be stale is an eventual read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    StrongRead,
    StrongWrite,
    EventualRead,
    EventualWrite,
}

/// The request metrics, resolved for every label so that recording needs no lookup.
pub struct RequestMetrics {
    requests: [[IntCounter; 4]; 2],
    failures: [[IntCounter; 4]; 2],
    duration: [Histogram; 4],
}

impl RequestMetrics {
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        let counters = |name, help| -> prometheus::Result<_> {
            let family = register(
                registry,
                IntCounterVec::new(Opts::new(name, help), &["protocol", "class"]),
            )?;
            Ok(PROTOCOLS
                .map(|protocol| CLASSES.map(|class| family.with_label_values(&[protocol, class]))))
        };
        let options = HistogramOpts::new(
            "quorate_kv_store_request_duration_seconds",
            "Latency of client requests",
        );
        let buckets = prometheus::exponential_buckets(0.000_25, 2.0, 16)?;
        let duration = register(
            registry,
            HistogramVec::new(options.buckets(buckets), &["class"]),
        )?;
        Ok(Self {
            requests: counters("quorate_kv_store_requests_total", "Client requests")?,
            failures: counters(
                "quorate_kv_store_request_failures_total",
                "Client requests that timed out or found the store unavailable",
            )?,
            duration: CLASSES.map(|class| duration.with_label_values(&[class])),
        })
    }

    /// Records one finished request. The client's own mistakes are not failures.
    pub fn record(&self, protocol: Protocol, class: Class, has_failed: bool, elapsed: Duration) {
        let (protocol, class) = (protocol as usize, class as usize);
        self.requests[protocol][class].inc();
        self.duration[class].observe(elapsed.as_secs_f64());
        if has_failed {
            self.failures[protocol][class].inc();
        }
    }
}
