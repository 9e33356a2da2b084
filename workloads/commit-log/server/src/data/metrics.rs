//! What a member counts.

use prometheus::{Histogram, HistogramOpts, IntCounter, IntGauge, Registry};
use quorate_commit_log_core::{Broker, Millis, Produced};

use super::Report;
use super::offset_metrics::OffsetMetrics;

/// What the data thread counts as it goes, and what it publishes now and then.
#[derive(Clone)]
pub struct Metrics {
    /// Requests of clients.
    pub requests: IntCounter,
    /// Requests to append records.
    pub produced: IntCounter,
    /// Those of them that were not served though nothing was wrong with them.
    pub unserved: IntCounter,
    /// How long their answers took.
    pub produce_seconds: Histogram,
    /// Requests that nobody understood.
    pub malformed: IntCounter,
    /// Failed produce requests with `acks=0`.
    pub acks0_failures: IntCounter,
    /// Connections beyond the limit.
    pub refused: IntCounter,
    /// Connections that stood still and held what others needed.
    pub dismissed: IntCounter,
    /// What all connections hold.
    pub held_bytes: IntGauge,
    /// How long a round of flushes took.
    pub flush_seconds: Histogram,
    /// What was verified without being asked for.
    pub verified_bytes: IntCounter,
    /// How often something was damaged there.
    pub damaged: IntCounter,
    partitions: IntGauge,
    offline: IntGauge,
    lagging: IntGauge,
    unread: IntGauge,
    clients: IntGauge,
    leaders: IntGauge,
    under_replicated: IntGauge,
    under_min_isr: IntGauge,
    offsets: OffsetMetrics,
}

impl Metrics {
    /// Registers them.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let counter = |name: &str, help: &str| {
            let counter = IntCounter::new(name, help)?;
            registry.register(Box::new(counter.clone()))?;
            Ok::<_, prometheus::Error>(counter)
        };
        let gauge = |name: &str, help: &str| {
            let gauge = IntGauge::new(name, help)?;
            registry.register(Box::new(gauge.clone()))?;
            Ok::<_, prometheus::Error>(gauge)
        };
        let histogram = |name: &str, help: &str, first: f64| {
            let buckets = prometheus::exponential_buckets(first, 2.0, 18)?;
            let histogram = Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets))?;
            registry.register(Box::new(histogram.clone()))?;
            Ok::<_, prometheus::Error>(histogram)
        };
        Ok(Self {
            requests: counter("quorate_commit_log_requests_total", "Requests")?,
            produced: counter(
                "quorate_commit_log_produced_total",
                "Requests to append records that were answered",
            )?,
            unserved: counter(
                "quorate_commit_log_unserved_total",
                "Those of them that were not served though nothing was wrong with them",
            )?,
            produce_seconds: histogram(
                "quorate_commit_log_produce_seconds",
                "From a request to append records to its answer",
                0.001,
            )?,
            malformed: counter(
                "quorate_commit_log_malformed_requests_total",
                "Requests that nobody understood, which ended their connections",
            )?,
            acks0_failures: counter(
                "quorate_commit_log_acks0_failures_total",
                "Produce requests with acks=0 that failed: their records were dropped and the connection closed",
            )?,
            refused: counter(
                "quorate_commit_log_refused_connections_total",
                "Connections beyond maxClients",
            )?,
            dismissed: counter(
                "quorate_commit_log_dismissed_connections_total",
                "Connections that were ended since they stood still and held memory that others needed",
            )?,
            held_bytes: gauge(
                "quorate_commit_log_held_bytes",
                "Requests that are not whole yet, and answers that clients have not taken yet",
            )?,
            flush_seconds: histogram(
                "quorate_commit_log_flush_seconds",
                "How long the disks took for all that had come meanwhile",
                0.000_05,
            )?,
            verified_bytes: counter(
                "quorate_commit_log_verified_bytes_total",
                "Bytes of logs whose checksums were verified though nobody had asked for them",
            )?,
            damaged: counter(
                "quorate_commit_log_damaged_total",
                "Times that damage was found by that",
            )?,
            partitions: gauge("quorate_commit_log_partitions", "Partitions of this broker")?,
            offline: gauge(
                "quorate_commit_log_offline_partitions",
                "Partitions that are out of use",
            )?,
            lagging: gauge(
                "quorate_commit_log_lagging_partitions",
                "Partitions that lack records which their leaders have",
            )?,
            unread: gauge(
                "quorate_commit_log_unread_partitions",
                "Partitions that a consumer group wants to read, and nobody in it has for a minute",
            )?,
            clients: gauge("quorate_commit_log_clients", "Connected clients")?,
            leaders: gauge(
                "quorate_commit_log_leader_partitions",
                "Partitions that this broker leads",
            )?,
            under_replicated: gauge(
                "quorate_commit_log_under_replicated_partitions",
                "Partitions led by this broker with a replica outside the ISR",
            )?,
            under_min_isr: gauge(
                "quorate_commit_log_under_min_isr_partitions",
                "Partitions led by this broker whose ISR is smaller than min.insync.replicas",
            )?,
            offsets: OffsetMetrics::new(registry)?,
        })
    }

    /// Counts requests that are answered now.
    pub fn answered(&self, produced: &[Produced], now: Millis) {
        for one in produced {
            self.produced.inc();
            self.unserved.inc_by(u64::from(!one.is_served));
            self.produce_seconds
                .observe((now - one.came) as f64 / 1000.0);
        }
    }

    /// Takes over what was published.
    pub fn publish(&self, report: &Report) {
        self.partitions.set(report.partitions as i64);
        self.offline.set(report.faults.len() as i64);
        self.lagging.set(report.lags_in as i64);
        self.unread.set(report.unread as i64);
        self.clients.set(report.clients as i64);
    }

    /// Updates the ISR and offset gauges.
    pub fn publish_partitions(&mut self, broker: &Broker, now: Millis) {
        let isr = broker.isr_stats();
        self.leaders.set(isr.leaders as i64);
        self.under_replicated.set(isr.under_replicated as i64);
        self.under_min_isr.set(isr.under_min_isr as i64);
        self.offsets.refresh(broker, now);
    }
}
