//! A Redis connection's settings, and the submission of its pipelines to the state machine.

use std::sync::Arc;
use std::time::Instant;

use quorate_geo_store_core::api::{Command, ReadLevel, Request, WriteLevel};
use quorate_geo_store_core::redis::{Failure, Pipeline, RemoteKeyspace, Replies};
use quorate_resp::Connection;
use quorate_server_base::fault_hooks::unix_time;
use tokio::sync::Semaphore;

use super::script_cache::ScriptCache;
use super::stats::Stats;
use super::turns::Turns;
use crate::handle::{Handle, Protocol};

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
        }
    }

    /// An empty pipeline with the connection's settings.
    pub fn pipeline(&self) -> Pipeline {
        Pipeline::new(
            self.database,
            self.connection.reply(&mut Vec::new()).version,
        )
    }

    /// Submits pipelines together, and appends their replies. All but the last have one key.
    pub async fn run(&self, pipelines: Vec<Pipeline>, output: &mut Vec<u8>) {
        self.run_until(pipelines, output, usize::MAX).await;
    }

    /// Like [`Self::run`], but may stop within the last pipeline once `output` has this size.
    /// Returns how many of its commands have not run, which is never all of them.
    pub async fn run_until(
        &self,
        pipelines: Vec<Pipeline>,
        output: &mut Vec<u8>,
        max_output_bytes: usize,
    ) -> usize {
        let results = self.submit(&pipelines).await;
        let mut later_pipelines = pipelines.len();
        for (mut pipeline, mut result) in pipelines.into_iter().zip(results) {
            later_pipelines -= 1;
            loop {
                let replies = match result {
                    Ok(replies) => replies,
                    Err(failure) => {
                        let count = if pipeline.is_transaction {
                            1
                        } else {
                            pipeline.count()
                        };
                        (0..count).for_each(|_| self.connection.reply(output).error(&failure));
                        break;
                    }
                };
                output.extend_from_slice(&replies.output);
                if !replies.is_remote && replies.count >= pipeline.count() {
                    break;
                }
                if replies.count > 0 {
                    if later_pipelines == 0 && output.len() >= max_output_bytes {
                        return pipeline.count().saturating_sub(replies.count) as usize;
                    }
                    pipeline = pipeline.skip(replies.count);
                }
                // A later command may have stopped only because an earlier one chose the replica.
                result = if !replies.is_remote || replies.count > 0 {
                    self.submit(std::slice::from_ref(&pipeline)).await.remove(0)
                } else if self.is_strict
                    && let Some(refusal) = replies.refusal(&pipeline)
                {
                    Ok(refusal)
                } else {
                    self.run_remotely(pipeline.clone(), replies).await
                };
            }
        }
        0
    }

    /// Runs a command of the listener itself, and returns its RESP2 reply unless that is an error.
    pub async fn call(&self, database: u32, words: &[&[u8]]) -> Result<Vec<u8>> {
        let mut output = Vec::new();
        self.run(
            vec![Pipeline::new(database, quorate_resp::Version::Resp2).with(words)],
            &mut output,
        )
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

    async fn submit(&self, pipelines: &[Pipeline]) -> Vec<Result<Replies>> {
        let max_reply_bytes = self.handle.redis().script_limits.reply_bytes as u32;
        let request = |it: &Pipeline| Request {
            command: Command::from(Pipeline {
                max_reply_bytes,
                ..it.clone()
            }),
            write: self.write,
            read: self.read,
            session: None,
        };
        let responses = self
            .handle
            .submit(Protocol::Resp, pipelines.iter().map(request).collect())
            .await;
        responses
            .into_iter()
            .map(|it| Replies::of(it?.outcomes))
            .collect()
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
            }
        };
        let runtime = tokio::runtime::Handle::current();
        self.blocking(move || {
            let submit = &|commands: Vec<Command>| {
                let responses = runtime.block_on(
                    handle.submit(Protocol::Resp, commands.into_iter().map(request).collect()),
                );
                responses
                    .into_iter()
                    .map(|it| it.map(|it| it.outcomes))
                    .collect()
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
