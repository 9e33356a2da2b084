//! A Redis connection's settings, and the submission of its pipelines to the state machine.

use std::mem::take;
use std::sync::Arc;
use std::time::Instant;

use quorate_geo_store_core::api::{
    Command, Error, MAX_RESPONSE_BYTES, Outcome, ReadLevel, Request, Response, WriteLevel,
};
use quorate_geo_store_core::redis::{Failure, Pipeline, RemoteKeyspace, Replies};
use quorate_resp::Connection;
use quorate_server_base::fault_hooks::unix_time;
use tokio::sync::Semaphore;

use super::script_cache::ScriptCache;
use super::stats::Stats;
use super::turns::Turns;
use crate::handle::{Handle, Protocol, result_bytes};
use crate::reply_memory::ReplyMemory;

pub type Result<T = ()> = std::result::Result<T, Failure>;

/// The most commands that run on a thread of their own, because they span members. Further ones wait.
const MAX_THREADS: usize = 32;

/// What the connections of a member share.
pub struct Resources {
    pub scripts: ScriptCache,
    pub turns: Turns,
    pub stats: Stats,
    pub started: Instant,
    threads: Semaphore,
}

impl Default for Resources {
    fn default() -> Self {
        Self {
            scripts: ScriptCache::default(),
            turns: Turns::default(),
            stats: Stats::default(),
            started: Instant::now(),
            threads: Semaphore::new(MAX_THREADS),
        }
    }
}

/// What commands can read and change of their connection.
pub struct Client {
    pub connection: Connection,
    pub handle: Handle,
    pub resources: Arc<Resources>,
    pub write: WriteLevel,
    pub read: ReadLevel,
    pub database: u32,
    /// See [`super::Server::with_strict_isolation`].
    pub is_strict: bool,
    /// Covers the connection's output until it is sent.
    pub reply_memory: ReplyMemory,
    /// The probable size of the replies to the next pipelines.
    pub expected_reply_bytes: usize,
}

impl Client {
    /// Creates a client with the default levels.
    pub fn new(connection: Connection, handle: Handle, resources: Arc<Resources>) -> Self {
        Self {
            connection,
            handle,
            resources,
            write: WriteLevel::default(),
            read: ReadLevel::default(),
            database: 0,
            is_strict: false,
            reply_memory: ReplyMemory::default(),
            expected_reply_bytes: 0,
        }
    }

    /// An empty pipeline with the connection's settings.
    pub fn pipeline(&self) -> Pipeline {
        Pipeline::new(
            self.database,
            self.connection.reply(&mut Vec::new()).version,
        )
    }

    /// Submits pipelines together, and appends their replies. All but the last have one key. A
    /// pipeline may stop for lack of memory, and then runs after the later ones.
    pub async fn run(&mut self, pipelines: Vec<Pipeline>, output: &mut Vec<u8>) {
        self.run_until(pipelines, output, usize::MAX).await;
    }

    /// Like [`Self::run`], but may stop once `output` has this size. Returns how many of the last
    /// commands the caller must run again, which is never all of them. None of those has written.
    pub async fn run_until(
        &mut self,
        pipelines: Vec<Pipeline>,
        output: &mut Vec<u8>,
        max_output_bytes: usize,
    ) -> usize {
        let mut memory = take(&mut self.reply_memory);
        memory.keep(output.len());
        memory.anticipate(take(&mut self.expected_reply_bytes));
        let left = self.run_within(pipelines, output, max_output_bytes, &mut memory);
        let left = left.await;
        memory.keep(output.len());
        self.reply_memory = memory;
        left
    }

