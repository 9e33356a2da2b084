//! The benchmarks' load generator: clients with one request in flight each, in a closed or open loop.

use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::Result;
use fastrand::Rng;
use hdrhistogram::Histogram;

use super::usage;

/// A kind's client, on a connection of its own.
pub trait Client: Send + 'static {
    /// Sends one request, waits for the response, and returns whether it succeeded.
    fn request(&mut self, rng: &mut Rng) -> impl Future<Output = Result<bool>> + Send;
}

/// When the next request is sent.
#[derive(Clone, Copy, Debug)]
pub enum Pace {
    /// Closed loop: as soon as the previous response arrives.
    Closed,
    /// Open loop: on a schedule. A late request is measured from its scheduled time, which avoids coordinated omission.
    Open {
        /// Requests per second over all clients.
        per_second: f64,
    },
}

/// A run.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// The operation's name.
    pub what: &'static str,
    pub pace: Pace,
    pub time: Duration,
}

/// The results of a run.
pub struct Report {
    load: Load,
    elapsed: Duration,
    clients: usize,
    latency_us: Histogram<u64>,
    failed: u64,
    /// The members' total CPU and largest RSS in bytes, if their pids are known.
    used: Option<(Duration, u64)>,
}

const WARM_UP: Duration = Duration::from_millis(500);

impl Load {
    /// Runs the load with these clients, and watches these processes.
    pub async fn run(self, clients: Vec<impl Client>, pids: &[i32]) -> Result<Report> {
        let count = clients.len();
        let start = Instant::now() + WARM_UP;
        let end = start + self.time;
        let tasks: Vec<_> = clients
            .into_iter()
            .enumerate()
            .map(|(number, client)| {
                let turn = Worker {
                    number,
                    of: count,
                    pace: self.pace,
                    start,
                    end,
                };
                tokio::spawn(turn.run(client))
            })
            .collect();
        tokio::time::sleep_until(start.into()).await;
        let cpu_before = cpu(pids).await?;
        tokio::time::sleep_until(end.into()).await;
        let mut used = cpu(pids).await?.saturating_sub(cpu_before);
        let mut latency_us = Histogram::new(3)?;
        let mut failed = 0;
        for task in tasks {
            let (one, bad) = task.await??;
            latency_us.add(one)?;
            failed += bad;
        }
        let mut elapsed = self.time;
        // An overloaded system answers the scheduled requests long after the end.
        if matches!(self.pace, Pace::Open { .. }) {
            used = cpu(pids).await?.saturating_sub(cpu_before);
            elapsed = start.elapsed();
        }
        Ok(Report {
            elapsed,
            load: self,
            clients: count,
            latency_us,
            failed,
            used: match pids {
                [] => None,
                pids => Some((used, usage::rss_max(pids)?)),
            },
        })
    }
}

/// The servers' CPU time. Reading a JVM's many threads on the runtime would delay the clients.
async fn cpu(pids: &[i32]) -> Result<Duration> {
    let pids = pids.to_vec();
    tokio::task::spawn_blocking(move || usage::cpu_without_jit(&pids)).await?
}

/// One client's part in a run.
struct Worker {
    number: usize,
    of: usize,
    pace: Pace,
    start: Instant,
    end: Instant,
}

impl Worker {
    async fn run(self, mut client: impl Client) -> Result<(Histogram<u64>, u64)> {
        let mut rng = Rng::with_seed(self.number as u64);
        let mut latency = Histogram::<u64>::new(3)?;
        let mut failed = 0;
        let mut sent = 0u64;
        loop {
            let mut from = Instant::now();
            if let Pace::Open { per_second } = self.pace {
                let every = self.of as f64 / per_second;
                let phase = self.number as f64 / per_second;
                from = self.start - WARM_UP + Duration::from_secs_f64(phase + every * sent as f64);
                tokio::time::sleep_until(from.into()).await;
            }
            if from >= self.end {
                return Ok((latency, failed));
            }
            sent += 1;
            let ok = client.request(&mut rng).await?;
            // Every request sent within the run is awaited, so that the slowest count too.
            if from >= self.start {
                if ok {
                    latency.record(from.elapsed().as_micros() as u64)?;
                } else {
                    failed += 1;
                }
            }
        }
    }
}

impl Report {
    /// Responses per second.
    pub fn per_second(&self) -> f64 {
        self.latency_us.len() as f64 / self.elapsed.as_secs_f64()
    }

    /// A quantile of the latency, in milliseconds.
    pub fn latency_ms(&self, quantile: f64) -> f64 {
        self.latency_us.value_at_quantile(quantile) as f64 / 1000.0
    }

    /// The members' CPU time per response in microseconds, if their pids are known.
    pub fn cpu_us(&self) -> Option<f64> {
        let (cpu, _) = self.used?;
        Some(cpu.as_secs_f64() * 1e6 / self.latency_us.len().max(1) as f64)
    }

    /// The column headers of [`Report::line`].
    pub fn header() -> String {
        format!(
            "{:<6} {:<7} {:>7} {:>9} {:>8} {:>8} {:>8} {:>11} {:>9} {:>6}",
            "what",
            "loop",
            "clients",
            "per s",
            "p50 ms",
            "p99 ms",
            "max ms",
            "CPU us/op",
            "RSS MB",
            "failed"
        )
    }

    /// One line of the report: CPU is all members' together, RSS the largest of them.
    pub fn line(&self) -> String {
        let rss = self.used.map(|(_, rss)| rss as f64 / 1e6);
        let [cpu, rss] = [self.cpu_us(), rss]
            .map(|figure| figure.map_or_else(|| "-".to_owned(), |it| format!("{it:.1}")));
        let pace = match self.load.pace {
            Pace::Closed => "closed".to_owned(),
            Pace::Open { per_second } => format!("{per_second:.0}/s"),
        };
        format!(
            "{:<6} {:<7} {:>7} {:>9.0} {:>8.2} {:>8.2} {:>8.2} {:>11} {:>9} {:>6}",
            self.load.what,
            pace,
            self.clients,
            self.per_second(),
            self.latency_ms(0.5),
            self.latency_ms(0.99),
            self.latency_us.max() as f64 / 1000.0,
            cpu,
            rss,
            self.failed
        )
    }
}
