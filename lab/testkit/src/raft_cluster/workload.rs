//! The lab's `register` workload on a RaftCluster.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_check::{Budget, Checker, make_one_read_stale};
use quorate_history::{History, Verdict};
use quorate_lab_plan::{Routing, WorkloadName};
use tokio::runtime::Runtime;

use crate::lab_workload::LabWorkload;
use crate::{RunningWorkload, Trust, Workload};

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
    fn start(self, endpoints: Vec<String>, runtime: &Runtime) -> Result<Box<dyn RunningWorkload>> {
        let mut workload = quorate_lab_plan::Workload::new(WorkloadName::Register);
        (workload.keys, workload.routing) = (Some(40), Some(Routing::Random));
        workload.deletes = true;
        let clients = LabWorkload::new("RaftCluster", workload, self.clients, self.pause);
        LabWorkload {
            trust: self.trust,
            verify: Some(detects_a_stale_read),
            ..clients
        }
        .start(endpoints, runtime)
    }
}

fn detects_a_stale_read(history: &History, _: &[String]) -> Result<()> {
    let stale = make_one_read_stale(history).context("the history has no read after two writes")?;
    let result = quorate_check::run(&Checker::Linearizable, &stale, &Budget::default())?;
    ensure!(
        result.verdict == Verdict::Invalid,
        "with one read made stale: {result}"
    );
    Ok(())
}
