//! Benchmarks RateLimiter: decision cost by number of rules, and a comparison with other Envoy rate limit services.

mod accuracy;
mod backpressure;
mod system;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use quorate_devtools::shipped::build_release;
use quorate_devtools::tool;
use quorate_testkit::{Member, Up};
use serde::Deserialize;
use serde_json::{Value, json};

use super::output::Output;
use super::statistics::median;
use super::usage;
use system::{Programs, System, rules};

/// Measures in-process decisions with 1, 10, 100 and 1,000 rules. Then compares members with Limitador's library,
/// envoyproxy/ratelimit with Redis, and a no-op service. Servers run on the first CPU, clients on the second.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Requires redis-server, redis-tools and Go. Example:\n  cargo xtask bench rate-limiter --rounds 5 --seconds 5"
)]
pub struct Bench {
    /// Rounds per scenario and server.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    /// Number of distinct keys in the memory scenario.
    #[arg(long, default_value_t = 1_000_000)]
    keys: u64,
    /// Run only the server benchmarks.
    #[arg(long)]
    servers: bool,
    /// Instead, compare the decisions of three members with an ideal counter.
    #[arg(long)]
    agreement: bool,
    /// A folder with `quorate` and `quorate-rate-limiter`, to use instead of building them. It
    /// implies `--servers`.
    #[arg(long)]
    bin_dir: Option<PathBuf>,
    /// Also write the report to this file.
    #[arg(long, global = true)]
    output: Option<PathBuf>,
    #[command(subcommand)]
    part: Option<Part>,
}

#[derive(Debug, Subcommand)]
enum Part {
    Backpressure(backpressure::Bench),
}

/// The load generator's output.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Measurement {
    checks: f64,
    per_second: f64,
    p50: f64,
    p99: f64,
    p999: f64,
}

/// A server and the load for it.
struct Scenario<'p> {
    name: &'static str,
    addresses: String,
    server: &'static str,
    pids: Vec<i32>,
    clients: Vec<String>,
    programs: &'p Programs,
}

impl Scenario<'_> {
    /// Runs one round. Returns the measurement and the servers' CPU time per check, in microseconds.
    fn round(&self) -> Result<(Measurement, f64)> {
        let program = self.programs.baselines.to_str().context("non-UTF-8 path")?;
        let clients = self.clients.iter().map(String::as_str);
        let load = ["-c", "1", program, "load", "--addresses", &self.addresses];
        let load: Vec<&str> = load.into_iter().chain(clients).collect();
        let before = usage::cpu(&self.pids)?;
        let stdout = tool::run("taskset", &load).with_context(|| self.server)?;
        let used = usage::cpu(&self.pids)?.saturating_sub(before);
        let found: Measurement = serde_json::from_str(&stdout).with_context(|| stdout.clone())?;
        let cpu = used.as_secs_f64() * 1e6 / found.checks.max(1.0);
        Ok((found, cpu))
    }
}

impl Bench {
    /// Runs the benchmark. The in-process loop lives with the core crate, because xtask is built unoptimised.
    pub fn run(&self, root: &Path) -> Result<()> {
        let mut out = Output::default();
        if let Some(Part::Backpressure(bench)) = &self.part {
            bench.run(root, &mut out)?;
            return out.save(self.output.as_deref());
        }
        if !self.servers && !self.agreement && self.bin_dir.is_none() {
            let mut cargo = tool::cargo(root);
            cargo.args(["bench", "--quiet", "--locked", "--workspace"]);
            cargo.args(["--bench", "decide"]);
            let ended = cargo.status().context("cannot run cargo")?;
            ensure!(ended.success(), "the bench failed: see above");
        }
        let release = self.bin_dir.clone().map_or_else(build_release, Ok)?;
        let folder = tempfile::Builder::new()
            .prefix("bench-")
            .tempdir_in(&release)?;
        if self.agreement {
            let (_up, members) = cluster(&release, folder.path())?;
            agree(&members, &mut out)?;
            return out.save(self.output.as_deref());
        }
        let programs = Programs::get(root, release, folder.path().to_owned())?;
        out.line(&format!(
            "50 clients by gRPC, closed loop by default, {} alternating rounds of {} s",
            self.rounds, self.seconds
        ))?;
        out.line(&format!(
            "{:<26} {:<10} {:>10} {:>12} {:>7} {:>7} {:>9}",
            "what", "server", "checks/s", "CPU us/check", "p50 us", "p99 us", "p99.9 us"
        ))?;
        let peak = self.unary(&programs, &mut out)?;
        self.quorate_only(&programs, peak, &mut out)?;
        self.redis(&programs, &mut out)?;
        self.three_members(&programs, &mut out)?;
        self.memory(&programs, &mut out)?;
        out.save(self.output.as_deref())
    }

