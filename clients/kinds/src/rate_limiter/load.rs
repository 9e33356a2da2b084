//! Open-loop HTTP load: Poisson arrivals that do not wait for earlier responses.
//!
//! It writes HTTP/1.1 itself, so that it leaves the CPU to Envoy in an unoptimised build.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_wire::rate_limiter::ATTEMPT_HEADER;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

/// A traffic pattern.
pub struct Load {
    /// The gateways, each with its share of the requests.
    pub gateways: Vec<(SocketAddr, f64)>,
    /// The paths, each with its share of the requests.
    pub paths: Vec<(&'static str, f64)>,
    /// Consecutive phases, as seconds and requests per second.
    pub phases: Vec<(f64, f64)>,
    /// How long a client waits for one attempt.
    pub timeout: Duration,
    /// Attempts per request. A client retries any failure at once.
    pub attempts: u32,
}

/// The result of one request.
pub struct Sample {
    /// When it was due, in seconds since the start.
    pub at: f64,
    pub path: &'static str,
    /// The last attempt's status. `None` after a timeout or a connection error.
    pub status: Option<u16>,
    /// The time for all attempts.
    pub latency: Duration,
}

/// Statistics over some samples.
#[derive(Debug)]
pub struct Summary {
    /// Requests sent.
    pub sent: usize,
    /// Requests that got 503.
    pub shed: usize,
    /// The share that got 200 in time.
    pub served: f64,
    /// Those requests per second.
    pub goodput: f64,
    /// Their latencies, sorted.
    latencies: Vec<Duration>,
}

impl Summary {
    /// Summarises the requests that were due in a range of seconds, and whose path has this prefix.
    pub fn of(samples: &[Sample], seconds: Range<f64>, prefix: &str) -> Self {
        let all = samples
            .iter()
            .filter(|it| seconds.contains(&it.at) && it.path.starts_with(prefix));
        let with_status = |status| all.clone().filter(move |it| it.status == Some(status));
        let mut latencies = Vec::from_iter(with_status(200).map(|it| it.latency));
        latencies.sort();
        let sent = all.clone().count();
        Self {
            sent,
            shed: with_status(503).count(),
            served: latencies.len() as f64 / sent.max(1) as f64,
            goodput: latencies.len() as f64 / (seconds.end - seconds.start),
            latencies,
        }
    }

    /// A latency percentile of the served requests in milliseconds, or `-` if there are none.
    pub fn percentile_ms(&self, percent: usize, decimals: usize) -> String {
        let latency = self.latencies.get(self.latencies.len() * percent / 100);
        latency.map_or("-".into(), |it| {
            format!("{:.decimals$}", it.as_secs_f64() * 1e3)
        })
    }
}

impl Load {
    /// Sends all requests, and waits for their results.
    pub async fn run(&self) -> Vec<Sample> {
        let pools = self.gateways.iter().map(|&(address, share)| {
            (
                Arc::new(Pool {
                    address,
                    idle: Mutex::default(),
                }),
                share,
            )
        });
        let pools = Vec::from_iter(pools);
        let (started, mut random) = (Instant::now(), fastrand::Rng::with_seed(1));
        let (mut requests, mut samples) = (JoinSet::new(), Vec::new());
        let (mut at, mut end, limit, attempts) = (0.0, 0.0, self.timeout, self.attempts);
        for (seconds, rate) in &self.phases {
            end += seconds;
            while at < end {
                sleep_until(started + Duration::from_secs_f64(at)).await;
                let (pool, path) = (
                    Arc::clone(choose(&pools, &mut random)),
                    *choose(&self.paths, &mut random),
                );
                let sent = Instant::now();
                requests.spawn(async move {
                    let mut status = None;
                    for attempt in 1..=attempts {
                        status = timeout(limit, pool.get(path, attempt)).await.ok().flatten();
                        if status == Some(200) {
                            break;
                        }
                    }
                    Sample {
                        at,
                        path,
                        status,
                        latency: sent.elapsed(),
                    }
                });
                while let Some(sample) = requests.try_join_next() {
                    samples.push(sample.expect("a request does not panic"));
                }
                at -= (1.0 - random.f64()).ln() / rate;
            }
        }
        samples.extend(requests.join_all().await);
        samples
    }
}

fn choose<'a, T>(shares: &'a [(T, f64)], random: &mut fastrand::Rng) -> &'a T {
    let mut left = random.f64();
    let found = shares.iter().find(|(_, share)| {
        left -= share;
        left < 0.0
    });
    &found.unwrap_or(&shares[0]).0
}

/// The idle connections to one gateway.
struct Pool {
    address: SocketAddr,
    idle: Mutex<Vec<TcpStream>>,
}

impl Pool {
    async fn get(&self, path: &str, attempt: u32) -> Option<u16> {
        let idle = self.idle.lock().ok()?.pop();
        let mut stream = match idle {
            Some(stream) => stream,
            None => TcpStream::connect(self.address).await.ok()?,
        };
        let request =
            format!("GET {path} HTTP/1.1\r\nhost: shop\r\n{ATTEMPT_HEADER}: {attempt}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.ok()?;
        let mut response = Vec::with_capacity(1024);
        loop {
            stream
                .read_buf(&mut response)
                .await
                .ok()
                .filter(|read| *read > 0)?;
            if let Some(status) = complete_status(&response) {
                self.idle.lock().ok()?.push(stream);
                return Some(status);
            }
        }
    }
}

/// The status of a response from Envoy, once all of it has arrived.
fn complete_status(response: &[u8]) -> Option<u16> {
    let (head, body) = str::from_utf8(response).ok()?.split_once("\r\n\r\n")?;
    let is_complete = match head.split_once("content-length: ") {
        Some((_, rest)) => rest.lines().next()?.parse() == Ok(body.len()),
        None => body.ends_with("0\r\n\r\n"),
    };
    head.get(9..12)?.parse().ok().filter(|_| is_complete)
}
