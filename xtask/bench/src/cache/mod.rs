//! Benchmarks one Cache member against Valkey and memcached, alternating on the same machine with the same clients.

mod import;
mod restart;
mod system;

use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use cargo_metadata::Message;
use clap::Args;
use quorate_devtools::shipped::build_release;
use quorate_devtools::tool;
use serde::Deserialize;

use super::output::Output;
use super::statistics::median;
use super::usage;
use system::{Fsync, System};

/// Compares a Cache member with Valkey and memcached. Servers run on the first CPU, clients on the second.
#[derive(Debug, Args)]
#[command(
    after_help = "Requires valkey-server (conda-forge), and redis-cli and memcached (Debian). Example:\n  cargo xtask bench cache --rounds 5 --seconds 5"
)]
pub struct Bench {
    /// Rounds per scenario and server.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    /// The peer's program, such as redis-server.
    #[arg(long, default_value = "valkey-server")]
    peer: String,
    /// Multiplies the keys and the memory of every scenario.
    #[arg(long, default_value_t = 1)]
    scale: u64,
    /// Run only the scenarios whose name contains this text. It can be repeated.
    #[arg(long)]
    only: Vec<String>,
    /// Skip the scenarios whose name contains this text. It can be repeated.
    #[arg(long)]
    skip: Vec<String>,
    /// Run without memcached.
    #[arg(long)]
    no_memcached: bool,
    /// Use `quorate`, `quorate-cache` and `load` from this folder instead of building them, for example to measure another version.
    #[arg(long)]
    bin_dir: Option<PathBuf>,
    /// Also write the report to this file.
    #[arg(long)]
    output: Option<PathBuf>,
}

/// The load generator, in the member's package.
const CLIENTS: &str = "load";

/// One benchmark scenario.
struct Scenario {
    name: &'static str,
    /// The server's memory limit.
    megabytes: u64,
    /// Number of preloaded 16-byte keys. `bytes` is the value size.
    keys: u64,
    bytes: u64,
    /// Extra arguments for the load generator.
    clients: &'static [&'static str],
    /// Whether it runs an open loop at half the slowest server's closed-loop throughput.
    is_open_loop: bool,
    third: Third,
    fsync: Option<Fsync>,
    subject: Subject,
}

/// What a scenario measures.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Requests,
    Restart,
    Import,
}

/// The server that runs besides ours and the peer.
#[derive(Clone, Copy)]
enum Third {
    None,
    Memcached,
    OursWithTier,
}

