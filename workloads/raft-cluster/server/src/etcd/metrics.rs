//! The metrics of calls to the etcd API, with the names and labels that etcd's dashboard uses.

use std::sync::Arc;
use std::time::Instant;

use prometheus::{HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge};
use quorate_server_base::metrics::{Registrar, Registry, register};
use tonic::Code;

/// A method's name, service and type.
pub type MethodLabels = [&'static str; 3];

pub struct Metrics {
    started: IntCounterVec,
    handled: IntCounterVec,
    handling_seconds: HistogramVec,
    proposals_pending: IntGauge,
    proposals_failed: IntCounter,
    pub received_bytes: IntCounter,
    pub sent_bytes: IntCounter,
    pub watchers: IntGauge,
}

impl Metrics {
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        let grpc = Registrar::new(registry, "grpc_server");
        let etcd = Registrar::new(registry, "etcd");
        let labels = ["grpc_code", "grpc_method", "grpc_service", "grpc_type"];
        let handling = HistogramOpts::new(
            "grpc_server_handling_seconds",
            "Latency of the unary calls that do not wait by design",
        );
        Ok(Self {
            started: grpc.counters("started_total", "Calls that began", &labels[1..])?,
            handled: grpc.counters("handled_total", "Calls that ended", &labels)?,
            handling_seconds: register(registry, HistogramVec::new(handling, &labels[1..]))?,
            proposals_pending: etcd.gauge("server_proposals_pending", "Writes in progress")?,
            proposals_failed: etcd.counter(
                "server_proposals_failed_total",
                "Writes that ended without a known commit",
            )?,
            received_bytes: etcd.counter(
                "network_client_grpc_received_bytes_total",
                "Size of the messages from clients",
            )?,
            sent_bytes: etcd.counter(
                "network_client_grpc_sent_bytes_total",
                "Size of the messages to clients",
            )?,
            watchers: register(
                registry,
                IntGauge::new("quorate_raft_cluster_watchers", "Watchers on both APIs"),
            )?,
        })
    }

    /// Exports zeros for a method. The dashboard subtracts ended streams from started ones, and a
    /// missing series would hide the result.
    pub fn initialize(&self, method: MethodLabels) {
        self.started.with_label_values(&method);
        self.handled(method, Code::Ok);
        self.handled(method, Code::Unavailable);
    }

    pub fn start_call(self: &Arc<Self>, method: MethodLabels, is_timed: bool) -> CallGuard {
        self.started.with_label_values(&method).inc();
        CallGuard {
            metrics: Arc::clone(self),
            method,
            started: is_timed.then(Instant::now),
            code: None,
        }
    }

    pub fn start_proposal(&self) -> ProposalGuard<'_> {
        self.proposals_pending.inc();
        ProposalGuard {
            metrics: self,
            is_committed: false,
        }
    }

    fn handled(&self, [name, service, grpc_type]: MethodLabels, code: Code) -> IntCounter {
        let counter = |code: &str| {
            self.handled
                .with_label_values(&[code, name, service, grpc_type])
        };
        // grpc-go spells two codes differently.
        match code {
            Code::Ok => counter("OK"),
            Code::Cancelled => counter("Canceled"),
            other => counter(&format!("{other:?}")),
        }
    }
}

/// Counts a call as ended when it is dropped. Without a code, the client has cancelled it.
pub struct CallGuard {
    metrics: Arc<Metrics>,
    method: MethodLabels,
    started: Option<Instant>,
    code: Option<Code>,
}

impl CallGuard {
    /// Records the call's status. The first one counts.
    pub fn end(&mut self, code: Code) {
        self.code.get_or_insert(code);
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        let code = self.code.unwrap_or(Code::Cancelled);
        self.metrics.handled(self.method, code).inc();
        if let Some(started) = self.started {
            let seconds = self
                .metrics
                .handling_seconds
                .with_label_values(&self.method);
            seconds.observe(started.elapsed().as_secs_f64());
        }
    }
}

/// Counts a write as pending, and as failed if it is dropped before its commit.
pub struct ProposalGuard<'a> {
    metrics: &'a Metrics,
    is_committed: bool,
}

impl ProposalGuard<'_> {
    pub fn commit(&mut self) {
        self.is_committed = true;
    }
}

impl Drop for ProposalGuard<'_> {
    fn drop(&mut self) {
        self.metrics.proposals_pending.dec();
        if !self.is_committed {
            self.metrics.proposals_failed.inc();
        }
    }
}
