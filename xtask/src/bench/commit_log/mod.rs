//! Brokers beside Kafka itself: the same machine, the same generator (Kafka's own), in turns.

mod peer;

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use clap::Args;
use quorate_world::commit_log::Kafka;

use super::out::Out;
use super::{probe, usage};
use peer::Peer;

/// Brokers of a CommitLog beside Kafka's, by Kafka's own producer and consumer.
#[derive(Debug, Args)]
#[command(
    after_help = "Wants Java 17 and Maven. Example:\n  cargo xtask bench commit-log --rounds 3"
)]
pub struct Bench {
    /// How often each cell is measured on each broker, in turns.
    #[arg(long, default_value_t = 2)]
    rounds: usize,
    /// A part of the records of each cell, in percent.
    #[arg(long, default_value_t = 100)]
    percent: u64,
    /// Where the report goes as well.
    #[arg(long)]
    output: Option<PathBuf>,
}

/// What is measured.
struct Cell {
    name: &'static str,
    /// Each of them keeps every partition.
    brokers: usize,
    partitions: u32,
    /// Bytes of a record, and how many there are.
    bytes: u64,
    records: u64,
    /// Records per second; none: as many as go.
    pace: Option<u64>,
    /// Of the producer, beside `acks=all`; none: the records of the cell before are consumed.
    settings: Option<&'static [&'static str]>,
}

const LARGE: Cell = Cell {
    name: "100 B, large batches",
    brokers: 1,
    partitions: 1,
    bytes: 100,
    records: 5_000_000,
    pace: None,
    settings: Some(&[
        "batch.size=262144",
        "linger.ms=5",
        "enable.idempotence=false",
    ]),
};

const CELLS: [Cell; 8] = [
    LARGE,
    Cell {
        name: "the same, consumed",
        settings: None,
        ..LARGE
    },
    Cell {
        name: "1 KiB, large batches",
        bytes: 1024,
        records: 500_000,
        ..LARGE
    },
    Cell {
        name: "100 B, idempotent",
        settings: Some(&[
            "batch.size=262144",
            "linger.ms=5",
            "enable.idempotence=true",
        ]),
        ..LARGE
    },
    Cell {
        name: "100 B, one a batch",
        records: 50_000,
        settings: Some(&["batch.size=0", "linger.ms=0", "enable.idempotence=false"]),
        ..LARGE
    },
    Cell {
        name: "100 B, 100,000/s",
        records: 1_500_000,
        pace: Some(100_000),
        settings: Some(&["linger.ms=1", "enable.idempotence=false"]),
        ..LARGE
    },
    Cell {
        name: "1,000 partitions",
        partitions: 1000,
        settings: Some(&["linger.ms=5", "enable.idempotence=false"]),
        ..LARGE
    },
    Cell {
        name: "100 B, three replicas",
        brokers: 3,
        ..LARGE
    },
];

/// Who is measured.
struct Row<'a> {
    name: &'static str,
    peer: &'a Peer,
    /// Whether what is acknowledged is on the disk.
    syncs: bool,
}

impl Bench {
    /// Runs it.
    pub fn run(&self) -> Result<()> {
        let release = crate::release_folder()?;
        let kafka = Kafka::get()?;
        let mut out = Out::default();
        out.line(&format!(
            "{} cores for brokers and clients, acks=all, Kafka {} as it comes and with a sync for each append; CPU of all brokers, RSS of the largest",
            std::thread::available_parallelism()?,
            Kafka::VERSION
        ))?;
        for cells in CELLS.chunk_by(|one, next| one.brokers == next.brokers) {
            // Beside the binaries: the same disk as a user's, and not a tmpfs.
            let folder = tempfile::Builder::new()
                .prefix("bench-")
                .tempdir_in(&release)?;
            let (folder, brokers) = (folder.path(), cells[0].brokers);
            out.line(&probe::fsync(folder, "before")?)?;
            let ours = Peer::ours(&release, folder, brokers)?;
            let theirs = Peer::from(kafka.start(folder, brokers)?);
            out.line(&format!(
                "{brokers} broker(s), from start to serving: ours {:.2} s, Kafka {:.2} s",
                ours.started_in.as_secs_f64(),
                theirs.started_in.as_secs_f64()
            ))?;
            let rows = [
                ("ours", &ours, true),
                ("Kafka", &theirs, false),
                ("Kafka, synced", &theirs, true),
            ];
            let rows = rows.map(|(name, peer, syncs)| Row { name, peer, syncs });
            self.compare(cells, &rows, &kafka, &mut out)?;
            out.line(&probe::fsync(folder, "after")?)?;
        }
        out.keep(self.output.as_deref())
    }

