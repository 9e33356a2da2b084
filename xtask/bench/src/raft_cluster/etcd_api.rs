//! Drives a RaftCluster and etcd in turn with etcd's own `benchmark` tool.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testkit::raft_cluster::KIND;
use serde_json::json;

use super::client::KEYS;
use super::{cluster, etcd};
use crate::output::Output;
use crate::process::Process;
use crate::usage;

/// The most operations that etcd accepts in a transaction.
const TXN_OPERATIONS: u64 = 128;

/// One run of the tool.
pub struct Case {
    name: &'static str,
    clients: u64,
    /// The requests, or the events for a watch.
    operations: u64,
    arguments: String,
}

impl Case {
    fn requests(name: &'static str, clients: u64, operations: u64, arguments: &str) -> Self {
        Self {
            name,
            clients,
            operations,
            arguments: format!("{arguments} --total={operations}"),
        }
    }
}

/// Writes and reads of 10,000 keys, 10,000 watchers, and 10,000 leases.
pub fn small(value_bytes: usize) -> Vec<Case> {
    let sizes = format!("--key-space-size={KEYS} --val-size={value_bytes}");
    let mut cases = Vec::new();
    for (clients, total) in [(1, 2_000), (100, 40_000), (1_000, 40_000)] {
        cases.extend([
            Case::requests("put", clients, total, &format!("put {sizes}")),
            Case::requests(
                "txn",
                clients,
                total,
                &format!("txn-put --txn-ops=2 {sizes}"),
            ),
            // The tool's keys contain zero bytes, which no argument can, so it reads a missing key.
            Case::requests("read", clients, total, "range key --consistency=l"),
        ]);
    }
    cases.push(Case {
        name: "watch",
        clients: 100,
        operations: 200_000,
        arguments: "watch --streams=100 --watch-per-stream=100 --watched-key-total=1000 \
                    --key-space-size=1000 --sequential-keys --put-total=20000"
            .into(),
    });
    // Each client holds one lease.
    cases.push(Case::requests("lease", 10_000, 40_000, "lease-keepalive"));
    cases
}

/// Loads this many keys, and then overwrites random ones.
pub fn large(keys: u64, value_bytes: usize) -> Vec<Case> {
    let sizes = format!("--key-space-size={keys} --val-size={value_bytes}");
    let load = format!("txn-put --txn-ops={TXN_OPERATIONS} {sizes}");
    vec![
        Case::requests("load", 12, keys.div_ceil(TXN_OPERATIONS), &load),
        Case::requests("put", 100, 100_000, &format!("put {sizes}")),
        Case::requests("put", 1_000, 100_000, &format!("put {sizes}")),
    ]
}

/// Runs the cases on each system alone, so that neither pays for the other's background work.
pub fn compare(
    root: &Path,
    binaries: &Path,
    folder: &Path,
    cases: &[Case],
    out: &mut Output,
) -> Result<()> {
    let tool = quorate_cluster::binary(root, "etcd-benchmark")?;
    out.line("system  case  clients  per second  CPU µs each  p99 ms  RSS MiB  failed")?;
    {
        let up = cluster::start(
            binaries,
            folder,
            &json!({ "etcd": {}, "storage": { "size": "20Gi" } }),
        )?;
        let members = up.members()?;
        ensure!(
            !up.get(KIND, cluster::NAME)?["status"]["endpoints"]["etcd"].is_null(),
            "the members do not serve etcd's API"
        );
        let hosts = members
            .iter()
            .map(|member| member.address.to_string())
            .collect();
        Target {
            name: "ours",
            tool: tool.clone(),
            hosts,
            pids: cluster::pids(&up)?,
        }
        .run(cases, out)?;
    }
    let members = etcd::start(&quorate_cluster::binary(root, "etcd")?, folder)?;
    let pids = members.iter().map(Process::pid).collect::<Result<_>>()?;
    Target {
        name: "etcd",
        tool,
        hosts: etcd::HOSTS.map(String::from).into(),
        pids,
    }
    .run(cases, out)
}

