//! CPU per event and memory on a backlog of Nexmark events, exactly once.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use quorate_kafka::apis::OffsetFetchRequest;
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::fetch::{fetch, for_each_record, topic_cursors};
use quorate_kind_clients::commit_log::producer::Producer;
use serde_json::Value;

use super::cluster::Cluster;
use super::events::{Events, MAX_EVENTS};
use super::flink::{self, Flink};
use super::queries::{QUERIES, Query};
use crate::output::Output;
use crate::usage;

const BATCH: u64 = 2000;
/// Flink takes many minutes for q7.
const FLINK_DEADLINE: Duration = Duration::from_secs(3600);

#[derive(Debug, Args)]
pub struct NexmarkOptions {
    /// The queries of `nexmark`.
    #[arg(long, value_delimiter = ',', value_parser = QUERIES.map(|query| query.name), default_values = QUERIES.map(|query| query.name))]
    queries: Vec<String>,
    /// Number of events that each query reads.
    #[arg(long, default_value_t = 1_500_000, value_parser = value_parser!(u64).range(200_000..MAX_EVENTS))]
    events: u64,
    /// Run `nexmark` without Flink.
    #[arg(long)]
    no_peer: bool,
    /// Flink's state backend.
    #[arg(long, default_value = "rocksdb", value_parser = ["rocksdb", "hashmap"], conflicts_with = "no_peer")]
    flink_state: String,
}

struct Measurement {
    events: u64,
    cpu: Duration,
    elapsed: Duration,
    peak_bytes: u64,
}

impl Measurement {
    fn micros_per_event(&self) -> f64 {
        self.cpu.as_secs_f64() * 1e6 / self.events as f64
    }

    fn describe(&self) -> String {
        let rate = self.events as f64 / self.elapsed.as_secs_f64();
        format!(
            "{:5.2} µs/event, {rate:7.0} events/s, {:4} MiB",
            self.micros_per_event(),
            self.peak_bytes >> 20
        )
    }
}

impl NexmarkOptions {
    pub fn run(&self, cluster: &Cluster, out: &mut Output) -> Result<()> {
        self.produce(cluster)?;
        out.line(&format!(
            "{} events, exactly once; CPU and peak RSS of a new worker over its whole job",
            self.events
        ))?;
        let queries: Vec<_> = QUERIES
            .iter()
            .filter(|query| self.queries.iter().any(|name| name == query.name))
            .collect();
        let mut flink = (!self.no_peer)
            .then(|| Flink::start(cluster, &self.flink_state))
            .transpose()?;
        if let Some(flink) = &mut flink {
            out.line(&format!(
                "Flink {} ({}) in one JVM after a warm-up job; CPU without the first third of each job and without the JIT compiler",
                flink::VERSION, self.flink_state
            ))?;
            self.run_flink(cluster, flink, queries[0], "warm-up")?;
        }
        for query in queries {
            let (name, ours) = (query.name, self.run_ours(cluster, query)?);
            out.line(&format!("{name:9} ours  {}", ours.describe()))?;
            let Some(flink) = &mut flink else { continue };
            let run = format!("flink-{name}");
            let theirs = self.run_flink(cluster, flink, query, &run)?;
            let (actual, expected) = (digest(cluster, name)?, digest(cluster, &run)?);
            ensure!(
                actual == expected && actual.0 > 0,
                "{name}: rows and digest are {actual:?}, and Flink's are {expected:?}"
            );
            out.line(&format!(
                "{name:9} Flink {}; ours takes {:.2} of the CPU and {:.2} of the memory; {} equal rows",
                theirs.describe(), ours.micros_per_event() / theirs.micros_per_event(), ours.peak_bytes as f64 / theirs.peak_bytes as f64, actual.0
            ))?;
        }
        Ok(())
    }

    fn produce(&self, cluster: &Cluster) -> Result<()> {
        let (mut client, mut events) = (cluster.client(), Events::new());
        let mut producer = Producer::open(&mut client, "events")?;
        for first in (0..self.events).step_by(BATCH as usize) {
            let values: Vec<_> = (first..self.events.min(first + BATCH))
                .map(|index| events.event(index))
                .collect();
            producer.write(
                0,
                &Vec::from_iter(values.iter().map(|value| (None, Some(value.as_bytes())))),
            )?;
        }
        Ok(())
    }

    fn run_ours(&self, cluster: &Cluster, query: &Query) -> Result<Measurement> {
        let worker = cluster.apply(query.name, &query.script(&cluster.broker, query.name), 1)?;
        cluster.await_job(&worker, &|job| job["attempt"].as_u64() > Some(0))?;
        let started = Instant::now();
        cluster.await_job(&worker, &|job| job["phase"] == "Finished")?;
        let measurement = Measurement {
            events: self.events,
            cpu: usage::cpu(&[worker.pid])?,
            elapsed: started.elapsed(),
            peak_bytes: usage::rss_peak(worker.pid)?,
        };
        cluster.delete(query.name)?;
        Ok(measurement)
    }

    /// Measures from the checkpoint that commits a third of the offsets. Flink has read further by
    /// then, which is in its favour.
    fn run_flink(
        &self,
        cluster: &Cluster,
        flink: &mut Flink,
        query: &Query,
        run: &str,
    ) -> Result<Measurement> {
        let (mut client, submitted, mut warm, mut peak_bytes) =
            (cluster.client(), Instant::now(), None, 0);
        flink.submit(&query.script(&cluster.broker, run))?;
        while !flink.has_finished()? {
            ensure!(
                submitted.elapsed() < FLINK_DEADLINE,
                "Flink does not finish {run}"
            );
            peak_bytes = peak_bytes.max(usage::rss_max(&[flink.pid()])?);
            if warm.is_none() {
                let offset = committed_offset(&mut client, run)?;
                if (self.events / 3..self.events * 9 / 10).contains(&offset) {
                    warm = Some((offset, flink.cpu()?, Instant::now()));
                }
            }
        }
        let (offset, cpu, since) =
            warm.context("Flink took too few checkpoints; raise --events")?;
        Ok(Measurement {
            events: self.events - offset,
            cpu: flink.cpu()? - cpu,
            elapsed: since.elapsed(),
            peak_bytes,
        })
    }
}

fn committed_offset(client: &mut Client, group: &str) -> Result<u64> {
    let request = OffsetFetchRequest {
        group: group.into(),
        ..Default::default()
    };
    let topics = client.request_any(7, &request)?.topics;
    Ok(topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|partition| partition.offset.max(0) as u64)
        .sum())
}

/// The number of committed rows, and a hash that ignores their order and the notation of numbers.
fn digest(cluster: &Cluster, topic: &str) -> Result<(u64, u64)> {
    let (mut client, mut rows, mut sum) = (cluster.client(), 0, 0u64);
    let mut cursors = topic_cursors(&mut client, topic)?;
    while cursors.iter().any(|cursor| cursor.next < cursor.end) {
        fetch(&mut client, &mut cursors, 50, |_, batch| {
            for_each_record(batch, |record| {
                let row: Value = str::from_utf8(record.value.context("a tombstone")?)?.parse()?;
                let mut hasher = DefaultHasher::new();
                for value in row.as_object().context("not an object")?.values() {
                    match value.as_f64() {
                        Some(number) => hasher.write_u64(number.to_bits()),
                        None => value.hash(&mut hasher),
                    }
                }
                (rows, sum) = (rows + 1, sum.wrapping_add(hasher.finish()));
                Ok(())
            })
        })?;
    }
    Ok((rows, sum))
}
