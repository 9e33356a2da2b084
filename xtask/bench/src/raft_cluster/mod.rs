//! Benchmarks a three-member RaftCluster.

mod client;
mod cluster;
pub(crate) mod etcd;
mod etcd_api;
mod large;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use clap::Args;
use quorate_devtools::shipped::Profile;
use quorate_devtools::{target_folder, workspace};
use quorate_testkit::raft_cluster::{ClientOptions, KIND, leader};
use quorate_testkit::{Up, Workload, signal};
use rustix::process::Signal;
use tokio::runtime::Runtime;

use super::load::{Load, Pace, Report};
use super::metrics::scrape;
use super::output::Output;
use super::probe;
use client::{KEYS, KvClient};
use cluster::{DEADLINE, NAME};

/// Rates of the open loops, as shares of what the closed one reached.
const OPEN_LOOP_SHARES: [f64; 2] = [0.5, 0.8];
/// Longer than any election takes.
const AFTER_A_KILL: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Scenario {
    /// The etcd API beside etcd 3.6, both driven by etcd's `benchmark`.
    EtcdApi,
    /// Writes through the etcd API with many keys, beside etcd 3.6.
    EtcdApiLarge,
    /// Writes to `/kv` by 100 and 500 clients, alternating with etcd 3.6, which is built with Go.
    Etcd,
    /// Closed-loop and open-loop load, and failover time.
    Load,
    /// Memory and writes with many keys.
    Memory,
    /// Backup and restore of 1 GB.
    Backup,
}

/// Measures a three-member RaftCluster.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  cargo xtask bench raft-cluster --seconds 10 --clients 1,100 --failovers 5"
)]
pub struct Bench {
    /// What to measure.
    #[arg(value_enum, default_values = ["etcd-api", "etcd", "load", "memory", "backup"], conflicts_with = "endpoints")]
    scenarios: Vec<Scenario>,
    /// How often the comparison with etcd is repeated.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// The number of keys for `memory` and `etcd-api-large`.
    #[arg(long, default_value_t = 10_000_000)]
    keys: u64,
    /// A folder with `quorate` and `quorate-raft-cluster`, to use instead of building them.
    #[arg(long, conflicts_with_all = ["profile", "endpoints"])]
    bin_dir: Option<PathBuf>,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// Numbers of clients, each with one request under way.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 100, 256])]
    clients: Vec<usize>,
    /// Bytes of each value; keys have 8.
    #[arg(long, default_value_t = 256)]
    value_bytes: usize,
    /// How many times the leader is killed.
    #[arg(long, default_value_t = 20)]
    failovers: usize,
    /// Client URLs of running members to measure instead. Skips failovers and process statistics.
    #[arg(long, value_name = "URL,...", value_delimiter = ',')]
    endpoints: Vec<String>,
    /// The cargo profile of the members that it starts.
    #[arg(long, value_enum, default_value_t = Profile::Release)]
    profile: Profile,
    /// Also write the report to this file.
    #[arg(long)]
    output: Option<PathBuf>,
}

