//! Starts GeoStore members without the operator, one per region, and reads their metrics.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::proxy::Link;
use crate::metrics::scrape;
use crate::process::{Process, pinned};

/// The regions' names. A cluster uses the first few.
pub const REGIONS: [&str; 3] = ["eu", "us", "ap"];
/// The interval at which metrics are polled.
pub const METRICS_INTERVAL: Duration = Duration::from_millis(100);
const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// The member binary, and an empty folder for one scenario's files.
#[derive(Clone, Copy)]
pub struct Setup<'a> {
    pub binary: &'a Path,
    pub folder: &'a Path,
}

/// A running member. Dropping it sends SIGKILL.
pub struct Member {
    /// The address for Redis clients.
    pub address: String,
    pub process: Process,
    host: String,
}

impl Setup<'_> {
    /// Starts a store of one member, on the first CPU.
    pub async fn start_single(self) -> Result<Member> {
        self.write_topologies(1, |_, _| Link::Direct).await?;
        let member = self.spawn(0, pinned(self.binary))?;
        member.wait_for("recovering_partitions", 0).await?;
        Ok(member)
    }

    /// Starts all regions, and waits until they reach each other.
    pub async fn start_all(self, link: Link) -> Result<Vec<Member>> {
        self.write_topologies(REGIONS.len(), |_, _| link).await?;
        let members = (0..REGIONS.len()).map(|region| self.start(region));
        let members = members.collect::<Result<Vec<_>>>()?;
        for member in &members {
            member.wait_for("recovering_partitions", 0).await?;
            member.wait_for("unreachable_members", 0).await?;
        }
        Ok(members)
    }

    /// Writes each member's topology file, in which another region's address is that of `link(from, to)`.
    pub async fn write_topologies(
        self,
        regions: usize,
        link: impl Fn(usize, usize) -> Link,
    ) -> Result<()> {
        let names = &REGIONS[..regions];
        for (from, own) in names.iter().enumerate() {
            let mut regions = Vec::new();
            for (to, name) in names.iter().enumerate() {
                let mut address = format!("{}:7074", host(to)).parse()?;
                if from != to {
                    address = link(from, to).open(address).await?;
                }
                regions.push(json!({
                    "name": name, "members": 1, "replicationFactor": 1, "endpoints": [address.to_string()],
                }));
            }
            // Some scenarios load data before all members run.
            let topology = json!({ "regions": regions, "bootstrap": true }).to_string();
            std::fs::write(self.folder.join(format!("{own}.json")), topology)?;
        }
        Ok(())
    }

    /// Starts a region's member, with the data that it had before.
    pub fn start(self, region: usize) -> Result<Member> {
        self.spawn(region, Command::new(self.binary))
    }

    fn spawn(self, region: usize, mut command: Command) -> Result<Member> {
        let (name, host) = (REGIONS[region], host(region));
        command.args(["--cluster", "bench", "--region", name]);
        command.args(["--name", &format!("bench-{name}-0")]);
        command.args(["--bind-address", &host, "--log-filter", "error"]);
        command.arg("--data-dir").arg(self.folder.join(name));
        let topology = self.folder.join(format!("{name}.json"));
        command.arg("--topology-file").arg(topology);
        let address = format!("{host}:6379");
        Ok(Member {
            process: Process::start(&mut command, &address)?,
            address,
            host,
        })
    }
}

impl Member {
    /// The value of the unlabelled metric `quorate_geo_store_{name}`.
    pub async fn metric(&self, name: &str) -> Result<u64> {
        let response = scrape(&self.host).await?;
        let prefix = format!("quorate_geo_store_{name} ");
        let value = response.lines().find_map(|line| line.strip_prefix(&prefix));
        let value = value.with_context(|| format!("the member has no metric {prefix}"))?;
        Ok(value.parse()?)
    }

    /// Waits until a metric has this value.
    pub async fn wait_for(&self, name: &str, value: u64) -> Result<()> {
        let is_reached = async || Ok(self.metric(name).await? == value);
        let waited = poll(METRICS_INTERVAL, is_reached).await;
        waited.with_context(|| format!("{}: {name} did not become {value}", self.host))
    }
}

/// Calls `is_done` at this interval until it returns true.
pub async fn poll(
    interval: Duration,
    mut is_done: impl AsyncFnMut() -> Result<bool>,
) -> Result<()> {
    let started = Instant::now();
    while !is_done().await? {
        let has_time = started.elapsed() < WAIT_TIMEOUT;
        ensure!(has_time, "timed out after {WAIT_TIMEOUT:?}");
        tokio::time::sleep(interval).await;
    }
    Ok(())
}

fn host(region: usize) -> String {
    format!("127.0.79.{}", 21 + region)
}
