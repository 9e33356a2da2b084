//! The lab's `crdt` workload on a GeoStore.

use std::time::Duration;

use anyhow::Result;
use quorate_lab_plan::{Routing, WorkloadName};
use tokio::runtime::Runtime;

use crate::lab_workload::LabWorkload;
use crate::{Credentials, RunningWorkload, Trust, Workload};

/// It exceeds the default session timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(2500);

/// The workload's settings. All writes use the default level, `quorum`.
#[derive(Clone, Debug)]
pub struct GeoWorkload {
    /// The number of clients. Every second one takes a session from region to region.
    pub clients: u64,
    /// The pause between a client's operations.
    pub pause: Duration,
    /// The TLS settings, if the members have certificates.
    pub trust: Option<Trust>,
}

impl Default for GeoWorkload {
    fn default() -> Self {
        Self {
            clients: 8,
            pause: Duration::from_millis(4),
            trust: None,
        }
    }
}

impl Workload for GeoWorkload {
    fn start_as(
        self,
        endpoints: Vec<String>,
        credentials: &Credentials,
        runtime: &Runtime,
    ) -> Result<Box<dyn RunningWorkload>> {
        let mut workload = quorate_lab_plan::Workload::new(WorkloadName::Crdt);
        (workload.timeout, workload.routing) = (REQUEST_TIMEOUT, Some(Routing::Random));
        let clients = LabWorkload::new("GeoStore", workload, self.clients, self.pause);
        LabWorkload {
            trust: self.trust,
            ..clients
        }
        .start_as(endpoints, credentials, runtime)
    }
}
