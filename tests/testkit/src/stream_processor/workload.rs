//! The lab's `pipeline` workload on a StreamProcessor.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use quorate_lab_plan::WorkloadName;
use quorate_net_client::dialer::{Dialer, Dialing, Stream};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;

use crate::lab_workload::LabWorkload;
use crate::{Credentials, RunningWorkload, Workload};

const KAFKA_PORT: u16 = 9092;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The IP address of each broker, by its pod's name.
type Brokers = BTreeMap<String, String>;

/// The workload's settings. Its credentials are those of the brokers.
pub struct PipelineWorkload {
    /// The pause between a client's records.
    pub pause: Duration,
    /// Returns the job's current brokers.
    pub brokers: Arc<dyn Fn() -> Result<Brokers> + Send + Sync>,
}

impl PipelineWorkload {
    /// The script that the processor must run.
    pub const SQL: &str = quorate_lab_workloads::PIPELINE_SQL;
}

impl Workload for PipelineWorkload {
    fn start_as(
        self,
        _: Vec<String>,
        credentials: &Credentials,
        runtime: &Runtime,
    ) -> Result<Box<dyn RunningWorkload>> {
        let options = quorate_lab_plan::Workload::new(WorkloadName::Pipeline);
        let mut workload = LabWorkload::new("StreamProcessor", options, 2, self.pause);
        let brokers = (self.brokers)()?
            .into_keys()
            .map(|pod| format!("{pod}:{KAFKA_PORT}"));
        workload.dialer = Some(Arc::new(self));
        workload.start_as(brokers.collect(), credentials, runtime)
    }
}

/// Tests pass on the processor's endpoints as the bootstrap servers, so any other host than a
/// broker's leads to a random broker.
impl Dialer for PipelineWorkload {
    fn dial<'a>(&'a self, host: &'a str, _: u16) -> Dialing<'a> {
        Box::pin(async move {
            let list = self.brokers.clone();
            let brokers = tokio::task::spawn_blocking(move || list())
                .await?
                .map_err(io::Error::other)?;
            let named = brokers
                .iter()
                .find(|(pod, ip)| host == *ip || host.split('.').next() == Some(pod));
            let (_, ip) = named
                .or_else(|| fastrand::choice(&brokers))
                .ok_or(io::ErrorKind::NotFound)?;
            let ip: std::net::IpAddr = ip.parse().map_err(io::Error::other)?;
            let stream =
                tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect((ip, KAFKA_PORT)))
                    .await??;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }
}
