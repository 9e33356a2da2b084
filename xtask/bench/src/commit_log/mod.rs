//! Benchmarks CommitLog against Apache Kafka, alternating on the same machine with the same librdkafka clients.

mod clients;
mod replay;
mod scenarios;
mod system;

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use quorate_devtools::shipped::build_release;
use quorate_testkit::commit_log::Kafka;

use super::output::Output;
use super::statistics::median;
use super::{probe, usage};
use clients::{Clients, Measurement};
use scenarios::{SUITES, Scenario};
use system::System;

/// Compares CommitLog brokers with Kafka's, using a librdkafka producer and consumer.
#[derive(Debug, Args)]
#[command(
    after_help = "Requires Java 17, Maven and librdkafka-dev (Debian's packages), and 20 GB of disk. Example:\n  cargo xtask bench commit-log --rounds 5"
)]
pub struct Bench {
    /// Rounds per scenario and system, after one that warms up.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Percentage of each scenario's records to send.
    #[arg(long, default_value_t = 100)]
    percent: u64,
    /// Percentage of the 3 GB of a replayed topic to write.
    #[arg(long, default_value_t = 100)]
    replay_percent: u64,
    /// Skip the scenarios whose names contain one of these words.
    #[arg(long, value_delimiter = ',')]
    skip: Vec<String>,
    /// Run only these suites.
    #[arg(long, value_delimiter = ',', value_parser = SUITES.map(|(name, _)| name))]
    suites: Vec<String>,
    /// Use `quorate-commit-log` and `quorate` from this folder instead of building them, for example to measure another version.
    #[arg(long)]
    bin_dir: Option<PathBuf>,
    /// Also write the report to this file.
    #[arg(long)]
    output: Option<PathBuf>,
}

/// One system under test.
struct Row<'a> {
    name: &'static str,
    system: &'a System,
    /// Whether it syncs before acknowledging. Quorate does by default; Kafka does not.
    syncs: bool,
}

impl Bench {
    /// Runs the benchmark.
    pub fn run(&self) -> Result<()> {
        let release = match &self.bin_dir {
            Some(folder) => folder.canonicalize()?,
            None => build_release()?,
        };
        let (kafka, clients) = (Kafka::get()?, Clients::build(&release)?);
        let mut out = Output::default();
        out.line(&format!(
            "{} cores for brokers and clients, acks=all, Kafka {}, the median of {} alternating rounds; CPU of all brokers without JIT compilation, RSS of the largest",
            std::thread::available_parallelism()?,
            Kafka::VERSION,
            self.rounds
        ))?;
        for (suite, scenarios) in SUITES {
            if !self.suites.is_empty() && self.suites.iter().all(|name| name != suite) {
                continue;
            }
            // Beside the binaries: the same disk as a user's, and not a tmpfs.
            let folder = tempfile::Builder::new()
                .prefix("bench-")
                .tempdir_in(&release)?;
            let (folder, brokers) = (folder.path(), scenarios[0].brokers);
            out.line(&probe::fsync(folder, "before")?)?;
            let ours = System::ours(&release, folder, brokers)?;
            let theirs = System::from(kafka.start(folder, brokers)?);
            out.line(&format!(
                "{brokers} broker(s), from start to serving: ours {:.2} s, Kafka {:.2} s",
                ours.started_in.as_secs_f64(),
                theirs.started_in.as_secs_f64()
            ))?;
            let rows = [
                ("ours, synced", &ours, true),
                ("Kafka, synced", &theirs, true),
                ("ours, unsynced", &ours, false),
                ("Kafka, unsynced", &theirs, false),
            ];
            let rows = rows.map(|(name, system, syncs)| Row {
                name,
                system,
                syncs,
            });
            self.compare(scenarios, &rows, folder, &clients, &mut out)?;
            out.line(&probe::fsync(folder, "after")?)?;
        }
        out.save(self.output.as_deref())
    }