    /// Benchmarks Envoy's unary method on all servers, and returns Quorate's throughput.
    fn unary(&self, programs: &Programs, out: &mut Output) -> Result<f64> {
        let mut peak = 0.0;
        for (name, count) in [("unary, 1,000 rules", 1000), ("unary, 1 rule", 1)] {
            let systems = [
                System::ours(programs, count)?,
                System::empty(programs)?,
                System::limitador(programs, count)?,
                System::envoy_ratelimit(programs, count)?,
            ];
            let clients = [format!("--rules={count}")];
            let scenarios = systems
                .iter()
                .map(|system| self.scenario(programs, name, system, &clients));
            let scenarios = scenarios.collect::<Result<Vec<_>>>()?;
            peak = self.measure(&scenarios, out)?;
        }
        Ok(peak)
    }

    /// Scenarios that run only on Quorate.
    fn quorate_only(&self, programs: &Programs, peak: f64, out: &mut Output) -> Result<()> {
        let ours = System::ours(programs, 1)?;
        let half = [format!("--rate={}", peak / 2.0)];
        let batches = ["--batch=32".to_owned(), "--users=32".to_owned()];
        for (name, clients) in [
            ("unary, half of peak", &half[..]),
            ("batches of 32", &batches[..]),
        ] {
            self.measure(&[self.scenario(programs, name, &ours, clients)?], out)?;
        }
        Ok(())
    }

