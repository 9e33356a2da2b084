//! Benchmarks CommitLog against Apache Kafka, alternating on the same machine with the same librdkafka clients.

mod clients;
mod system;

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use quorate_testkit::commit_log::Kafka;

use super::output::Output;
use super::{median, probe, usage};
use clients::{Clients, Measurement};
use system::System;

/// Compares CommitLog brokers with Kafka's, using a librdkafka producer and consumer.
#[derive(Debug, Args)]
#[command(
    after_help = "Requires Java 17, Maven and librdkafka-dev (Debian's packages), and 20 GB of disk. Example:\n  cargo xtask bench commit-log --rounds 5"
)]
pub struct Bench {
    /// Rounds per scenario and system.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Percentage of each scenario's records to send.
    #[arg(long, default_value_t = 100)]
    percent: u64,
    /// Also write the report to this file.
    #[arg(long)]
    output: Option<PathBuf>,
}

/// One benchmark scenario.
struct Scenario {
    name: &'static str,
    /// Number of brokers, which is also the replication factor.
    brokers: usize,
    partitions: u32,
    /// Record size. `records` is their number.
    bytes: u64,
    records: u64,
    /// Records per second; `None` for as fast as possible.
    rate: Option<u64>,
    /// Producer settings in addition to `acks=all`. `None` consumes the previous scenario's records.
    settings: Option<&'static [&'static str]>,
}

const LARGE: Scenario = Scenario {
    name: "100 B, large batches",
    brokers: 1,
    partitions: 1,
    bytes: 100,
    records: 2_000_000,
    rate: None,
    settings: Some(&[]),
};

const SCENARIOS: [Scenario; 9] = [
    LARGE,
    Scenario {
        name: "the same, consumed",
        settings: None,
        ..LARGE
    },
    Scenario {
        name: "1 KiB, large batches",
        bytes: 1024,
        records: 200_000,
        ..LARGE
    },
    Scenario {
        name: "100 B, idempotent",
        settings: Some(&["enable.idempotence=true"]),
        ..LARGE
    },
    Scenario {
        name: "100 B, transactional",
        settings: Some(&["transactional.id=bench"]),
        ..LARGE
    },
    Scenario {
        name: "100 B, unbatched",
        records: 30_000,
        settings: Some(&["batch.num.messages=1", "linger.ms=0"]),
        ..LARGE
    },
    Scenario {
        name: "100 B, 100,000/s",
        records: 400_000,
        rate: Some(100_000),
        settings: Some(&["linger.ms=1"]),
        ..LARGE
    },
    Scenario {
        name: "1,000 partitions",
        partitions: 1000,
        records: 1_000_000,
        settings: Some(&["linger.ms=100", "sticky.partitioning.linger.ms=0"]),
        ..LARGE
    },
    Scenario {
        name: "100 B, three replicas",
        brokers: 3,
        records: 1_000_000,
        ..LARGE
    },
];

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
        let release = crate::build_release()?;
        let (kafka, clients) = (Kafka::get()?, Clients::build(&release)?);
        let mut out = Output::default();
        out.line(&format!(
            "{} cores for brokers and clients, acks=all, Kafka {}, the median of {} alternating rounds; CPU of all brokers, RSS of the largest",
            std::thread::available_parallelism()?,
            Kafka::VERSION,
            self.rounds
        ))?;
        for scenarios in SCENARIOS.chunk_by(|one, next| one.brokers == next.brokers) {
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
            self.compare(scenarios, &rows, &kafka, &clients, &mut out)?;
            out.line(&probe::fsync(folder, "after")?)?;
        }
        out.save(self.output.as_deref())
    }

    fn compare(
        &self,
        scenarios: &[Scenario],
        rows: &[Row<'_>],
        kafka: &Kafka,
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
            let topic = |row: &Row<'_>| format!("bench-{number}-{}", row.syncs);
            for row in rows.iter().filter(|_| scenario.settings.is_some()) {
                create(kafka, row, scenario, &topic(row))?;
            }
            let mut rounds: Vec<Vec<_>> = rows.iter().map(|_| Vec::new()).collect();
            for _ in 0..self.rounds.max(1) {
                for (row, found) in rows.iter().zip(&mut rounds) {
                    found.push(self.measure(scenario, clients, row.system, &topic(row))?);
                }
            }
            let cpu = |found: &[(Measurement, f64)]| median(found.iter().map(|(_, cpu)| *cpu));
            for (row, found) in rows.iter().zip(&rounds) {
                let [p50, p99, p999] = [0, 1, 2].map(|which| {
                    let micros = found.iter().filter_map(|(one, _)| Some(one.micros?[which]));
                    let millis = scenario
                        .rate
                        .map(|_| format!("{:.1}", median(micros) / 1e3));
                    millis.unwrap_or_else(|| "-".to_owned())
                });
                out.line(&format!(
                    "{:<22} {:<15} {:>10.0} {p50:>7} {p99:>7} {p999:>9} {:>11.2} {:>9.2} {:>7.0}",
                    scenario.name,
                    row.name,
                    median(found.iter().map(|(one, _)| one.per_second)),
                    cpu(found),
                    cpu(found) / cpu(&rounds[0]),
                    usage::rss_max(&row.system.pids)? as f64 / 1e6
                ))?;
            }
        }
        Ok(())
    }

    /// The clients' measurement, and the brokers' CPU time per record in microseconds.
    fn measure(
        &self,
        scenario: &Scenario,
        clients: &Clients,
        system: &System,
        topic: &str,
    ) -> Result<(Measurement, f64)> {
        let records = (scenario.records * self.percent / 100).max(1);
        // Flush the previous run's dirty pages, so that they do not slow this run's syncs.
        rustix::fs::sync();
        let before = usage::cpu(&system.pids)?;
        let found = clients.run(scenario, &system.address, topic, records)?;
        let used = usage::cpu(&system.pids)?.saturating_sub(before);
        Ok((found, used.as_secs_f64() * 1e6 / records as f64))
    }
}

/// Creates the topic explicitly, because the systems' defaults differ.
fn create(kafka: &Kafka, row: &Row<'_>, scenario: &Scenario, topic: &str) -> Result<()> {
    let arguments = format!(
        "--bootstrap-server {} --create --topic {topic} --partitions {} --replication-factor {} --config flush.messages={}",
        row.system.address,
        scenario.partitions,
        scenario.brokers,
        if row.syncs { 1 } else { i64::MAX }
    );
    let arguments: Vec<_> = arguments.split(' ').collect();
    kafka.run("org.apache.kafka.tools.TopicCommand", &arguments)?;
    // Kafka creates partitions asynchronously. They exist once their end offsets can be read.
    if scenario.partitions > 1 {
        let arguments = ["--bootstrap-server", &row.system.address, "--topic", topic];
        kafka.run("org.apache.kafka.tools.GetOffsetShell", &arguments)?;
    }
    Ok(())
}
