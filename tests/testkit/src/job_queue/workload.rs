//! The tests' settings of the lab's `jobs` workload. A submission counts as a write, and
//! submissions stop while jobs do not finish.

use std::time::Duration;

use anyhow::Result;
use quorate_lab_plan::WorkloadName;
use serde_json::json;
use tokio::runtime::Runtime;

use crate::lab_workload::LabWorkload;
use crate::{Credentials, RunningWorkload, Workload};

/// One for each scheduler of the largest cluster.
const CLIENTS: u64 = 5;

/// A tenant that keeps submitting jobs. The resource must keep all finished jobs.
#[derive(Clone, Debug)]
pub struct JobWorkload {
    /// The tenant's token.
    pub token: String,
    /// The tenant's quota.
    pub quota_cpus: Option<u64>,
    /// Each client's pause between requests.
    pub pause: Duration,
}

impl Workload for JobWorkload {
    fn start_as(
        self,
        endpoints: Vec<String>,
        credentials: &Credentials,
        runtime: &Runtime,
    ) -> Result<Box<dyn RunningWorkload>> {
        let options = quorate_lab_plan::Workload::new(WorkloadName::Jobs);
        let mut workload = LabWorkload::new("JobQueue", options, CLIENTS, self.pause);
        workload.config.spec = json!({ "tenants": [{ "quota": { "cpu": self.quota_cpus } }] });
        let credentials = &Credentials {
            ca_file: credentials.ca_file.clone(),
            username: None,
            password: Some(self.token),
        };
        workload.start_as(endpoints, credentials, runtime)
    }
}
