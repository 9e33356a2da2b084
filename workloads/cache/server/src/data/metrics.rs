//! The Cache server's Prometheus metrics. The availability SLO is computed from `requests` and `unserved`, the valid requests
//! that failed.

use prometheus::local::LocalHistogram;
use prometheus::{
    Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
};
use quorate_server_base::metrics::{Registry, register};
use quorate_server_base::refusals::Cause;

use super::{Report, refusals};

/// The error codes that are the server's fault. All others are client errors.
const UNSERVED: [&str; 7] = [
    "MISCONF",
    "ORIGINDOWN",
    "OOM",
    "CLUSTERDOWN",
    "NOREPLICAS",
    "TRYAGAIN",
    "LOADING",
];

/// The data thread's metrics.
#[derive(Clone)]
pub struct Metrics {
    /// The execution time of each batch of a client's requests. It is flushed by `publish`.
    pub seconds: LocalHistogram,
    /// Connections beyond the limit.
    pub refused: IntCounter,
    /// Connections closed for exceeding their buffer limit.
    pub overflowed: IntCounter,
    /// Pub/sub messages that were not forwarded to a slow member.
    pub dropped_messages: IntCounter,
    aborted_scripts: IntCounter,
    resyncs: IntCounterVec,
    received: IntCounterVec,
    tier: IntCounterVec,
    unserved: IntCounterVec,
    requests: IntCounter,
    errors: IntCounter,
    lookups: IntCounterVec,
    evicted: IntCounter,
    expired: IntCounter,
    keys: IntGauge,
    hot_keys: IntGauge,
    clients: IntGauge,
    budget: IntGauge,
    used: IntGaugeVec,
}

impl Metrics {
    /// Registers them.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let counter = |name: &str, help: &str| register(registry, IntCounter::new(name, help));
        let counters = |name: &str, help: &str, label: &str| {
            register(
                registry,
                IntCounterVec::new(Opts::new(name, help), &[label]),
            )
        };
        let gauge = |name: &str, help: &str| register(registry, IntGauge::new(name, help));
        let buckets = prometheus::exponential_buckets(0.000_002, 2.0, 20)?;
        let seconds = Histogram::with_opts(
            HistogramOpts::new(
                "quorate_cache_batch_seconds",
                "Time to execute one batch of a client's requests",
            )
            .buckets(buckets),
        );
        let used = IntGaugeVec::new(
            Opts::new("quorate_cache_used_bytes", "Memory in use, by component"),
            &["part"],
        );
        Ok(Self {
            seconds: register(registry, seconds)?.local(),
            refused: counter(
                "quorate_cache_refused_connections_total",
                "Connections refused because of maxClients",
            )?,
            overflowed: counter(
                "quorate_cache_overflowed_connections_total",
                "Connections closed for exceeding their buffer limit",
            )?,
            dropped_messages: counter(
                "quorate_cache_dropped_messages_total",
                "Pub/sub messages that were not forwarded to a slow member",
            )?,
            aborted_scripts: counter(
                "quorate_cache_aborted_scripts_total",
                "Scripts that exceeded a limit and were undone",
            )?,
            resyncs: counters(
                "quorate_cache_resyncs_total",
                "Resyncs that this member began to receive: of all keys, of some slots, from the backlog, or of migrating slots",
                "type",
            )?,
            received: counters(
                "quorate_cache_replication_received_bytes_total",
                "Bytes received from a primary, as a copy of its keys or as its writes",
                "part",
            )?,
            tier: counters(
                "quorate_cache_tier_values_total",
                "Values demoted to the tier, promoted from it, or lost to a disk error",
                "event",
            )?,
            unserved: counters(
                "quorate_cache_unserved_total",
                "Valid requests that failed, by error code",
                "error",
            )?,
            requests: counter("quorate_cache_requests_total", "Requests")?,
            errors: counter(
                "quorate_cache_errors_total",
                "Requests that got an error reply",
            )?,
            lookups: counters(
                "quorate_cache_lookups_total",
                "Keyspace hits and misses",
                "found",
            )?,
            evicted: counter(
                "quorate_cache_evicted_keys_total",
                "Keys evicted to stay within the memory limit",
            )?,
            expired: counter(
                "quorate_cache_expired_keys_total",
                "Keys removed because their TTL ended",
            )?,
            keys: gauge("quorate_cache_keys", "Keys in the keyspace")?,
            hot_keys: gauge(
                "quorate_cache_hot_keys",
                "Keys with at least hot-key-requests requests per second",
            )?,
            clients: gauge("quorate_cache_clients", "Connected clients")?,
            budget: gauge("quorate_cache_budget_bytes", "The memory limit (maxmemory)")?,
            used: register(registry, used)?,
        })
    }

    /// Counts an error reply as a refusal, and against the SLO if it is the server's fault.
    pub fn count_error(&self, reply: &[u8]) {
        self.count_error_with(None, reply);
    }

    /// Like [`Self::count_error`], with the cause that the engine gave.
    pub fn count_error_with(&self, cause: Option<Cause>, reply: &[u8]) {
        refusals::record(cause, reply);
        let is = |code: &&&str| reply[1..].starts_with(code.as_bytes());
        if let Some(code) = UNSERVED.iter().find(is) {
            self.unserved.with_label_values(&[code]).inc();
        }
    }

    /// Updates the metrics from a report.
    pub fn publish(&self, report: &Report) {
        let raise =
            |counter: &IntCounter, to: u64| counter.inc_by(to.saturating_sub(counter.get()));
        self.seconds.flush();
        let (statistics, usage) = (&report.statistics, &report.memory);
        raise(&self.requests, statistics.commands);
        raise(&self.errors, statistics.errors);
        raise(&self.lookups.with_label_values(&["yes"]), statistics.hits);
        raise(&self.lookups.with_label_values(&["no"]), statistics.misses);
        raise(&self.evicted, statistics.evicted);
        raise(&self.expired, statistics.expired);
        raise(&self.aborted_scripts, statistics.aborted_scripts);
        for (event, count) in [
            ("demoted", statistics.demoted),
            ("promoted", statistics.promoted),
            ("lost", statistics.tier_errors),
        ] {
            raise(&self.tier.with_label_values(&[event]), count);
        }
        let transfers = &report.transfers;
        for (counters, label, count) in [
            (&self.resyncs, "full", transfers.full_resyncs),
            (&self.resyncs, "slots", transfers.slot_resyncs),
            (&self.resyncs, "partial", transfers.partial_resyncs),
            (&self.resyncs, "migration", transfers.imports),
            (&self.received, "snapshot", transfers.snapshot_bytes),
            (&self.received, "stream", transfers.stream_bytes),
        ] {
            raise(&counters.with_label_values(&[label]), count);
        }
        self.keys.set(report.keys as i64);
        self.hot_keys.set(report.hot_keys as i64);
        self.clients.set(report.clients as i64);
        self.budget.set(usage.budget as i64);
        for (part, bytes) in [
            ("entries", usage.entries),
            ("index", usage.index),
            ("program", report.program),
            ("connections", usage.external.saturating_sub(report.program)),
        ] {
            self.used.with_label_values(&[part]).set(bytes as i64);
        }
    }
}
