//! The interface between the client protocols and the driver thread, which owns the replication state machine.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_geo_store_core::api::{Command, Error, Operation, Request, Response, Step};
use quorate_geo_store_core::node::{Input, Status};
use quorate_geo_store_core::redis;
use quorate_geo_store_core::replica::Conflict;
use quorate_geo_store_core::token::Tokens;

use crate::channels::Channels;
use crate::inbox::Inbox;
pub use crate::metrics::Protocol;
use crate::metrics::RequestMetrics;
use crate::shared::Shared;
pub use crate::watches::Watch;

/// The memory that a request takes besides its names and values.
const REQUEST_OVERHEAD_BYTES: usize = 512;

/// A cheap, cloneable handle to the member's replication state machine.
#[derive(Clone)]
pub struct Handle(Arc<Inner>);

struct Inner {
    inbox: Inbox,
    shared: Arc<Shared>,
    tokens: Tokens,
    metrics: RequestMetrics,
    /// How long a request waits for room in the driver's queue.
    queue_timeout: Duration,
}

impl Handle {
    /// Creates the handle of the driver that reads `inbox` and writes `shared`.
    pub fn new(
        inbox: Inbox,
        shared: Arc<Shared>,
        tokens: Tokens,
        metrics: RequestMetrics,
        queue_timeout: Duration,
    ) -> Self {
        Self(Arc::new(Inner {
            inbox,
            shared,
            tokens,
            metrics,
            queue_timeout,
        }))
    }

    /// Runs one request.
    pub async fn call(&self, protocol: Protocol, request: Request) -> Result<Response, Error> {
        let result = self.submit(protocol, vec![request]).await.pop();
        result.unwrap_or_else(|| Err(stopped()))
    }

    /// Starts the requests in order, and returns one result for each. Dropping the future does not cancel requests that are
    /// already queued.
    pub fn submit(
        &self,
        protocol: Protocol,
        requests: Vec<Request>,
    ) -> impl Future<Output = Vec<Result<Response, Error>>> + Send + use<> {
        let inner = Arc::clone(&self.0);
        async move {
            let started = Instant::now();
            let counts: Vec<_> = requests.iter().map(command_counts).collect();
            let results = inner.run(requests).await;
            let results = results.unwrap_or_else(|error| vec![Err(error); counts.len()]);
            let elapsed = started.elapsed();
            for (counts, result) in counts.into_iter().zip(&results) {
                inner.metrics.record(protocol, counts, result, elapsed);
            }
            results
        }
    }

    /// Subscribes to the changes of a key.
    pub fn watch(&self, key: &[u8]) -> Watch {
        self.0.shared.watches.subscribe(key)
    }

    /// The state machine's latest published status.
    pub fn status(&self) -> Arc<Status> {
        self.0.shared.status()
    }

    /// The most recent conflicts on this member, oldest first.
    pub fn conflicts(&self) -> Vec<Conflict> {
        self.0.shared.conflicts.entries()
    }

    /// The state of Redis commands.
    pub fn redis(&self) -> &redis::Shared {
        &self.0.shared.redis.core
    }

    pub fn channels(&self) -> &Channels {
        &self.0.shared.redis.channels
    }

    /// Makes another replica run the Redis commands, before this member stops.
    pub async fn drain(&self) {
        self.0.inbox.send(Input::Drain).await;
    }

    /// The codec of session tokens and register contexts.
    pub fn tokens(&self) -> &Tokens {
        &self.0.tokens
    }
}

impl Inner {
    async fn run(&self, requests: Vec<Request>) -> Result<Vec<Result<Response, Error>>, Error> {
        if requests.is_empty() {
            return Ok(Vec::new());
        }
        let bytes = requests.iter().map(request_bytes).sum();
        let queued = self.inbox.submit(requests, bytes);
        let results = tokio::time::timeout(self.queue_timeout, queued).await;
        let overloaded = |_| Error::Unavailable("the member is overloaded; retry later".into());
        let results = results.map_err(overloaded)?;
        self.inbox.wake_driver().await;
        Ok(results.await.map_err(|_| stopped())?.results)
    }
}

fn stopped() -> Error {
    Error::Timeout("the member stopped; a write may or may not have taken effect".into())
}

/// How many reads and writes a request counts as.
fn command_counts(request: &Request) -> [u32; 2] {
    match &request.command {
        Command::Redis(pipeline) => [pipeline.reads, pipeline.writes],
        command if command.is_write() => [0, 1],
        _ => [1, 0],
    }
}

/// The approximate memory of a request.
fn request_bytes(request: &Request) -> usize {
    let content = match &request.command {
        Command::Key { key, steps } => key.len() + steps.iter().map(step_bytes).sum::<usize>(),
        Command::Scan { .. } => 0,
        Command::Redis(pipeline) => prost::Message::encoded_len(&**pipeline),
    };
    REQUEST_OVERHEAD_BYTES + content
}

fn step_bytes(step: &Step) -> usize {
    let total = |names: &[bytes::Bytes]| -> usize {
        size_of_val(names) + names.iter().map(|name| name.len()).sum::<usize>()
    };
    let operands = match &step.operation {
        Operation::Contains(elements)
        | Operation::Add { elements, .. }
        | Operation::Remove(elements) => total(elements),
        Operation::Set { value, .. } => value.len(),
        _ => 0,
    };
    size_of::<Step>() + total(&step.path) + operands
}