    fn compare(
        &self,
        cells: &[Cell],
        rows: &[Row<'_>],
        kafka: &Kafka,
        out: &mut Out,
    ) -> Result<()> {
        out.line(&format!(
            "{:<22} {:<14} {:>11} {:>7} {:>7} {:>9} {:>12} {:>7}",
            "what", "broker", "records/s", "p50 ms", "p99 ms", "p99.9 ms", "CPU us/rec", "RSS MB"
        ))?;
        for (number, cell) in cells.iter().enumerate() {
            // What is consumed is what was produced last.
            let number = number - usize::from(cell.settings.is_none());
            for round in 0..self.rounds {
                for row in rows {
                    let topic = format!("bench-{number}-{}", row.syncs);
                    if round == 0 && cell.settings.is_some() {
                        create(kafka, row, cell, &topic)?;
                    }
                    out.line(&self.measure(cell, kafka, row, &topic)?)?;
                }
            }
        }
        Ok(())
    }

    fn measure(&self, cell: &Cell, kafka: &Kafka, row: &Row<'_>, topic: &str) -> Result<String> {
        let records = (cell.records * self.percent / 100).max(1);
        let peer = row.peer;
        let before = usage::cpu(&peer.pids)?;
        let found = match cell.settings {
            Some(settings) => {
                let load = Produced {
                    topic,
                    records,
                    bytes: cell.bytes,
                    pace: cell.pace,
                    settings,
                };
                load.run(kafka, peer)?
            }
            None => consume(kafka, peer, topic, records)?,
        };
        let used = usage::cpu(&peer.pids)?.saturating_sub(before);
        let [p50, p99, p999] = found
            .latencies
            .map(|ms| ms.map_or_else(|| "-".to_owned(), |ms| format!("{ms:.0}")));
        Ok(format!(
            "{:<22} {:<14} {:>11.0} {p50:>7} {p99:>7} {p999:>9} {:>12.2} {:>7.0}",
            cell.name,
            row.name,
            found.per_second,
            used.as_secs_f64() * 1e6 / records as f64,
            usage::rss_max(&peer.pids)? as f64 / 1e6
        ))
    }
}

/// The same topic for all: what each would make by itself differs.
fn create(kafka: &Kafka, row: &Row<'_>, cell: &Cell, topic: &str) -> Result<()> {
    let arguments = format!(
        "--bootstrap-server {} --create --topic {topic} --partitions {} --replication-factor {} --config flush.messages={}",
        row.peer.address,
        cell.partitions,
        cell.brokers,
        if row.syncs { 1 } else { i64::MAX }
    );
    let arguments: Vec<_> = arguments.split(' ').collect();
    kafka.run("org.apache.kafka.tools.TopicCommand", &arguments)?;
    // Kafka makes the partitions after it has answered, and tells where they end when they are there.
    if cell.partitions > 1 {
        let arguments = ["--bootstrap-server", &row.peer.address, "--topic", topic];
        kafka.run("org.apache.kafka.tools.GetOffsetShell", &arguments)?;
    }
    Ok(())
}

/// What a generator says in the end.
struct Found {
    per_second: f64,
    /// p50, p99 and p99.9, in whole milliseconds.
    latencies: [Option<f64>; 3],
}

struct Produced<'a> {
    topic: &'a str,
    records: u64,
    bytes: u64,
    pace: Option<u64>,
    settings: &'a [&'a str],
}

impl Produced<'_> {
    fn run(&self, kafka: &Kafka, peer: &Peer) -> Result<Found> {
        let pace = self.pace.map_or("-1".to_owned(), |pace| pace.to_string());
        let numbers = [self.records.to_string(), self.bytes.to_string(), pace];
        let mut arguments = vec!["--topic", self.topic, "--num-records", &numbers[0]];
        arguments.extend(["--record-size", &numbers[1], "--throughput", &numbers[2]]);
        arguments.extend(["--bootstrap-server", &peer.address]);
        // Where latency is claimed, that of a generator which has only begun is left out.
        let warming = (self.records / 3).to_string();
        if self.pace.is_some() {
            arguments.extend(["--warmup-records", &warming]);
        }
        arguments.extend(["--command-property", "acks=all"]);
        arguments.extend(self.settings);
        let said = kafka.run("org.apache.kafka.tools.ProducerPerformance", &arguments)?;
        // It ends well whatever was refused.
        let all = format!("{} records sent", self.records);
        ensure!(said.lines().any(|line| line.starts_with(&all)), "{said}");
        let last = said.lines().rfind(|line| line.contains("99.9th"));
        let last = last.with_context(|| said.clone())?;
        // `N records sent, N records/sec (N MB/sec), N ms avg latency, N ms max latency, N ms 50th, ...`
        let before = |word: &str| -> Result<f64> {
            let (before, _) = last.split_once(word).with_context(|| last.to_owned())?;
            let number = before.trim_end().rsplit([' ', '(']).next().unwrap_or("");
            number.parse().with_context(|| last.to_owned())
        };
        Ok(Found {
            per_second: before("records/sec")?,
            latencies: [before("ms 50th")?, before("ms 99th")?, before("ms 99.9th")?].map(Some),
        })
    }
}

fn consume(kafka: &Kafka, peer: &Peer, topic: &str, records: u64) -> Result<Found> {
    let records = records.to_string();
    let arguments = [
        "--bootstrap-server",
        &peer.address,
        "--topic",
        topic,
        "--num-records",
        &records,
        "--timeout",
        "60000",
    ];
    let said = kafka.run("org.apache.kafka.tools.ConsumerPerformance", &arguments)?;
    // A table of one line: the last column is records per second, without the time that the group took to form.
    let last = said.lines().rfind(|line| line.matches(',').count() > 8);
    let per_second = last.and_then(|line| line.rsplit(',').next()?.trim().parse().ok());
    Ok(Found {
        per_second: per_second.with_context(|| said.clone())?,
        latencies: [None; 3],
    })
}