    fn compare(
        &self,
        scenarios: &[Scenario],
        rows: &[Row<'_>],
        folder: &Path,
        clients: &Clients,
        out: &mut Output,
    ) -> Result<()> {
        out.line(&format!(
            "{:<22} {:<15} {:>10} {:>7} {:>7} {:>9} {:>11} {:>9} {:>7}",
            "what",
            "broker",
            "records/s",
            "p50 ms",
            "p99 ms",
            "p99.9 ms",
            "CPU us/rec",
            "CPU ratio",
            "RSS MB"
        ))?;
        for (number, scenario) in scenarios.iter().enumerate() {
            // A consumer scenario reads the topic that was produced last.
            let number = number - usize::from(scenario.settings.is_none());
            let is_skipped = |name: &str| self.skip.iter().any(|word| name.contains(word.as_str()));
            if is_skipped(scenario.name) || is_skipped(scenarios[number].name) {
                continue;
            }
            let topic = |row: &Row<'_>| format!("bench-{number}-{}", row.syncs);
            let rows: Vec<_> = rows
                .iter()
                .filter(|row| scenario.syncs.contains(&row.syncs))
                .collect();
            for row in rows.iter().filter(|_| scenario.settings.is_some()) {
                rustix::fs::sync();
                let seconds =
                    clients.create(scenario, &row.system.address, &topic(row), row.syncs)?;
                if scenario.partitions > 1 {
                    out.line(&format!(
                        "{:<22} {:<15} created and written in {seconds:.2} s",
                        scenario.name, row.name
                    ))?;
                }
                if let Some(partitions) = scenario.replay.filter(|_| row.syncs) {
                    replay::prepare(
                        clients,
                        &row.system.address,
                        partitions,
                        self.replay_percent,
                    )?;
                }
            }
            let mut rounds: Vec<Vec<_>> = rows.iter().map(|_| Vec::new()).collect();
            for round in 0..=self.rounds.max(1) {
                for (row, found) in rows.iter().zip(&mut rounds) {
                    let measured =
                        self.measure(scenario, clients, row.system, folder, &topic(row))?;
                    found.extend((round > 0).then_some(measured));
                }
            }
            let cpu = |found: &[(Measurement, f64)]| median(found.iter().map(|(_, cpu)| *cpu));
            for (index, (row, found)) in rows.iter().zip(&rounds).enumerate() {
                // Each Kafka row follows ours with the same flush policy.
                let ours = &rounds[index - index % 2];
                let of = |figure: fn(&Measurement) -> f64| {
                    median(found.iter().map(|(one, _)| figure(one)))
                };
                let note = match scenario.replay.is_some() {
                    true => format!(
                        "  replay at {:.0} MB/s, p99 before it {:.1} ms, ratio {:.1}",
                        of(|one| one.replayed.bytes_per_second / 1e6),
                        of(|one| one.replayed.p99_before / 1e3),
                        of(|one| one.p99() / one.replayed.p99_before)
                    ),
                    false => String::new(),
                };
                let [p50, p99, p999] = [0, 1, 2].map(|which| {
                    let micros = found.iter().filter_map(|(one, _)| Some(one.micros?[which]));
                    let millis = scenario
                        .rate
                        .map(|_| format!("{:.1}", median(micros) / 1e3));
                    millis.unwrap_or_else(|| "-".to_owned())
                });
                out.line(&format!(
                    "{:<22} {:<15} {:>10.0} {p50:>7} {p99:>7} {p999:>9} {:>11.3} {:>9.2} {:>7.0}{note}",
                    scenario.name,
                    row.name,
                    median(found.iter().map(|(one, _)| one.per_second)),
                    cpu(found),
                    cpu(found) / cpu(ours),
                    usage::rss_max(&row.system.pids)? as f64 / 1e6
                ))?;
            }
        }
        Ok(())
    }

    /// The clients' measurement, and the brokers' CPU time per produced or consumed record in microseconds.
    fn measure(
        &self,
        scenario: &Scenario,
        clients: &Clients,
        system: &System,
        folder: &Path,
        topic: &str,
    ) -> Result<(Measurement, f64)> {
        let records = (scenario.records * self.percent / 100).max(1);
        // Flush the previous run's dirty pages, so that they do not slow this run's syncs.
        rustix::fs::sync();
        let run = || clients.run(scenario, &system.address, topic, records);
        let mut before = usage::cpu_without_jit(&system.pids)?;
        let found = match scenario.replay {
            Some(partitions) => {
                replay::evict(folder)?;
                let p99_before = run()?.p99();
                before = usage::cpu_without_jit(&system.pids)?;
                replay::beside(clients, &system.address, partitions, p99_before, run)?
            }
            None => run()?,
        };
        let used = usage::cpu_without_jit(&system.pids)?.saturating_sub(before);
        let records = records + found.replayed.records;
        Ok((found, used.as_secs_f64() * 1e6 / records as f64))
    }
}
