//! What a member counts. Objectives are made of `requests` and `unserved`: all, and those that were not served though
//! nothing was wrong with them.

use prometheus::local::LocalHistogram;
use prometheus::{
    Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
};

use super::Report;

/// Errors that are the member's fault, or its cluster's; all others are the client's.
const UNSERVED: [&str; 5] = ["OOM", "CLUSTERDOWN", "NOREPLICAS", "TRYAGAIN", "LOADING"];

/// What the data thread counts as it goes, and what it publishes now and then.
#[derive(Clone)]
pub struct Metrics {
    /// From when requests of a client were there until they were answered; what is new is published with the rest.
    pub seconds: LocalHistogram,
    /// Connections beyond the limit.
    pub refused: IntCounter,
    /// Connections that took too much memory for what they wait for.
    pub overflowed: IntCounter,
    unserved: IntCounterVec,
    requests: IntCounter,
    errors: IntCounter,
    lookups: IntCounterVec,
    gone: IntCounterVec,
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
        let counter = |name: &str, help: &str| {
            let counter = IntCounter::new(name, help)?;
            registry.register(Box::new(counter.clone()))?;
            Ok::<_, prometheus::Error>(counter)
        };
        let counters = |name: &str, help: &str, label: &str| {
            let counters = IntCounterVec::new(Opts::new(name, help), &[label])?;
            registry.register(Box::new(counters.clone()))?;
            Ok::<_, prometheus::Error>(counters)
        };
        let gauge = |name: &str, help: &str| {
            let gauge = IntGauge::new(name, help)?;
            registry.register(Box::new(gauge.clone()))?;
            Ok::<_, prometheus::Error>(gauge)
        };
        let buckets = prometheus::exponential_buckets(0.000_002, 2.0, 20)?;
        let seconds = Histogram::with_opts(
            HistogramOpts::new(
                "quorate_cache_batch_seconds",
                "From when requests of a client were there until they were answered",
            )
            .buckets(buckets),
        )?;
        registry.register(Box::new(seconds.clone()))?;
        let used = IntGaugeVec::new(
            Opts::new("quorate_cache_used_bytes", "What the memory is spent on"),
            &["part"],
        )?;
        registry.register(Box::new(used.clone()))?;
        Ok(Self {
            seconds: seconds.local(),
            refused: counter(
                "quorate_cache_refused_connections_total",
                "Connections beyond maxClients",
            )?,
            overflowed: counter(
                "quorate_cache_overflowed_connections_total",
                "Connections that were closed since too much waited for them",
            )?,
            unserved: counters(
                "quorate_cache_unserved_total",
                "Requests that were not served though nothing was wrong with them",
                "error",
            )?,
            requests: counter("quorate_cache_requests_total", "Requests")?,
            errors: counter(
                "quorate_cache_errors_total",
                "Requests that an error answered",
            )?,
            lookups: counters(
                "quorate_cache_lookups_total",
                "Keys that were asked for",
                "found",
            )?,
            gone: counters(
                "quorate_cache_gone_total",
                "Keys that went by themselves",
                "reason",
            )?,
            evicted: counter(
                "quorate_cache_evicted_keys_total",
                "Keys evicted to stay within the memory limit",
            )?,
            expired: counter(
                "quorate_cache_expired_keys_total",
                "Keys removed because their TTL ended",
            )?,
            keys: gauge("quorate_cache_keys", "Keys that are there")?,
            hot_keys: gauge(
                "quorate_cache_hot_keys",
                "Keys that are asked for as often as hot-key-requests says, or more often",
            )?,
            clients: gauge("quorate_cache_clients", "Connected clients")?,
            budget: gauge("quorate_cache_budget_bytes", "What may be taken at most")?,
            used,
        })
    }

    /// Counts an error, which is the beginning of this reply.
    pub fn count_error(&self, reply: &[u8]) {
        let is = |code: &&&str| reply[1..].starts_with(code.as_bytes());
        if let Some(code) = UNSERVED.iter().find(is) {
            self.unserved.with_label_values(&[code]).inc();
        }
    }

    /// Takes over what was published.
    pub fn publish(&self, report: &Report) {
        let raise =
            |counter: &IntCounter, to: u64| counter.inc_by(to.saturating_sub(counter.get()));
        self.seconds.flush();
        let (counted, ledger) = (&report.statistics, &report.ledger);
        raise(&self.requests, counted.commands);
        raise(&self.errors, counted.errors);
        raise(&self.lookups.with_label_values(&["yes"]), counted.hits);
        raise(&self.lookups.with_label_values(&["no"]), counted.misses);
        raise(&self.gone.with_label_values(&["expired"]), counted.expired);
        raise(&self.gone.with_label_values(&["evicted"]), counted.evicted);
        raise(&self.evicted, counted.evicted);
        raise(&self.expired, counted.expired);
        self.keys.set(report.keys as i64);
        self.hot_keys.set(report.hot_keys as i64);
        self.clients.set(report.clients as i64);
        self.budget.set(ledger.budget as i64);
        for (part, bytes) in [
            ("entries", ledger.entries),
            ("index", ledger.index),
            ("program", report.program),
            (
                "connections",
                ledger.declared.saturating_sub(report.program),
            ),
        ] {
            self.used.with_label_values(&[part]).set(bytes as i64);
        }
    }
}