/// Three running members.
struct Target {
    name: &'static str,
    tool: PathBuf,
    hosts: Vec<String>,
    pids: Vec<i32>,
}

impl Target {
    fn run(&self, cases: &[Case], out: &mut Output) -> Result<()> {
        // The first requests wait for the election.
        self.measure(&Case::requests("warm-up", 3, 30, "put"))?;
        for case in cases {
            let before = usage::cpu(&self.pids)?;
            let Summary {
                rate,
                p99_ms,
                errors,
            } = self.measure(case)?;
            let failed: u64 = errors.iter().map(|(count, _)| count).sum();
            let cpu = usage::cpu(&self.pids)? - before;
            out.line(&format!(
                "{:7} {:5} {:7} {rate:11.0} {:12.1} {p99_ms:7.1} {:8} {failed:7}",
                self.name,
                case.name,
                case.clients,
                cpu.as_secs_f64() * 1e6 / (case.operations - failed) as f64,
                usage::rss_max(&self.pids)? >> 20
            ))?;
            for (count, error) in errors {
                out.line(&format!("        {count} times: {error}"))?;
            }
        }
        Ok(())
    }

    fn measure(&self, case: &Case) -> Result<Summary> {
        let endpoints: Vec<_> = self
            .hosts
            .iter()
            .map(|host| format!("{host}:2379"))
            .collect();
        let connections = (case.clients / 100).max(3).min(case.clients);
        let output = Command::new(&self.tool)
            .args(case.arguments.split(' '))
            .arg(format!("--endpoints={}", endpoints.join(",")))
            .arg(format!("--clients={}", case.clients))
            .arg(format!("--conns={connections}"))
            // Otherwise a single client would measure which member happens to lead.
            .arg(format!("--target-leader={}", case.clients == 1))
            // The tool shares the cores with the members.
            .env("GOGC", "400")
            .output()?;
        let report = String::from_utf8_lossy(&output.stdout);
        ensure!(
            output.status.success(),
            "{} failed on {}: {}{report}",
            case.name,
            self.name,
            String::from_utf8_lossy(&output.stderr)
        );
        Summary::parse(&report)
    }
}

/// What the tool reports for a case.
struct Summary {
    /// Successful operations per second. A watch reports its events last.
    rate: f64,
    /// NaN if the tool reports none, as for a few requests.
    p99_ms: f64,
    /// Each error message with its count.
    errors: Vec<(u64, String)>,
}

impl Summary {
    fn parse(report: &str) -> Result<Self> {
        let rate = report
            .lines()
            .rev()
            .find_map(|line| line.trim().strip_prefix("Requests/sec:"))
            .with_context(|| format!("the report has no rate: {report}"))?;
        let p99 = report
            .lines()
            .rev()
            .find_map(|line| line.trim().strip_prefix("99% in ")?.split(' ').next());
        let errors = report
            .lines()
            .skip_while(|line| !line.starts_with("Error distribution"))
            .filter_map(|line| {
                let (count, error) = line.trim().strip_prefix('[')?.split_once(']')?;
                Some((count.parse().ok()?, error.trim().to_owned()))
            });
        Ok(Self {
            rate: rate.trim().parse()?,
            p99_ms: p99.map_or(Ok(f64::NAN), str::parse)? * 1e3,
            errors: errors.collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_requests_are_counted() {
        let report = "  Requests/sec:\t812.5\n  0.0012 [7]\t|\n  99% in 0.2500 secs.\n\nError distribution:\n  [170]\ttoo many requests\n";
        let summary = Summary::parse(report).unwrap();
        assert_eq!(summary.rate, 812.5);
        assert_eq!(summary.p99_ms, 250.0);
        assert_eq!(summary.errors, [(170, "too many requests".to_owned())]);
    }
}