    async fn run_within(
        &self,
        pipelines: Vec<Pipeline>,
        output: &mut Vec<u8>,
        max_output_bytes: usize,
        memory: &mut ReplyMemory,
    ) -> usize {
        let handle = &self.handle;
        let requests = pipelines.iter().map(|it| self.request(it)).collect();
        let results = handle.submit(Protocol::Resp, requests, memory.room()).await;
        let mut later_bytes: usize = results.iter().map(result_bytes).sum();
        let total: usize = pipelines.iter().map(|it| it.count() as usize).sum();
        let mut later_commands = total;
        let last_write = pipelines.iter().rposition(|it| it.writes > 0);
        for (index, (mut pipeline, mut result)) in pipelines.into_iter().zip(results).enumerate() {
            later_bytes -= result_bytes(&result);
            later_commands -= pipeline.count() as usize;
            // Later pipelines have run already, and only reads can be repeated.
            let may_stop = last_write.is_none_or(|it| it <= index);
            loop {
                if matches!(result, Err(Error::NeedsReplyRoom(_))) {
                    let left = later_commands + pipeline.count() as usize;
                    if may_stop && left < total && output.len() >= max_output_bytes {
                        return left;
                    }
                    memory.keep(output.len() + later_bytes);
                    let request = || self.request(&pipeline);
                    result = Box::pin(handle.finish(Protocol::Resp, request, result, memory)).await;
                }
                let replies = match result.map_err(Failure::from).and_then(replies_of) {
                    Ok(replies) => replies,
                    Err(failure) => {
                        self.fail(&pipeline, &failure, output);
                        break;
                    }
                };
                output.extend_from_slice(&replies.output);
                if !replies.is_remote && replies.count >= pipeline.count() {
                    break;
                }
                if replies.count > 0 {
                    if may_stop && output.len() >= max_output_bytes {
                        let rest = pipeline.count().saturating_sub(replies.count);
                        return later_commands + rest as usize;
                    }
                    pipeline = pipeline.skip(replies.count);
                }
                let held_bytes = output.len() + later_bytes;
                // A later command may have stopped only because an earlier one chose the replica.
                result = if !replies.is_remote || replies.count > 0 {
                    drop(replies);
                    memory.keep(held_bytes);
                    memory.anticipate(0);
                    let request = self.request(&pipeline);
                    handle.attempt(Protocol::Resp, request, memory.room()).await
                } else if self.is_strict
                    && let Some(refusal) = replies.refusal(&pipeline)
                {
                    Ok(refusal.into())
                } else {
                    match self.run_remotely(pipeline.clone(), replies).await {
                        // Writes that span members cannot be undone, so their reply is kept.
                        Ok(replies)
                            if memory.try_keep(held_bytes + replies.output.len()).is_err()
                                && pipeline.writes == 0 =>
                        {
                            Err(Error::NeedsReplyRoom(replies.output.len()))
                        }
                        Ok(replies) => Ok(replies.into()),
                        Err(failure) => {
                            self.fail(&pipeline, &failure, output);
                            break;
                        }
                    }
                };
            }
        }
        0
    }

    fn fail(&self, pipeline: &Pipeline, failure: &Failure, output: &mut Vec<u8>) {
        let count = if pipeline.is_transaction {
            1
        } else {
            pipeline.count()
        };
        (0..count).for_each(|_| self.connection.reply(output).error(failure));
    }

    /// Runs a command of the listener itself, and returns its RESP2 reply unless that is an error.
    pub async fn call(&self, database: u32, words: &[&[u8]]) -> Result<Vec<u8>> {
        let pipeline = Pipeline::new(database, quorate_resp::Version::Resp2).with(words);
        let mut output = Vec::new();
        let mut memory = ReplyMemory::default();
        self.run_within(vec![pipeline], &mut output, usize::MAX, &mut memory)
            .await;
        Failure::check(output)
    }

    /// Runs blocking work on one of a limited number of threads.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let _permit = self.resources.threads.acquire().await;
        let result = tokio::task::spawn_blocking(work).await;
        result.map_err(|_| "TIMEOUT the command was interrupted; a write may have taken effect")?
    }

    fn request(&self, pipeline: &Pipeline) -> Request {
        Request {
            command: Command::from(Pipeline {
                max_reply_bytes: self.handle.redis().script_limits.reply_bytes as u32,
                ..pipeline.clone()
            }),
            write: self.write,
            read: self.read,
            session: None,
            reply_room: None,
        }
    }

    async fn run_remotely(&self, pipeline: Pipeline, returned: Replies) -> Result<Replies> {
        let (handle, write, read) = (self.handle.clone(), self.write, self.read);
        let request = move |command: Command| {
            // A pipeline goes to the first replica at any level.
            let names_first = !matches!(command, Command::Redis(_))
                && (read == ReadLevel::One || read == ReadLevel::Quorum && command.overwrites());
            Request {
                command,
                write,
                read: if names_first { ReadLevel::First } else { read },
                session: None,
                reply_room: None,
            }
        };
        let runtime = tokio::runtime::Handle::current();
        self.blocking(move || {
            let submit = &|commands: Vec<Command>| {
                let requests = commands.into_iter().map(request).collect();
                runtime.block_on(run_parts(&handle, requests))
            };
            RemoteKeyspace {
                submit,
                requires_single_winner: returned.requires_single_winner,
            }
            .execute(&pipeline, handle.redis(), unix_time().as_millis() as u64)
        })
        .await
    }
}

fn replies_of(response: Response) -> Result<Replies> {
    Replies::of(response.outcomes)
}

/// Runs the requests of a command that spans members.
async fn run_parts(
    handle: &Handle,
    requests: Vec<Request>,
) -> Vec<std::result::Result<Vec<Outcome>, Error>> {
    let mut memory = ReplyMemory::default();
    memory.anticipate(0);
    let results = handle.submit(Protocol::Resp, requests.clone(), memory.room());
    let results = results.await;
    let mut bytes: usize = results.iter().map(result_bytes).sum();
    let mut outcomes = Vec::with_capacity(results.len());
    for (request, mut result) in requests.into_iter().zip(results) {
        // Beyond this size, the command fails at an earlier result.
        if matches!(result, Err(Error::NeedsReplyRoom(_))) && bytes < 2 * MAX_RESPONSE_BYTES {
            memory.keep(bytes);
            let repeated = handle.finish(Protocol::Resp, || request.clone(), result, &mut memory);
            result = repeated.await;
            bytes += result_bytes(&result);
        }
        outcomes.push(result.map(|it| it.outcomes));
    }
    outcomes
}
