//! The lab's `register` workload on a RaftCluster.

use std::time::Duration;

use anyhow::Result;
use tokio::runtime::Runtime;

use crate::lab_workload::LabWorkload;
use crate::{Credentials, RunningWorkload, Trust, Workload};

/// The workload's settings. Each operation goes to any member.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The number of clients. Each has one operation in flight.
    pub clients: u64,
    /// The pause between a client's operations.
    pub pause: Duration,
    /// The TLS settings, if the members have certificates.
    pub trust: Option<Trust>,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            clients: 8,
            pause: Duration::from_millis(4),
            trust: None,
        }
    }
}

impl Workload for ClientOptions {
    fn start_as(
        self,
        endpoints: Vec<String>,
        credentials: &Credentials,
        runtime: &Runtime,
    ) -> Result<Box<dyn RunningWorkload>> {
        LabWorkload::registers("RaftCluster", self.clients, self.pause, self.trust).start_as(
            endpoints,
            credentials,
            runtime,
        )
    }
}