    fn scenario<'p>(
        &self,
        programs: &'p Programs,
        name: &'static str,
        system: &System,
        clients: &[String],
    ) -> Result<Scenario<'p>> {
        let seconds = format!("--seconds={}", self.seconds);
        Ok(Scenario {
            name,
            addresses: system.address.clone(),
            server: system.name,
            pids: system.pids()?,
            clients: [&[seconds], clients].concat(),
            programs,
        })
    }

    /// Alternates between the scenarios, and returns the first one's median throughput.
    fn measure(&self, scenarios: &[Scenario<'_>], out: &mut Output) -> Result<f64> {
        let mut rounds: Vec<Vec<(Measurement, f64)>> =
            scenarios.iter().map(|_| Vec::new()).collect();
        for _ in 0..self.rounds.max(1) {
            for (scenario, found) in scenarios.iter().zip(&mut rounds) {
                found.push(scenario.round()?);
            }
        }
        let mut first = None;
        for (scenario, found) in scenarios.iter().zip(rounds) {
            let of = |figure: fn(&(Measurement, f64)) -> f64| median(found.iter().map(figure));
            let per_second = of(|(one, _)| one.per_second);
            first.get_or_insert(per_second);
            out.line(&format!(
                "{:<26} {:<10} {per_second:>10.0} {:>12.2} {:>7.0} {:>7.0} {:>9.0}",
                scenario.name,
                scenario.server,
                of(|(_, cpu)| *cpu),
                of(|(one, _)| one.p50),
                of(|(one, _)| one.p99),
                of(|(one, _)| one.p999),
            ))?;
        }
        Ok(first.unwrap_or_default())
    }

    /// The redis-cell command, with 16 requests pipelined.
    fn redis(&self, programs: &Programs, out: &mut Output) -> Result<()> {
        let ours = System::ours(programs, 1)?;
        let (pids, mut found) = (ours.pids()?, Vec::new());
        for _ in 0..self.rounds.max(1) {
            const REQUESTS: u32 = 1_000_000;
            let requests = REQUESTS.to_string();
            let host = ours.address.split(':').next().unwrap_or_default();
            let load = [
                "-c",
                "1",
                "redis-benchmark",
                "-h",
                host,
                "-P",
                "16",
                "--csv",
            ];
            let what = ["-n", &requests, "-r", "32", "CL.THROTTLE", "__rand_int__"];
            let limit = ["1000000000", "1000000000", "3600"];
            let before = usage::cpu(&pids)?;
            let stdout = tool::run("taskset", &[&load[..], &what, &limit].concat())?;
            let used = usage::cpu(&pids)?.saturating_sub(before).as_secs_f64();
            let row = stdout.lines().last().context("no row")?;
            // The columns are the command, the rate, and avg, min, p50, p95, p99 and max in ms.
            let column = |index: usize| -> Result<f64> {
                let text = row.split(',').nth(index).context("a column is missing")?;
                Ok(text.trim_matches('"').parse()?)
            };
            let cpu = used * 1e6 / f64::from(REQUESTS);
            found.push([column(1)?, cpu, 1e3 * column(4)?, 1e3 * column(6)?]);
        }
        let [rate, cpu, p50, p99] =
            [0_usize, 1, 2, 3].map(|index| median(found.iter().map(|round| round[index])));
        out.line(&format!(
            "{:<26} {:<10} {rate:>10.0} {cpu:>12.2} {p50:>7.0} {p99:>7.0}",
            "Redis protocol, 16 at once", "ours"
        ))
    }

    /// Three members that share a limit, round-robin.
    fn three_members(&self, programs: &Programs, out: &mut Output) -> Result<()> {
        let (_up, members) = cluster(&programs.release, &programs.folder)?;
        let addresses = members.iter().map(|it| format!("{}:8081", it.address));
        for member in &members {
            tool::run("taskset", &["-a", "-c", "-p", "0", &member.pid.to_string()])?;
        }
        let scenario = Scenario {
            name: "unary, three members",
            addresses: addresses.collect::<Vec<_>>().join(","),
            server: "ours",
            pids: members.iter().map(|it| it.pid).collect(),
            clients: vec![format!("--seconds={}", self.seconds)],
            programs,
        };
        self.measure(&[scenario], out).map(drop)
    }

    /// Memory per counter.
    fn memory(&self, programs: &Programs, out: &mut Output) -> Result<()> {
        let systems = [
            System::ours(programs, 1)?,
            System::limitador(programs, 1)?,
            System::envoy_ratelimit(programs, 1)?,
        ];
        for system in systems {
            let before = system.rss()?;
            let clients = ["--each-once".to_owned(), format!("--users={}", self.keys)];
            self.scenario(programs, "", &system, &clients)?.round()?;
            out.line(&format!(
                "{:<26} {:<10} {:>7.0} MB, {:.0} MB before",
                format!("{} live keys", self.keys),
                system.name,
                system.rss()? as f64 / 1e6,
                before as f64 / 1e6
            ))?;
        }
        Ok(())
    }
}

/// Three members of this build.
fn cluster(release: &Path, folder: &Path) -> Result<(Up, Vec<Member>)> {
    start_cluster(
        release,
        folder,
        json!({ "rules": [rules(1)[0], accuracy::rule()] }),
    )
}

fn start_cluster(release: &Path, folder: &Path, mut spec: Value) -> Result<(Up, Vec<Member>)> {
    (spec["mode"], spec["replicas"]) = ("Cluster".into(), 3.into());
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimiter",
        "metadata": { "name": "bench", "namespace": "default" },
        "spec": spec,
    });
    let file = folder.join("resource.yaml");
    std::fs::write(&file, resource.to_string())?;
    let file = file.to_str().context("non-UTF-8 path")?;
    let up = Up::start(&release.join("quorate"), &folder.join("s"), &["-f", file])?;
    up.wait_ready("ratelimiters", "bench", std::time::Duration::from_secs(60))?;
    let members = up.members()?;
    Ok((up, members))
}

fn agree(members: &[Member], out: &mut Output) -> Result<()> {
    let addresses = members.iter().map(|it| format!("{}:8081", it.address));
    let found = accuracy::measure(&addresses.collect::<Vec<_>>())?;
    out.line(&format!(
        "three members agreed with an ideal counter on {:.2} % of {} requests, of which {} were allowed; the slowest took \
         {:.1?}",
        f64::from(found.agreed) * 100.0 / f64::from(found.requests.max(1)),
        found.requests,
        found.allowed,
        found.slowest
    ))
}
