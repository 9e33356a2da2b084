//! Benchmarks a JobQueue end to end beside HyperQueue, then its scheduler alone.
//!
//! CPU per job counts the servers, the workers and the jobs of both systems, but not their clients.

mod process_tree;

use std::num::NonZeroUsize;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use clap::{Args, ValueEnum};
use quorate_devtools::say::say;
use quorate_devtools::shipped::build_release;
use quorate_devtools::{root, target_folder, tool};
use quorate_testkit::Up;
use quorate_testkit::job_queue::Client;
use rustix::process::Signal;
use serde::Deserialize;
use serde_json::{Value, json};

use super::usage;

const HYPERQUEUE: &str = "hyperqueue==0.27.0";
const WORKERS: usize = 2;
const SLOTS: usize = 16;
const CLIENTS: usize = 8;
const DEADLINE: Duration = Duration::from_secs(600);

/// Measures JobQueue: CPU per job beside HyperQueue, scheduling cost at scale, and utilisation.
#[derive(Debug, Args)]
#[command(
    after_help = "It needs pip, to install HyperQueue. Example:\n  cargo xtask bench job-queue"
)]
pub struct Bench {
    /// The number of jobs in each end-to-end run.
    #[arg(long, value_delimiter = ',', default_value = "1000,10000")]
    jobs: Vec<NonZeroUsize>,
    /// The resource requests of those jobs.
    #[arg(long, value_delimiter = ',', default_value = "equal,distinct")]
    requests: Vec<Requests>,
    /// Give up on a run of HyperQueue after this many seconds.
    #[arg(long, default_value_t = 120)]
    hyperqueue_timeout: usize,
    /// Skip the benchmarks of the scheduler alone, which need a release build.
    #[arg(long)]
    end_to_end_only: bool,
    /// A folder with `quorate` and `quorate-job-queue`, to use instead of building them. It implies
    /// `--end-to-end-only`.
    #[arg(long, alias = "binaries")]
    bin_dir: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Requests {
    Equal,
    Distinct,
}

impl Bench {
    /// Runs the selected scenarios.
    pub fn run(&self) -> Result<()> {
        let binaries = self.bin_dir.clone().map_or_else(build_release, Ok)?;
        for &requests in &self.requests {
            for jobs in &self.jobs {
                let run = Run {
                    jobs: jobs.get(),
                    is_distinct: requests == Requests::Distinct,
                };
                say(format!("{requests:?} requests, {jobs} jobs"))?;
                // The target folder is on a real disk; the temporary folder may be a tmpfs.
                let folder = tempfile::tempdir_in(target_folder()?)?;
                run.ours(&binaries, folder.path())?;
                run.hyperqueue(folder.path(), self.hyperqueue_timeout)?;
            }
        }
        let arguments = [
            "run",
            "--quiet",
            "--release",
            "--locked",
            "--example",
            "job-queue-bench",
        ];
        ensure!(
            self.end_to_end_only
                || self.bin_dir.is_some()
                || tool::cargo(&root()?).args(arguments).status()?.success(),
            "the scheduler's benchmark failed"
        );
        say(format!("load average {}", usage::load_average()?))
    }
}

/// One system's results. HyperQueue's script prints them as JSON.
#[derive(Deserialize)]
struct Measurement {
    seconds: f64,
    cpu_seconds: f64,
    /// The latency of each submission.
    submit_seconds: Vec<f64>,
}

/// One end-to-end scenario.
struct Run {
    jobs: usize,
    /// Whether each job has its own pair of CPUs and time. HyperQueue's script uses the same pairs.
    is_distinct: bool,
}

impl Run {
    fn spec(&self, number: usize) -> Value {
        let mut spec = json!({ "command": ["true"] });
        if self.is_distinct {
            spec["resources"] = json!({ "cpu": format!("{}m", 500 + number % 500) });
            spec["timeoutSeconds"] = json!(3600 + number / 500);
        }
        spec
    }

    fn report(&self, name: &str, measurement: Measurement) -> Result<()> {
        let mut latencies = measurement.submit_seconds;
        ensure!(latencies.len() == self.jobs, "{name}: jobs are missing");
        latencies.sort_by(f64::total_cmp);
        let percentile_ms = |percent: usize| 1000.0 * latencies[self.jobs * percent / 100];
        let jobs = self.jobs as f64;
        say(format!(
            "  {name}: {:.0} jobs a minute, {:.2} ms of CPU per job, \
             submission p50 {:.1} ms, p99 {:.1} ms",
            jobs * 60.0 / measurement.seconds,
            measurement.cpu_seconds * 1000.0 / jobs,
            percentile_ms(50),
            percentile_ms(99)
        ))
    }

