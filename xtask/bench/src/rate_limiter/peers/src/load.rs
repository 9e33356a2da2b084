//! The RateLimiter benchmark's gRPC load generator: each client has one call in flight, in a closed or open loop.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use hdrhistogram::Histogram;
use serde_json::json;
use tokio::sync::Semaphore;
use tonic::transport::{Channel, Endpoint};

use crate::batch::RateLimitBatchRequest;
use crate::batch::rate_limit_batch_service_client::RateLimitBatchServiceClient;
use crate::envoy::rate_limit_descriptor::Entry;
use crate::envoy::rate_limit_response::Code;
use crate::envoy::rate_limit_service_client::RateLimitServiceClient;
use crate::envoy::{RateLimitDescriptor, RateLimitRequest, RateLimitResponse};

/// Load settings.
#[derive(Clone, Debug, clap::Args)]
pub struct Load {
    /// The servers, used round-robin.
    #[arg(long, value_delimiter = ',')]
    addresses: Vec<SocketAddr>,
    #[arg(long, default_value_t = 50)]
    clients: usize,
    /// Connections per server.
    #[arg(long, default_value_t = 4)]
    connections: usize,
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    /// Calls per second of all clients; 0 is a closed loop.
    #[arg(long, default_value_t = 0.0)]
    rate: f64,
    /// Requests per call; 0 uses Envoy's unary method.
    #[arg(long, default_value_t = 0)]
    batch: usize,
    /// Number of rules. Each request matches one.
    #[arg(long, default_value_t = 1)]
    rules: u32,
    /// Number of distinct users.
    #[arg(long, default_value_t = 10_000)]
    users: u64,
    /// Stop after one request per user.
    #[arg(long)]
    each_once: bool,
}

/// The results of one client.
struct ClientResults {
    latency_us: Histogram<u64>,
    checks: u64,
}

/// Releases each client on schedule. It never sleeps, because tokio's timers are up to 2 ms late, which would count as server
/// latency.
async fn pace(turns: Vec<Arc<Semaphore>>, rate: f64, start: Instant) {
    for (call, turn) in turns.iter().cycle().enumerate() {
        while start.elapsed().as_secs_f64() < call as f64 / rate {
            tokio::task::yield_now().await;
        }
        turn.add_permits(1);
    }
}

impl Load {
    /// Runs the load, and prints the results.
    pub async fn run(self) -> Result<()> {
        let mut channels = Vec::new();
        for number in 0..self.connections * self.addresses.len() {
            let address = self.addresses[number % self.addresses.len()];
            let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
            channels.push(endpoint.tcp_nodelay(true).connect().await?);
        }
        let start = Instant::now();
        let turns = (0..self.clients).map(|_| Arc::new(Semaphore::new(0)));
        let turns: Vec<_> = turns.collect();
        if self.rate > 0.0 {
            tokio::spawn(pace(turns.clone(), self.rate, start));
        }
        let clients = (0..self.clients).map(|number| {
            let channel = channels[number % channels.len()].clone();
            tokio::spawn(self.clone().client(
                number as u64,
                channel,
                start,
                Arc::clone(&turns[number]),
            ))
        });
        let clients: Vec<_> = clients.collect();
        let mut all = ClientResults {
            latency_us: Histogram::new(3)?,
            checks: 0,
        };
        for client in clients {
            let found = client.await??;
            all.latency_us.add(found.latency_us)?;
            all.checks += found.checks;
        }
        let quantile = |q| all.latency_us.value_at_quantile(q);
        let found = json!({
            "checks": all.checks,
            "perSecond": all.checks as f64 / start.elapsed().as_secs_f64(),
            "p50": quantile(0.5), "p99": quantile(0.99), "p999": quantile(0.999),
        });
        println!("{found}");
        Ok(())
    }

    async fn client(
        self,
        number: u64,
        channel: Channel,
        start: Instant,
        turn: Arc<Semaphore>,
    ) -> Result<ClientResults> {
        let mut one = RateLimitServiceClient::new(channel.clone());
        let mut many = RateLimitBatchServiceClient::new(channel);
        let (mut latency_us, mut checks) = (Histogram::new(3)?, 0);
        let (step, size) = (self.clients as u64, self.batch.max(1) as u64);
        for call in 0_u64.. {
            let mut from = Instant::now();
            if self.rate > 0.0 {
                // A late request is measured from its scheduled time.
                let due = (call * step + number) as f64 / self.rate;
                from = start + Duration::from_secs_f64(due);
                turn.acquire().await?.forget();
            }
            let first = (call * step + number) * size;
            let is_over = match self.each_once {
                true => first >= self.users,
                false => from >= start + Duration::from_secs_f64(self.seconds),
            };
            if is_over {
                break;
            }
            let mut requests = (first..first + size).map(|user| self.request(user));
            let answers = match (self.batch, requests.next()) {
                (0, Some(request)) => vec![one.should_rate_limit(request).await?.into_inner()],
                (_, first) => {
                    let requests = first.into_iter().chain(requests).collect();
                    let request = RateLimitBatchRequest { requests };
                    many.should_rate_limit(request)
                        .await?
                        .into_inner()
                        .responses
                }
            };
            let is_allowed = |it: &RateLimitResponse| it.overall_code() == Code::Ok;
            ensure!(answers.iter().all(is_allowed), "a request was refused");
            latency_us.record(from.elapsed().as_micros() as u64)?;
            checks += answers.len() as u64;
        }
        Ok(ClientResults { latency_us, checks })
    }

    fn request(&self, number: u64) -> RateLimitRequest {
        let entry = |key: &str, value: String| Entry {
            key: key.to_owned(),
            value,
        };
        let path = format!("/{}", number % u64::from(self.rules));
        let user = (number % self.users).to_string();
        RateLimitRequest {
            domain: "shop".to_owned(),
            descriptors: vec![RateLimitDescriptor {
                entries: vec![entry("path", path), entry("user", user)],
                ..RateLimitDescriptor::default()
            }],
            hits_addend: 0,
        }
    }
}
