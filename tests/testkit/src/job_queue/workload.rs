//! The tests' settings of the lab's `jobs` workload. A submission counts as a write, and
//! submissions stop while jobs do not finish.

use std::time::Duration;

use anyhow::Result;
use quorate_lab_plan::WorkloadName;
use quorate_lab_workloads::Credentials;
use serde_json::json;
use tokio::runtime::Runtime;

use crate::lab_workload::LabWorkload;
use crate::{RunningWorkload, Workload};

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
    fn start(self, endpoints: Vec<String>, runtime: &Runtime) -> Result<Box<dyn RunningWorkload>> {
        let options = quorate_lab_plan::Workload::new(WorkloadName::Jobs);
        let mut workload = LabWorkload::new("JobQueue", options, CLIENTS, self.pause);
        workload.config.spec = json!({ "tenants": [{ "quota": { "cpu": self.quota_cpus } }] });
        workload.credentials = Some(Credentials {
            user: None,
            password: self.token,
        });
        workload.start(endpoints, runtime)
    }
}