    fn ours(&self, binaries: &Path, folder: &Path) -> Result<()> {
        let spec = json!({ "workerPools": [{ "name": "worker", "minReplicas": WORKERS, "capacity": { "cpu": SLOTS } }] });
        let file = folder.join("resource.json");
        std::fs::write(&file, json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "JobQueue", "metadata": { "name": "demo" }, "spec": spec }).to_string())?;
        let up = Up::start(
            &binaries.join("quorate"),
            &folder.join("state"),
            &["-f", &file.display().to_string()],
        )?;
        up.wait_ready("jobqueue", "demo", DEADLINE)?;
        let secret = up.get("secret", "demo-job-tenant-default")?;
        let clients = up
            .endpoints("jobqueue", "demo")?
            .iter()
            .map(|endpoint| Client::new(endpoint, &secret))
            .collect::<Result<Vec<_>>>()?;
        let members = up.members()?;
        let pids: Vec<_> = members.iter().map(|member| member.pid).collect();
        let (before, started) = (process_tree::cpu(&pids)?, Instant::now());
        let submit = |number: usize| {
            let started = Instant::now();
            clients[number % clients.len()]
                .post("jobs", &self.spec(number), Some(&number.to_string()))
                .map(|_| started.elapsed().as_secs_f64())
        };
        let latencies = std::thread::scope(|scope| {
            let threads = Vec::from_iter((0..CLIENTS).map(|first| {
                scope.spawn(move || (first..self.jobs).step_by(CLIENTS).map(submit).collect())
            }));
            threads
                .into_iter()
                .map(|thread| thread.join().map_err(|_| anyhow!("a client panicked"))?)
                .collect::<Result<Vec<Vec<_>>>>()
        });
        let submit_seconds = latencies?.concat();
        up.wait("all jobs have run once", DEADLINE, || {
            Ok(clients[0].get("usage")?["items"][0]["attempts"] == self.jobs)
        })?;
        let cpu = process_tree::cpu(&pids)?.into_iter().zip(before);
        let cpu: Vec<_> = cpu
            .map(|(after, before)| after.saturating_sub(before))
            .collect();
        self.report(
            &format!("JobQueue, three schedulers with fsync, {CLIENTS} clients"),
            Measurement {
                seconds: started.elapsed().as_secs_f64(),
                cpu_seconds: cpu.iter().sum::<Duration>().as_secs_f64(),
                submit_seconds,
            },
        )?;
        ensure!(
            clients[0].get("jobs?state=Failed")?["items"] == json!([]),
            "jobs have failed"
        );
        for (member, cpu) in members.iter().zip(cpu) {
            say(format!(
                "    {}: {:.2?}",
                member.name,
                cpu / self.jobs as u32
            ))?;
        }
        say(format!(
            "    largest process {} MB",
            usage::rss_max(&pids)? / 1_000_000
        ))
    }

    fn hyperqueue(&self, folder: &Path, timeout: usize) -> Result<()> {
        let packages = target_folder()?.join(HYPERQUEUE.replace("==", "-"));
        if !packages.is_dir() {
            tool::run(
                "python3",
                &[
                    "-m",
                    "pip",
                    "install",
                    "--quiet",
                    "--target",
                    &packages.display().to_string(),
                    HYPERQUEUE,
                ],
            )?;
        }
        let mut command = Command::new("python3");
        command
            .args(["-c", include_str!("hyperqueue_bench.py")])
            .args(
                [self.jobs, WORKERS, SLOTS, self.is_distinct.into(), timeout]
                    .map(|number| number.to_string()),
            );
        let output = command
            .env("PYTHONPATH", packages)
            .current_dir(folder)
            .output()?;
        if output.status.signal() == Some(Signal::ALARM.as_raw()) {
            return say(format!("  HyperQueue: not finished after {timeout} s"));
        }
        let printed = String::from_utf8(output.stdout)?;
        let result = printed
            .lines()
            .find_map(|line| line.strip_prefix("result "))
            .with_context(|| {
                format!(
                    "HyperQueue failed: {}",
                    String::from_utf8_lossy(&output.stderr)
                )
            })?;
        self.report(
            "HyperQueue, one server without a journal, one client",
            serde_json::from_str(result)?,
        )
    }
}
