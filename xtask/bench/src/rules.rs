//! Benchmarks the CPU and memory that Prometheus needs for the SLO rules and error budget queries of many Quorate resources.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use quorate_devtools::shipped::Profile;
use quorate_devtools::{slo_of, workspace};
use quorate_plan::slo::BUDGETS;
use quorate_plan::{AnyKind, kinds};
use quorate_testkit::{Up, query_prometheus};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::metrics::scrape;
use super::output::Output;
use super::usage;

const NAME: &str = "demo";
const ADDRESS: &str = "127.0.0.1:19097";
const DEADLINE: Duration = Duration::from_secs(60);
/// How long its CPU time is sampled.
const CPU_SAMPLE_TIME: Duration = Duration::from_secs(60);

/// Measures Prometheus with the shipped rules of many resources, each with the series of the first kind's example.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  cargo xtask bench rules --resources 1,200 --seconds 330")]
pub struct Bench {
    /// Numbers of resources.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 10, 200])]
    resources: Vec<usize>,
    /// How long Prometheus runs. Rules with multi-day windows are evaluated every 300 seconds.
    #[arg(long, default_value_t = 330)]
    seconds: u64,
    /// Also write the report to this file.
    #[arg(long)]
    output: Option<PathBuf>,
}

impl Bench {
    /// Runs the benchmark.
    pub fn run(&self, root: &Path) -> Result<()> {
        let kind = *kinds().first().context("no kind")?;
        let example = root.join(format!("examples/{}.yaml", kind.kind_names().app));
        let members = Arc::new(real_metrics(kind, &example)?);
        let example = std::fs::read_to_string(example)?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let members_at = listener.local_addr()?.to_string();
        let count = members.len();
        std::thread::spawn(move || serve(&listener, &members));
        let mut out = Output::default();
        out.line(&format!("scraped every 15 s, {} s of data", self.seconds))?;
        out.line("resources   series   ms per evaluation       CPU (rules)     CPU (total)   memory       budget query")?;
        for resources in &self.resources {
            let folder = tempfile::tempdir()?;
            configure(
                folder.path(),
                (kind, &example),
                *resources,
                count,
                &members_at,
            )?;
            let prometheus = Prometheus::start(folder.path())?;
            std::thread::sleep(Duration::from_secs(self.seconds).saturating_sub(CPU_SAMPLE_TIME));
            out.line(&prometheus.figures(*resources)?)?;
        }
        out.save(self.output.as_deref())
    }
}

/// The metrics of a real resource's members after some requests.
fn real_metrics(kind: &dyn AnyKind, example: &Path) -> Result<Vec<String>> {
    // Prometheus is measured, not the members, so the dev profile is enough.
    let built = Profile::Dev.build(&workspace()?)?;
    let folder = tempfile::Builder::new()
        .prefix("bench-")
        .tempdir_in(&built)?;
    let example = example.to_str().context("non-UTF-8 path")?;
    let state = folder.path().join("s");
    let up = Up::start(&built.join("quorate"), &state, &["-f", example])?;
    let plural = kind.names().plural.as_str();
    up.wait_ready(plural, NAME, DEADLINE)?;
    let resource = up.get(plural, NAME)?;
    for endpoint in up.endpoints(plural, NAME)? {
        for line in kind.example_commands(&resource, &endpoint) {
            sh(&line, &built, &state)?;
        }
    }
    let members = up.members()?.into_iter();
    let runtime = Runtime::new()?;
    let members = members.map(|it| runtime.block_on(scrape(&it.address.to_string())));
    members.collect()
}

