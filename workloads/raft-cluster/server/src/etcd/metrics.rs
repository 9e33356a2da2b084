//! The metrics of the etcd API.

use prometheus::{IntCounterVec, IntGauge, Opts};
use quorate_server_base::metrics::{Registry, register};
use tonic::Code;

pub struct Metrics {
    handled: IntCounterVec,
    pub watchers: IntGauge,
}

impl Metrics {
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        // etcd's name and labels, which existing dashboards use.
        let handled = Opts::new(
            "grpc_server_handled_total",
            "Calls of the etcd API; a stream counts when it opens",
        );
        let labels = ["grpc_code", "grpc_method", "grpc_service", "grpc_type"];
        Ok(Self {
            handled: register(registry, IntCounterVec::new(handled, &labels))?,
            watchers: register(
                registry,
                IntGauge::new("quorate_raft_cluster_watchers", "Watchers on both APIs"),
            )?,
        })
    }

    pub fn count(&self, (service, name): (&str, &str), grpc_type: &str, error: Option<Code>) {
        let code = error.map(|code| format!("{code:?}"));
        let labels = [code.as_deref().unwrap_or("OK"), name, service, grpc_type];
        self.handled.with_label_values(&labels).inc();
    }
}
