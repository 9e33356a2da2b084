//! The time from an event's scheduled send to the consumption of its result, under open-loop load.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::fetch::{fetch, for_each_record, topic_cursors};
use quorate_kind_clients::commit_log::producer::Producer;

use super::cluster::{Cluster, DEADLINE};
use crate::output::Output;
use crate::usage;

const KEYS: u64 = 10_000;
const WARM_UP_SECONDS: u64 = 3;
const MAX_BATCH: u64 = 5000;
/// How long the producer collects events, at least.
const LINGER: Duration = Duration::from_millis(1);

#[derive(Debug, Args)]
pub struct LatencyOptions {
    /// The events per second of `latency`.
    #[arg(long, value_delimiter = ',', default_values = ["10000", "100000"], value_parser = value_parser!(u64).range(1..=1_000_000))]
    rates: Vec<u64>,
    /// Duration of each measurement of `latency`, in seconds.
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u64).range(1..=300))]
    seconds: u64,
}

impl LatencyOptions {
    pub fn run(&self, cluster: &Cluster, out: &mut Output) -> Result<()> {
        out.line(&format!(
            "GROUP BY over {KEYS} keys, at least once; a result has passed the broker twice"
        ))?;
        for (round, &rate) in self.rates.iter().enumerate() {
            let [direct, input, output] =
                ["direct", "input", "output"].map(|name| format!("{name}{round}"));
            for topic in [&direct, &input, &output] {
                Producer::open(&mut cluster.client(), topic)?;
            }
            out.line(&format!(
                "{rate:7}/s, the broker alone: {}",
                self.measure(cluster, rate, &direct, &direct)?
            ))?;
            let sql = format!(
                "CREATE TABLE events (k BIGINT, id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{input}', 'format' = 'json',
                   'scan.startup.mode' = 'earliest-offset');
                 CREATE TABLE results (k BIGINT, n BIGINT, id BIGINT, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'upsert-kafka',
                   'topic' = '{output}', 'key.format' = 'json', 'value.format' = 'json', 'sink.delivery-guarantee' = 'at-least-once');
                 INSERT INTO results SELECT k, COUNT(*), MAX(id) FROM events GROUP BY k"
            );
            let worker = cluster.apply(&output, &sql, 1)?;
            cluster.await_job(&worker, &|job| job["lastCheckpoint"].is_object())?;
            let before = usage::cpu(&[worker.pid])?;
            let latency = self.measure(cluster, rate, &input, &output)?;
            let cores = (usage::cpu(&[worker.pid])? - before).as_secs_f64()
                / (WARM_UP_SECONDS + self.seconds) as f64;
            out.line(&format!(
                "{rate:7}/s, through the job:  {latency}; the worker uses {cores:.2} cores"
            ))?;
            cluster.delete(&output)?;
        }
        Ok(())
    }

    fn measure(&self, cluster: &Cluster, rate: u64, input: &str, output: &str) -> Result<String> {
        let schedule = Schedule {
            start: Instant::now(),
            rate,
            events: rate * (WARM_UP_SECONDS + self.seconds),
        };
        let (client, output) = (cluster.client(), output.to_owned());
        let consumer = std::thread::spawn(move || schedule.consume(client, &output));
        schedule.produce(cluster.client(), input)?;
        let mut micros = consumer.join().expect("the consumer does not panic")?;
        micros.sort_unstable();
        let [p50, p99, max] =
            [50, 99, 100].map(|percent| micros[(micros.len() - 1) * percent / 100] as f64 / 1000.0);
        Ok(format!("p50 {p50:.1} ms, p99 {p99:.1} ms, max {max:.1} ms"))
    }
}

/// Event `id` is due `id / rate` seconds after the start.
#[derive(Clone, Copy)]
struct Schedule {
    start: Instant,
    rate: u64,
    events: u64,
}

impl Schedule {
    fn micros(self) -> u64 {
        self.start.elapsed().as_micros() as u64
    }

    fn produce(self, mut client: Client, topic: &str) -> Result<()> {
        let (mut producer, mut sent) = (Producer::open(&mut client, topic)?, 0);
        while sent < self.events {
            let round = Instant::now();
            let due = (self.micros() * self.rate / 1_000_000)
                .min(sent + MAX_BATCH)
                .min(self.events);
            let values: Vec<_> = (sent..due)
                .map(|id| format!(r#"{{"k":{},"id":{id}}}"#, id % KEYS))
                .collect();
            if due > sent {
                producer.write(
                    0,
                    &Vec::from_iter(values.iter().map(|value| (None, Some(value.as_bytes())))),
                )?;
            }
            sent = due;
            std::thread::sleep(LINGER.saturating_sub(round.elapsed()));
        }
        Ok(())
    }

    /// The latency of each event after the warm-up, in microseconds.
    fn consume(self, mut client: Client, topic: &str) -> Result<Vec<u64>> {
        let (mut cursors, mut received) = (topic_cursors(&mut client, topic)?, 0);
        let mut latencies = Vec::with_capacity(self.events as usize);
        while received < self.events {
            ensure!(
                self.start.elapsed() < DEADLINE,
                "only {received} results arrived"
            );
            fetch(&mut client, &mut cursors, 500, |_, batch| {
                let now = self.micros();
                for_each_record(batch, |record| {
                    let id = last_number(record.value.context("a tombstone")?);
                    if id >= self.rate * WARM_UP_SECONDS {
                        latencies.push(now - id * 1_000_000 / self.rate);
                    }
                    received += 1;
                    Ok(())
                })
            })?;
        }
        Ok(latencies)
    }
}

/// The number before the closing brace. A JSON parser would take CPU from the measured processes.
fn last_number(object: &[u8]) -> u64 {
    let (mut rest, mut number, mut unit) = (&object[..object.len() - 1], 0, 1);
    while let [before @ .., digit @ b'0'..=b'9'] = rest {
        (rest, number, unit) = (before, number + unit * u64::from(*digit - b'0'), unit * 10);
    }
    number
}
