//! Scenarios on three GeoStore regions with delayed links: the time to converge, and concurrent writers on one key.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use fastrand::Rng;
use hdrhistogram::Histogram;
use quorate_net_client::redis::Connection;
use tokio::time::{interval, sleep, timeout};

use super::cluster::{REGIONS, Setup, poll};
use super::proxy::Link;
use super::workload::{BackgroundWrites, positive};
use crate::load::{Client, Load, Pace, Report};
use crate::output::Output;

/// The interval between a region's timed writes.
const PROBE_INTERVAL: Duration = Duration::from_millis(10);
/// The pause between the reads that detect them.
const READ_INTERVAL: Duration = Duration::from_millis(1);
/// An update that has not reached every region after this long counts as lost.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(30);
const BACKGROUND_KEYS: u64 = 100_000;
const HOT_KEY: &str = "hot";

/// The time from sending a write in one region until all three regions return it.
#[derive(Clone, Debug, Args)]
pub struct Convergence {
    /// One-way delay between regions, in milliseconds.
    #[arg(long, default_value_t = 100, value_parser = positive())]
    delay_ms: u64,
    /// Other writes per second, over all regions.
    #[arg(long, default_value_t = 3000)]
    write_rate: u64,
    /// Duration in seconds.
    #[arg(long, default_value_t = 15, value_parser = positive())]
    seconds: u64,
}

impl Convergence {
    /// Runs the scenario. Each region increments a counter of its own, so a value of n shows that its first n writes are visible.
    pub async fn run(&self, setup: Setup<'_>, out: &mut Output) -> Result<()> {
        let delay = Duration::from_millis(self.delay_ms);
        let members = setup.start_all(Link::Delayed(delay)).await?;
        let addresses: Vec<_> = members.iter().map(|it| it.address.clone()).collect();
        let writes = BackgroundWrites::start(&addresses, BACKGROUND_KEYS, self.write_rate).await?;
        let count = (self.seconds * 1000 / PROBE_INTERVAL.as_millis() as u64) as usize;
        let (mut writers, mut readers) = (Vec::new(), Vec::new());
        for (address, region) in addresses.iter().zip(REGIONS) {
            let (writer, reader) = (Connection::open(address), Connection::open(address));
            writers.push(tokio::spawn(send_probes(writer.await?, region, count)));
            readers.push(tokio::spawn(observe_probes(reader.await?, count)));
        }
        let (mut sent, mut seen) = (Vec::new(), Vec::new());
        for writer in writers {
            sent.push(writer.await??);
        }
        for reader in readers {
            let observed = timeout(CONVERGENCE_TIMEOUT, reader).await;
            seen.push(observed.context("a write did not reach every region")???);
        }
        let rate = writes.stop()?;
        let mut times = Histogram::<u64>::new(4)?;
        for (origin, sent) in sent.iter().enumerate() {
            for (number, sent) in sent.iter().enumerate() {
                let last = seen.iter().map(|region| region[origin][number]).max();
                times.record((last.context("no regions")? - *sent).as_micros() as u64)?;
            }
        }
        let ms = |quantile| times.value_at_quantile(quantile) as f64 / 1000.0;
        out.line(&format!(
            "convergence: 3 regions, {delay:?} one way, {} timed writes among {rate:.0} others per second\n\
             min {:.1} ms, p50 {:.1} ms, p99 {:.1} ms, max {:.1} ms",
            times.len(),
            ms(0.0),
            ms(0.5),
            ms(0.99),
            ms(1.0)
        ))
    }
}

/// Increments a counter `count` times, and returns when each increment was sent.
async fn send_probes(mut connection: Connection, key: &str, count: usize) -> Result<Vec<Instant>> {
    let (mut sent, mut ticks) = (Vec::new(), interval(PROBE_INTERVAL));
    while sent.len() < count {
        // The scheduled time, so that a stalled member cannot hide its stall by delaying the writes.
        sent.push(ticks.tick().await.into_std());
        connection.push(&[b"INCR", key.as_bytes()]);
        connection.flush().await?;
    }
    Ok(sent)
}

/// Returns when each increment of each region's counter was first read.
async fn observe_probes(mut connection: Connection, count: usize) -> Result<[Vec<Instant>; 3]> {
    let mut seen = REGIONS.map(|_| Vec::new());
    while seen.iter().any(|times| times.len() < count) {
        for (times, value) in seen.iter_mut().zip(connection.counters(&REGIONS).await?) {
            ensure!(value as usize >= times.len(), "a counter went backwards");
            times.resize(value as usize, Instant::now());
        }
        sleep(READ_INTERVAL).await;
    }
    Ok(seen)
}

/// Many clients in three regions increment one key. Fails unless every region ends at the number of acknowledged increments.
#[derive(Clone, Debug, Args)]
pub struct Contention {
    /// Number of connections, each with one increment in flight.
    #[arg(long, default_value_t = 1000, value_parser = positive())]
    writers: u64,
    /// One-way delay between regions, in milliseconds.
    #[arg(long, default_value_t = 100, value_parser = positive())]
    delay_ms: u64,
    /// Duration in seconds.
    #[arg(long, default_value_t = 10, value_parser = positive())]
    seconds: u64,
}

/// A client that increments the shared key.
struct Incrementer {
    connection: Connection,
    acknowledged: Arc<AtomicU64>,
}

impl Client for Incrementer {
    async fn request(&mut self, _: &mut Rng) -> Result<bool> {
        self.connection.push(&[b"INCR", HOT_KEY.as_bytes()]);
        self.connection.flush().await?;
        self.acknowledged.fetch_add(1, Relaxed);
        Ok(true)
    }
}

impl Contention {
    /// Runs the scenario.
    pub async fn run(&self, setup: Setup<'_>, out: &mut Output) -> Result<()> {
        let delay = Duration::from_millis(self.delay_ms);
        let members = setup.start_all(Link::Delayed(delay)).await?;
        let (acknowledged, mut clients) = (Arc::new(AtomicU64::new(0)), Vec::new());
        for member in members.iter().cycle().take(self.writers as usize) {
            clients.push(Incrementer {
                connection: Connection::open(&member.address).await?,
                acknowledged: Arc::clone(&acknowledged),
            });
        }
        let load = Load {
            what: "INCR",
            pace: Pace::Closed,
            time: Duration::from_secs(self.seconds),
        };
        let pids = members.iter().map(|member| member.process.pid());
        let pids = pids.collect::<Result<Vec<_>>>()?;
        let report = load.run(clients, &pids).await?;
        let (expected, ended) = (acknowledged.load(Relaxed), Instant::now());
        for (member, region) in members.iter().zip(REGIONS) {
            let (mut connection, mut value) = (Connection::open(&member.address).await?, 0);
            let has_all = async || {
                value = connection.counters(&[HOT_KEY]).await?[0];
                Ok(value >= expected || ended.elapsed() > CONVERGENCE_TIMEOUT)
            };
            poll(READ_INTERVAL, has_all).await?;
            ensure!(
                value == expected,
                "{region} reads {value} after {expected} acknowledged increments"
            );
        }
        out.line(&format!(
            "contention: one key, 3 regions, {delay:?} one way\n{}\n{}\n\
             every region reads all {expected} acknowledged increments",
            Report::header(),
            report.line()
        ))
    }
}