impl Scenario {
    const fn new(name: &'static str, clients: &'static [&'static str]) -> Self {
        Self {
            name,
            megabytes: 1024,
            keys: 1_000_000,
            bytes: 64,
            clients,
            is_open_loop: false,
            third: Third::Memcached,
            fsync: None,
            subject: Subject::Requests,
        }
    }

    const fn logged(name: &'static str, fsync: Fsync, clients: &'static [&'static str]) -> Self {
        Self {
            fsync: Some(fsync),
            ..Self::redis_only(name, clients)
        }
    }

    const fn redis_only(name: &'static str, clients: &'static [&'static str]) -> Self {
        Self {
            third: Third::None,
            ..Self::new(name, clients)
        }
    }
}

const SCENARIOS: [Scenario; 20] = [
    Scenario::new("GET 64 B", &["--what", "get"]),
    Scenario::new("SET 64 B", &["--what", "set"]),
    Scenario::new(
        "GET 64 B, 16 at once",
        &["--what", "get", "--pipeline", "16"],
    ),
    Scenario::new(
        "SET 64 B, 16 at once",
        &["--what", "set", "--pipeline", "16"],
    ),
    Scenario {
        keys: 200_000,
        bytes: 1024,
        ..Scenario::new("GET 1 KiB", &["--what", "get"])
    },
    Scenario::new(
        "GET 64 B, 500 clients",
        &["--what", "get", "--clients", "500"],
    ),
    Scenario::redis_only(
        "LPUSH, 16 at once",
        &["--what", "lpush", "--pipeline", "16"],
    ),
    Scenario::redis_only("SADD, 16 at once", &["--what", "sadd", "--pipeline", "16"]),
    Scenario::redis_only("ZADD, 16 at once", &["--what", "zadd", "--pipeline", "16"]),
    Scenario::redis_only(
        "EVALSHA, 16 at once",
        &["--what", "evalsha", "--pipeline", "16"],
    ),
    Scenario::redis_only("EVALSHA", &["--what", "evalsha"]),
    Scenario::logged("log everysec, SET", Fsync::EverySecond, &["--what", "set"]),
    Scenario::logged(
        "log everysec, 16 SETs",
        Fsync::EverySecond,
        &["--what", "set", "--pipeline", "16"],
    ),
    Scenario::logged("log always, SET", Fsync::Always, &["--what", "set"]),
    Scenario::logged(
        "log always, 16 SETs",
        Fsync::Always,
        &["--what", "set", "--pipeline", "16"],
    ),
    Scenario {
        megabytes: 2048,
        keys: 10_000_000,
        subject: Subject::Restart,
        ..Scenario::logged("log, restart", Fsync::EverySecond, &[])
    },
    Scenario {
        subject: Subject::Import,
        ..Scenario::logged("log, import", Fsync::EverySecond, &[])
    },
    // Five times the memory limit.
    Scenario {
        megabytes: 64,
        keys: 1_800_000,
        bytes: 160,
        ..Scenario::new(
            "Zipf 0.99, 1/5 fits",
            &["--what", "aside", "--skew", "0.99"],
        )
    },
    Scenario {
        megabytes: 64,
        keys: 327_680,
        bytes: 1024,
        third: Third::OursWithTier,
        ..Scenario::new(
            "Zipf, 1 KiB, 1/5 fits",
            &["--what", "aside", "--skew", "0.99"],
        )
    },
    Scenario {
        is_open_loop: true,
        ..Scenario::new("GET 64 B, half of peak", &["--what", "get"])
    },
];

/// The load generator's output.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Measurement {
    requests: f64,
    per_second: f64,
    p50: f64,
    p99: f64,
    p999: f64,
    hits: f64,
}

/// The median of each figure across the rounds.
struct Row {
    per_second: f64,
    /// Server CPU time per request, in microseconds.
    cpu: f64,
    p99: f64,
}

impl Bench {
    /// Runs the benchmark.
    pub fn run(&self, root: &Path) -> Result<()> {
        let scenarios = Vec::from_iter(SCENARIOS.iter().filter(|it| self.selects(it.name)));
        ensure!(
            !scenarios.is_empty(),
            "--only and --skip leave none of the scenarios {:?}",
            SCENARIOS.map(|it| it.name)
        );
        let (release, clients) = match &self.bin_dir {
            Some(folder) => (folder.clone(), folder.join(CLIENTS)),
            None => (build_release()?, clients(root)?),
        };
        let mut out = Output::default();
        out.line(&format!(
            "one server on one core, its clients on another (50 by default), closed loop, {} alternating rounds of {} s",
            self.rounds, self.seconds
        ))?;
        out.line(&format!(
            "{:<23} {:<10} {:>11} {:>10} {:>7} {:>7} {:>8} {:>7} {:>7}",
            "what",
            "server",
            "requests/s",
            "CPU us/op",
            "p50 us",
            "p99 us",
            "p99.9 us",
            "hits %",
            "RSS MB"
        ))?;
        let mut ratios = Vec::new();
        let tier = tempfile::tempdir_in(&release)?;
        for scenario in scenarios {
            let megabytes = scenario.megabytes * self.scale;
            let scenario = &Scenario {
                keys: scenario.keys * self.scale,
                ..*scenario
            };
            let folder = tempfile::tempdir_in(&release)?;
            let log = scenario.fsync.map(|fsync| (fsync, folder.path()));
            let mut systems = vec![
                System::ours(&release, megabytes, None, log)?,
                System::peer(&self.peer, megabytes, log)?,
            ];
            match scenario.third {
                Third::None => {}
                Third::Memcached if self.no_memcached => {}
                Third::Memcached => systems.push(System::memcached(megabytes)?),
                Third::OursWithTier => {
                    systems.push(System::ours(&release, megabytes, Some(tier.path()), None)?)
                }
            }
            let entries = self.fill(scenario, &clients, &systems)?;
            if scenario.subject == Subject::Import {
                // The baseline is our member that got the same keys by SET, at rest.
                let bytes = [
                    import::peak_bytes(&release, &systems[1], megabytes)?,
                    usage::rss_max(&[systems[0].pid()?])?,
                ];
                let what = "peak RSS of an import, to SETs";
                ratios.push(format_ratios(what, &bytes, |it| *it as f64 / 1e6, " MB"));
                continue;
            }
            if scenario.subject == Subject::Restart {
                let seconds = self.time_restarts(systems)?;
                let what = format!("restart with {} keys", scenario.keys);
                ratios.push(format_ratios(&what, &seconds, |it| *it, " s"));
                continue;
            }
            if ratios.is_empty() {
                ratios.push(format_ratios(
                    &format!("memory of an entry of {} B", scenario.bytes),
                    &entries,
                    |bytes| *bytes,
                    " B",
                ));
            }
            let mut rate = None;
            if scenario.is_open_loop {
                rate = Some(lowest_peak(scenario, &clients, &systems)? / 2.0);
            }
            let rows = self.measure(scenario, &clients, &systems, rate, &mut out)?;
            ratios.push(format_ratios(
                &format!("{}: CPU", scenario.name),
                &rows,
                |row| row.cpu,
                " us",
            ));
            ratios.push(format_ratios(
                &format!("{}: p99", scenario.name),
                &rows,
                |row| row.p99,
                " us",
            ));
        }
        out.line("\nratio of our medians to the peer and to the third server; lower is better:")?;
        for line in ratios {
            out.line(&line)?;
        }
        out.save(self.output.as_deref())
    }

    fn selects(&self, scenario: &str) -> bool {
        let matches = |texts: &[String]| texts.iter().any(|text| scenario.contains(text.as_str()));
        (self.only.is_empty() || matches(&self.only)) && !matches(&self.skip)
    }

    /// Each server's median time from its start until it serves all keys, in seconds.
    fn time_restarts(&self, mut systems: Vec<System>) -> Result<Vec<f64>> {
        let mut rounds = vec![Vec::new(); systems.len()];
        for _ in 0..self.rounds.max(1) {
            for (system, found) in std::mem::take(&mut systems).into_iter().zip(&mut rounds) {
                let (system, seconds) = restart::measure(system)?;
                systems.push(system);
                found.push(seconds);
            }
        }
        Ok(rounds
            .iter()
            .map(|found| median(found.iter().copied()))
            .collect())
    }

    /// Loads all keys into each server, and returns the memory used per key.
    fn fill(&self, scenario: &Scenario, clients: &Path, systems: &[System]) -> Result<Vec<f64>> {
        let mut bytes = Vec::new();
        for system in systems {
            let before = usage::rss_max(&[system.pid()?])?;
            load(
                scenario,
                clients,
                system,
                &["--what", "fill", "--pipeline", "16"],
            )?;
            let more = usage::rss_max(&[system.pid()?])?.saturating_sub(before);
            bytes.push(more as f64 / scenario.keys as f64);
        }
        Ok(bytes)
    }

    fn measure(
        &self,
        scenario: &Scenario,
        clients: &Path,
        systems: &[System],
        rate: Option<f64>,
        out: &mut Output,
    ) -> Result<Vec<Row>> {
        let seconds = self.seconds.to_string();
        let rate = rate.unwrap_or(0.0).to_string();
        let arguments = [scenario.clients, &["--seconds", &seconds, "--rate", &rate]].concat();
        let mut rounds: Vec<Vec<(Measurement, f64)>> = systems.iter().map(|_| Vec::new()).collect();
        for _ in 0..self.rounds.max(1) {
            for (system, found) in systems.iter().zip(&mut rounds) {
                let before = usage::cpu(&[system.pid()?])?;
                let one = load(scenario, clients, system, &arguments)?;
                let used = usage::cpu(&[system.pid()?])?.saturating_sub(before);
                let cpu = used.as_secs_f64() * 1e6 / one.requests.max(1.0);
                found.push((one, cpu));
            }
        }
        let mut rows = Vec::new();
        for (system, found) in systems.iter().zip(rounds) {
            let of =
                |figure: fn(&Measurement) -> f64| median(found.iter().map(|(one, _)| figure(one)));
            let row = Row {
                per_second: of(|one| one.per_second),
                cpu: median(found.iter().map(|(_, cpu)| *cpu)),
                p99: of(|one| one.p99),
            };
            out.line(&format!(
                "{:<23} {:<10} {:>11.0} {:>10.2} {:>7.0} {:>7.0} {:>8.0} {:>7.1} {:>7.0}",
                scenario.name,
                system.name,
                row.per_second,
                row.cpu,
                of(|one| one.p50),
                row.p99,
                of(|one| one.p999),
                100.0 * of(|one| one.hits),
                usage::rss_max(&[system.pid()?])? as f64 / 1e6
            ))?;
            rows.push(row);
        }
        Ok(rows)
    }
}

/// The closed-loop requests per second of the slowest server.
fn lowest_peak(scenario: &Scenario, clients: &Path, systems: &[System]) -> Result<f64> {
    let arguments = [scenario.clients, &["--seconds", "1"]].concat();
    let mut lowest = f64::INFINITY;
    for system in systems {
        lowest = lowest.min(load(scenario, clients, system, &arguments)?.per_second);
    }
    Ok(lowest)
}

/// Runs the load generator against a server.
fn load(
    scenario: &Scenario,
    clients: &Path,
    system: &System,
    arguments: &[&str],
) -> Result<Measurement> {
    let clients = clients.to_str().context("non-UTF-8 path")?;
    let (keys, bytes) = (scenario.keys.to_string(), scenario.bytes.to_string());
    let all = [
        "-c",
        "1",
        clients,
        &system.address,
        "--protocol",
        system.protocol,
    ];
    let all = [
        &all[..],
        &["--keys", &keys, "--bytes", &bytes][..],
        arguments,
    ]
    .concat();
    let stdout = tool::run("taskset", &all)
        .with_context(|| format!("{}: {}", system.name, scenario.name))?;
    serde_json::from_str(&stdout).with_context(|| stdout.clone())
}

/// Formats the ratios of the first row's figure to the others'.
fn format_ratios<T>(what: &str, rows: &[T], figure: impl Fn(&T) -> f64, unit: &str) -> String {
    let figures: Vec<f64> = rows.iter().map(figure).collect();
    let ratios = figures.iter().skip(1).map(|other| figures[0] / other);
    let ratios: String = ratios.map(|ratio| format!("{ratio:>7.2}")).collect();
    let figures: Vec<_> = figures.iter().map(|one| format!("{one:.1}")).collect();
    format!("{what:<32}{ratios}   ({}{unit})", figures.join(", "))
}

/// Builds the load generator and returns its path.
fn clients(root: &Path) -> Result<PathBuf> {
    let mut cargo = tool::cargo(root);
    cargo.args([
        "bench",
        "--no-run",
        "--locked",
        "--workspace",
        "--bench",
        CLIENTS,
    ]);
    cargo.arg("--message-format=json").stdout(Stdio::piped());
    let mut building = cargo.spawn().context("cannot run cargo")?;
    let reader = BufReader::new(building.stdout.take().context("no output pipe")?);
    let mut found = None;
    for message in Message::parse_stream(reader) {
        match message? {
            // The member itself is built too.
            Message::CompilerArtifact(artifact) if artifact.target.name == CLIENTS => {
                found = artifact.executable.or(found);
            }
            _ => {}
        }
    }
    ensure!(
        building.wait()?.success(),
        "the clients cannot be built: see above"
    );
    Ok(found.context("the load generator was not built")?.into())
}
