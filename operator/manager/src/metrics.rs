//! The operator's Prometheus metrics.

use std::time::Duration;

use prometheus::{
    Gauge, HistogramOpts, HistogramVec, IntCounterVec, IntGauge, IntGaugeVec, Opts, TextEncoder,
};
use quorate_engine::Key;
use quorate_plan::Refusal;
use quorate_plan::slo::ResourceState;
use quorate_telemetry::metrics::Registry;

use crate::resource_metrics::ResourceMetrics;

/// Every metric of the operator.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    pub registry: Registry,
    reconcile: HistogramVec,
    refusals: IntCounterVec,
    actions: IntCounterVec,
    skipped: IntCounterVec,
    drift: IntCounterVec,
    requests: IntCounterVec,
    /// 1 while this operator holds the lease.
    is_leader: IntGauge,
    resources: ResourceMetrics,
    /// One series per resource whose scheduled chaos experiments are blocked.
    chaos: IntGaugeVec,
    /// One series per namespace of `--namespaces`.
    pub denied_namespaces: IntGaugeVec,
}

impl Metrics {
    pub fn new() -> Result<Self, prometheus::Error> {
        let registry = Registry::new();
        let counter = |name: &str, help: &str, labels: &[&str]| {
            let counter = IntCounterVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(counter.clone()))?;
            Ok::<_, prometheus::Error>(counter)
        };
        let refusals = counter(
            "quorate_operator_refusals_total",
            "Disruptive actions, such as pod restarts, that a safety check postponed, by reason.",
            &["kind", "refusal"],
        )?;
        let actions = counter(
            "quorate_operator_actions_total",
            "Actions that the operator carried out.",
            &["kind", "action"],
        )?;
        let skipped = counter(
            "quorate_operator_reconciles_skipped_total",
            "Polls that found a steady-state resource unchanged.",
            &["kind"],
        )?;
        let drift = counter(
            "quorate_operator_drift_total",
            "Owned objects that were restored after an external edit or deletion.",
            &["object", "drift"],
        )?;
        let requests = counter(
            "quorate_operator_api_requests_total",
            "Requests to the API server.",
            &["verb", "resource", "code"],
        )?;
        let reconcile = HistogramVec::new(
            HistogramOpts::new(
                "quorate_operator_reconcile_duration_seconds",
                "Duration of one reconcile.",
            )
            .buckets(prometheus::exponential_buckets(0.001, 2.0, 15)?),
            &["kind", "result"],
        )?;
        registry.register(Box::new(reconcile.clone()))?;
        let is_leader = IntGauge::new(
            "quorate_operator_is_leader",
            "1 while this operator holds the leader election lease.",
        )?;
        registry.register(Box::new(is_leader.clone()))?;
        let resources = ResourceMetrics::register(&registry)?;
        let chaos = IntGaugeVec::new(
            Opts::new(
                "quorate_operator_chaos_refused",
                "1 for a resource whose scheduled chaos experiments are blocked, by reason.",
            ),
            &["resource", "refusal"],
        )?;
        registry.register(Box::new(chaos.clone()))?;
        let denied_namespaces = IntGaugeVec::new(
            Opts::new(
                "quorate_operator_namespace_denied",
                "1 for a listed namespace in which the operator has no permissions.",
            ),
            &["watched_namespace"],
        )?;
        registry.register(Box::new(denied_namespaces.clone()))?;
        let build = Gauge::with_opts(
            Opts::new("quorate_operator_build_info", "Always 1.")
                .const_label("version", env!("CARGO_PKG_VERSION")),
        )?;
        build.set(1.0);
        registry.register(Box::new(build))?;
        Ok(Self {
            registry,
            reconcile,
            refusals,
            actions,
            skipped,
            drift,
            requests,
            is_leader,
            resources,
            chaos,
            denied_namespaces,
        })
    }

    pub fn set_leader(&self, is_leader: bool) {
        self.is_leader.set(is_leader.into());
    }

    pub fn set_namespace_denied(&self, namespace: &str, is_denied: bool) {
        self.denied_namespaces
            .with_label_values(&[namespace])
            .set(is_denied.into());
    }

    pub fn observe_reconcile(&self, kind: &str, result: &str, took: Duration) {
        self.reconcile
            .with_label_values(&[kind, result])
            .observe(took.as_secs_f64());
    }

    pub fn skipped(&self, kind: &str) {
        self.skipped.with_label_values(&[kind]).inc();
    }

    pub fn refused(&self, kind: &str, refusal: &str) {
        self.refusals.with_label_values(&[kind, refusal]).inc();
    }

    pub fn acted(&self, kind: &str, action: &str) {
        self.actions.with_label_values(&[kind, action]).inc();
    }

    pub fn drifted(&self, object: &str, drift: &str) {
        self.drift.with_label_values(&[object, drift]).inc();
    }

    pub fn requested(&self, verb: &str, resource: &str, code: &str) {
        self.requests
            .with_label_values(&[verb, resource, code])
            .inc();
    }

    pub fn set_state(&self, kind: &str, key: &Key, state: ResourceState) {
        self.resources.set(resource(kind, key), state);
    }

    /// Records what blocks a resource's scheduled experiments, if anything.
    pub fn set_chaos_refusal(&self, kind: &str, key: &Key, by: Option<&str>) {
        let resource = resource(kind, key);
        for refusal in [Refusal::BudgetBurns, Refusal::BudgetUnknown].map(Refusal::name) {
            let labels = [&*resource, refusal];
            if by == Some(refusal) {
                self.chaos.with_label_values(&labels).set(1);
            } else {
                // It fails if the series does not exist.
                let _ = self.chaos.remove_label_values(&labels);
            }
        }
    }

    /// Removes a resource's series.
    pub fn forget(&self, kind: &str, key: &Key) {
        self.resources.remove(&resource(kind, key));
        self.set_chaos_refusal(kind, key, None);
    }

    /// Removes the series of all resources, which only the leader exports.
    pub fn forget_all(&self) {
        self.resources.clear();
        self.chaos.reset();
    }

    /// In Prometheus' text format.
    pub fn text(&self) -> Result<String, prometheus::Error> {
        let families = self.resources.while_current(|| self.registry.gather());
        TextEncoder::new().encode_to_string(&families)
    }
}

/// One label, since Prometheus gives the operator's series its own `namespace`.
fn resource(kind: &str, key: &Key) -> String {
    format!("{kind} {}/{}", key.namespace, key.name)
}
