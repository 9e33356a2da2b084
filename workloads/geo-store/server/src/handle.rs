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
use crate::reply_memory::ReplyMemory;
use crate::shared::Shared;
pub use crate::watches::Watch;

/// The memory that a request takes besides its names and values.
const REQUEST_OVERHEAD_BYTES: usize = 512;
/// Every request has this much room, which any reply without stored data fits.
const MIN_REPLY_ROOM: usize = 512;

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

    /// Runs one request. `memory` then covers its response.
    pub async fn call(
        &self,
        protocol: Protocol,
        request: Request,
        memory: &mut ReplyMemory,
    ) -> Result<Response, Error> {
        let result = self.attempt(protocol, request.clone(), memory.room()).await;
        self.finish(protocol, || request.clone(), result, memory)
            .await
    }

    /// Runs one request once. It may fail with [`Error::NeedsReplyRoom`].
    pub async fn attempt(
        &self,
        protocol: Protocol,
        request: Request,
        reply_room: usize,
    ) -> Result<Response, Error> {
        let result = self.submit(protocol, vec![request], reply_room).await.pop();
        result.unwrap_or_else(|| Err(stopped()))
    }

    /// Repeats a request with more memory for as long as its result is [`Error::NeedsReplyRoom`].
    pub async fn finish(
        &self,
        protocol: Protocol,
        request: impl Fn() -> Request,
        mut result: Result<Response, Error>,
        memory: &mut ReplyMemory,
    ) -> Result<Response, Error> {
        while let Err(Error::NeedsReplyRoom(bytes)) = result {
            let started = Instant::now();
            if let Err(exhausted) = memory.reserve(bytes).await {
                let result = Err(Error::Unavailable(exhausted.to_string()));
                let (counts, elapsed) = (command_counts(&request()), started.elapsed());
                self.0.metrics.record(protocol, counts, &result, elapsed);
                return result;
            }
            result = self.attempt(protocol, request(), memory.room()).await;
        }
        result
    }

    /// Starts the requests in order, and returns one result for each. Their commands share
    /// `reply_room` equally. Dropping the future does not cancel requests that are already queued.
    pub fn submit(
        &self,
        protocol: Protocol,
        mut requests: Vec<Request>,
        reply_room: usize,
    ) -> impl Future<Output = Vec<Result<Response, Error>>> + Send + use<> {
        let inner = Arc::clone(&self.0);
        async move {
            let started = Instant::now();
            let counts: Vec<_> = requests.iter().map(command_counts).collect();
            let commands = |[reads, writes]: [u32; 2]| (reads + writes).max(1) as usize;
            let total: usize = counts.iter().copied().map(commands).sum();
            for (request, counts) in requests.iter_mut().zip(&counts) {
                let share = reply_room * commands(*counts) / total;
                request.reply_room = Some(share.max(MIN_REPLY_ROOM));
            }
            let results = inner.run(requests).await;
            let results = results.unwrap_or_else(|error| vec![Err(error); counts.len()]);
            let elapsed = started.elapsed();
            for (counts, result) in counts.into_iter().zip(&results) {
                // Such a request counts when it is repeated.
                if !matches!(result, Err(Error::NeedsReplyRoom(_))) {
                    inner.metrics.record(protocol, counts, result, elapsed);
                }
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
        results.await.map_err(|_| stopped())
    }
}

/// The memory of a result's values and Redis replies.
pub fn result_bytes(result: &Result<Response, Error>) -> usize {
    result.as_ref().map_or(0, Response::bytes)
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