/// Runs a shell command in which `quorate` reaches the `up` of this state folder.
fn sh(line: &str, binaries: &Path, state: &Path) -> Result<String> {
    let path = format!("{}:{}", binaries.display(), std::env::var("PATH")?);
    let output = Command::new("sh")
        .args(["-c", line])
        .env("PATH", path)
        .env("QUORATE_STATE_DIR", state)
        .output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{stderr}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Serves each member's metrics at `/0`, `/1` and so on, with growing counters.
fn serve(listener: &TcpListener, members: &Arc<Vec<String>>) {
    let started = Instant::now();
    for connection in listener.incoming().flatten() {
        let members = Arc::clone(members);
        std::thread::spawn(move || {
            // Prometheus retries a failed scrape.
            let _ = respond(
                &connection,
                &members,
                started.elapsed().as_secs_f64() / 15.0,
            );
        });
    }
}

fn respond(mut connection: &TcpStream, members: &[String], times: f64) -> Result<()> {
    let mut lines = BufReader::new(connection).lines();
    while let Some(request) = lines.next().transpose()? {
        let path = request.split(' ').nth(1).unwrap_or_default();
        while lines
            .next()
            .transpose()?
            .is_some_and(|line| !line.is_empty())
        {}
        let at: usize = path.trim_start_matches('/').parse()?;
        let body = scale_counters(members.get(at).context("no member")?, times);
        let head = "HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length";
        write!(connection, "{head}: {}\r\n\r\n{body}", body.len())?;
    }
    Ok(())
}

/// Multiplies the counters.
fn scale_counters(shown: &str, times: f64) -> String {
    let line = |line: &str| {
        let name = line.split(['{', ' ']).next().unwrap_or_default();
        let counts = ["_total", "_count", "_sum", "_bucket"];
        let counts = counts.iter().any(|end| name.ends_with(end)) && !line.starts_with('#');
        let (series, value) = line.rsplit_once(' ').filter(|_| counts)?;
        let value: f64 = value.parse().ok()?;
        Some(format!("{series} {}\n", value * (1.0 + times)))
    };
    let lines = shown.lines();
    lines
        .map(|old| line(old).unwrap_or_else(|| format!("{old}\n")))
        .collect()
}

fn configure(
    folder: &Path,
    (kind, example): (&dyn AnyKind, &str),
    resources: usize,
    members: usize,
    members_at: &str,
) -> Result<()> {
    let (mut groups, mut targets) = (Vec::new(), Vec::new());
    for number in 0..resources {
        let name = format!("{NAME}-{number}");
        let resource = example.replacen(&format!("name: {NAME}\n"), &format!("name: {name}\n"), 1);
        groups.extend(slo_of(kind, &resource)?.rules().groups);
        let set = kind
            .set_names(&name)
            .into_iter()
            .next()
            .context("no pool")?;
        targets.extend((0..members).map(|at| {
            let pod = format!("{set}-{at}");
            let labels =
                json!({ "__metrics_path__": format!("/{at}"), "namespace": "default", "pod": pod });
            json!({ "targets": [members_at], "labels": labels })
        }));
    }
    let configuration = json!({
        "global": { "scrape_interval": "15s" },
        "rule_files": ["rules.json"],
        "scrape_configs": [
            { "job_name": "members", "static_configs": targets },
            { "job_name": "itself", "static_configs": [{ "targets": [ADDRESS] }] },
        ],
    });
    std::fs::write(folder.join("prometheus.json"), configuration.to_string())?;
    let rules = json!({ "groups": groups });
    std::fs::write(folder.join("rules.json"), rules.to_string())?;
    Ok(())
}

/// Stopped when dropped.
struct Prometheus(Child);

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Prometheus {
    fn start(folder: &Path) -> Result<Self> {
        let process = Command::new("prometheus")
            .args(["--config.file=prometheus.json", "--log.level=error"])
            .arg(format!("--web.listen-address={ADDRESS}"))
            .current_dir(folder)
            .stdin(Stdio::null())
            .spawn();
        process
            .map(Self)
            .context("cannot run prometheus: apt-get install prometheus")
    }

    /// Measures one row of the report, which takes a minute.
    fn figures(&self, resources: usize) -> Result<String> {
        let pid = [i32::try_from(self.0.id())?];
        let before = usage::cpu(&pid)?;
        std::thread::sleep(CPU_SAMPLE_TIME);
        let used = usage::cpu(&pid)? - before;
        let round = "prometheus_rule_group_last_duration_seconds";
        let every = "prometheus_rule_group_interval_seconds";
        let started = Instant::now();
        for query in BUDGETS {
            query_prometheus(ADDRESS, "query", &[("query", query)])?;
        }
        let budgets = started.elapsed();
        Ok(format!(
            "{resources:>9} {:>8.0} {:>19.1} {:>16.2}% {:>14.2}% {:>5.0} MB {:>14.0} ms",
            number("prometheus_tsdb_head_series")?,
            1e3 * number(&format!("sum({round})"))?,
            1e2 * number(&format!("sum({round} / {every})"))?,
            1e2 * used.as_secs_f64() / CPU_SAMPLE_TIME.as_secs_f64(),
            usage::rss_max(&pid)? as f64 / 1e6,
            1e3 * budgets.as_secs_f64(),
        ))
    }
}

fn number(query: &str) -> Result<f64> {
    let answer: Value = query_prometheus(ADDRESS, "query", &[("query", query)])?;
    let value = answer["result"][0]["value"][1].as_str();
    let value = value.with_context(|| format!("{query} returned no result"))?;
    Ok(value.parse()?)
}