impl Bench {
    /// Runs the benchmark.
    pub fn run(&self, root: &Path) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()?;
        // Beside the binaries: the same disk as a user's, and not a tmpfs.
        let folder = tempfile::Builder::new()
            .prefix("bench-")
            .tempdir_in(target_folder()?)?;
        // Before the first probe of the disk, which a build would disturb.
        let build = || {
            self.bin_dir
                .clone()
                .map_or_else(|| self.profile.build(&workspace()?), Ok)
        };
        let built = self.endpoints.is_empty().then(build).transpose()?;
        let mut out = Output::default();
        out.line(&format!(
            "RaftCluster, 3 members, {} cores, fsync on, 8 B keys, {} B values, requests spread over the members",
            std::thread::available_parallelism()?,
            self.value_bytes
        ))?;
        out.line(&probe::fsync(folder.path(), "before")?)?;
        if let Some(built) = built {
            for scenario in &self.scenarios {
                let own = tempfile::tempdir_in(folder.path())?;
                let start = || cluster::start(&built, own.path(), &serde_json::json!({}));
                match scenario {
                    Scenario::EtcdApi => {
                        let cases = etcd_api::small(self.value_bytes);
                        etcd_api::compare(root, &built, own.path(), &cases, &mut out)?;
                    }
                    Scenario::EtcdApiLarge => {
                        let cases = etcd_api::large(self.keys, self.value_bytes);
                        etcd_api::compare(root, &built, own.path(), &cases, &mut out)?;
                    }
                    Scenario::Etcd => self.compare(
                        &quorate_cluster::binary(root, "etcd")?,
                        own.path(),
                        &start()?,
                        &runtime,
                        &mut out,
                    )?,
                    Scenario::Load => {
                        let up = start()?;
                        self.loops(
                            &up.endpoints(KIND, NAME)?,
                            &cluster::pids(&up)?,
                            &runtime,
                            &mut out,
                        )?;
                        out.line(&commits(&up)?)?;
                        self.failovers(&up, &runtime, &mut out)?;
                    }
                    Scenario::Memory => self.memory(&start()?, &runtime, &mut out)?,
                    Scenario::Backup => out.line(&large::backup(&built, own.path(), &runtime)?)?,
                }
            }
        } else {
            self.loops(&self.endpoints, &[], &runtime, &mut out)?;
        }
        out.line(&probe::fsync(folder.path(), "after")?)?;
        out.save(self.output.as_deref())
    }

    fn value(&self) -> Bytes {
        vec![b'v'; self.value_bytes].into()
    }

    fn closed_loop(&self, what: &'static str) -> Load {
        Load {
            what,
            pace: Pace::Closed,
            time: Duration::from_secs(self.seconds),
        }
    }

    async fn writes(&self, up: &Up, count: usize, keys: u64) -> Result<Report> {
        let clients =
            KvClient::many(&up.endpoints(KIND, NAME)?, count, Some(self.value()), keys).await?;
        self.closed_loop("ours")
            .run(clients, &cluster::pids(up)?)
            .await
    }

    fn compare(
        &self,
        binary: &Path,
        folder: &Path,
        up: &Up,
        runtime: &Runtime,
        out: &mut Output,
    ) -> Result<()> {
        let members = etcd::start(binary, folder)?;
        let pids = members
            .iter()
            .map(|member| member.pid())
            .collect::<Result<Vec<_>>>()?;
        out.line(&Report::header())?;
        for count in [100, 500].repeat(self.rounds) {
            let clients = runtime.block_on(etcd::clients(count, &self.value()))?;
            let theirs = runtime.block_on(self.closed_loop("etcd").run(clients, &pids))?;
            let ours = runtime.block_on(self.writes(up, count, KEYS))?;
            let ratio = |of: fn(&Report) -> f64| of(&ours) / of(&theirs);
            let (rate, cpu, p99) = (
                ratio(Report::per_second),
                ratio(|it| it.cpu_us().unwrap_or_default()),
                ratio(|it| it.latency_ms(0.99)),
            );
            out.line(&format!(
                "{}\n{}\nours / etcd: writes {rate:.2}, CPU per write {cpu:.2}, p99 {p99:.2}",
                theirs.line(),
                ours.line()
            ))?;
        }
        Ok(())
    }

    fn memory(&self, up: &Up, runtime: &Runtime, out: &mut Output) -> Result<()> {
        large::fill(up, runtime, self.keys, self.value_bytes)?;
        out.line(&Report::header())?;
        out.line(&runtime.block_on(self.writes(up, 100, self.keys))?.line())?;
        let setting = up.get(KIND, NAME)?["spec"]["resources"]["requests"]["memory"].take();
        out.line(&format!(
            "{} keys: peak RSS {} MiB, with a memory request of {setting}",
            self.keys,
            large::peak_memory(up)?
        ))
    }

    /// Writes, then reads, by each number of clients.
    fn loops(
        &self,
        endpoints: &[String],
        pids: &[i32],
        runtime: &Runtime,
        out: &mut Output,
    ) -> Result<()> {
        let value = self.value();
        out.line(&Report::header())?;
        for (what, value) in [("write", Some(value)), ("read", None)] {
            for count in &self.clients {
                let mut run = |pace| -> Result<f64> {
                    let load = Load {
                        what,
                        pace,
                        time: Duration::from_secs(self.seconds),
                    };
                    let report = runtime.block_on(async {
                        let clients =
                            KvClient::many(endpoints, *count, value.clone(), KEYS).await?;
                        load.run(clients, pids).await
                    })?;
                    out.line(&report.line())?;
                    Ok(report.per_second())
                };
                let reached = run(Pace::Closed)?;
                // An open loop below the closed loop's throughput shows latency without queueing.
                for share in OPEN_LOOP_SHARES {
                    run(Pace::Open {
                        per_second: reached * share,
                    })?;
                }
            }
        }
        Ok(())
    }

    /// Kills the leader repeatedly, and reports how long eight clients cannot write each time.
    fn failovers(&self, up: &Up, runtime: &Runtime, out: &mut Output) -> Result<()> {
        let count = self.failovers;
        if count == 0 {
            return Ok(());
        }
        let endpoints = up.endpoints(KIND, NAME)?;
        let clients = ClientOptions::default().start(endpoints, runtime)?;
        let mut gaps = Vec::new();
        for _ in 0..count {
            up.wait_ready(KIND, NAME, DEADLINE)?;
            std::thread::sleep(Duration::from_secs(1));
            let leader = leader(up, NAME, DEADLINE)?;
            let from = clients.now();
            signal(leader.pid, Signal::KILL)?;
            std::thread::sleep(AFTER_A_KILL);
            let to = clients.now();
            gaps.push(clients.longest_without_writes(from, to) as f64 / 1e6);
        }
        drop(clients);
        gaps.sort_by(f64::total_cmp);
        out.line(&format!(
            "{count} leader kills (SIGKILL): seconds without writes min {:.2}, median {:.2}, max {:.2}",
            gaps[0],
            gaps[count / 2],
            gaps[count - 1]
        ))
    }
}

/// The leader's own mean latency from append to commit, over the whole run.
fn commits(up: &Up) -> Result<String> {
    let leader = leader(up, NAME, DEADLINE)?;
    let text = Runtime::new()?.block_on(scrape(&leader.address.to_string()))?;
    let value = |name: &str| -> Result<f64> {
        let line = text.lines().find_map(|line| line.strip_prefix(name));
        let value = line.with_context(|| format!("the leader has no metric {name}"))?;
        Ok(value.trim().parse()?)
    };
    let sum = value("quorate_group_commit_seconds_sum")?;
    let count = value("quorate_group_commit_seconds_count")?;
    Ok(format!(
        "commits of {}: {count} rounds, {:.2} ms on average",
        leader.name,
        sum * 1e3 / count.max(1.0)
    ))
}
