//! Executes the commands of one Redis connection in order, and submits those of a pipeline together.

use std::mem::take;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use quorate_geo_store_core::api::MAX_REQUEST_BYTES;
use quorate_geo_store_core::redis::{Failure, Pipeline, Spec, quoted};
use quorate_member_runtime::resp::Handler;
use quorate_resp::{Args, Limits, Parser, Reply, Version};
use quorate_server_base::client_memory::{Reservation, SMALL_BYTES};

use super::blocked::Blocked;
use super::client::{Client, Result};
use super::connection::ListenerCommand;
use super::scripts;
use super::stats::Counted;
use super::subscriber::Subscriber;
use super::transaction::Transaction;
use crate::channels::Overflow;

/// The limits after authentication. They exceed the state machine's, so that a request that is somewhat too large gets an error
/// that names the limit, and keeps its connection.
const LIMITS: Limits = Limits {
    arguments: 1 << 16,
    bulk: 2 * MAX_REQUEST_BYTES,
    request: 2 * MAX_REQUEST_BYTES,
};
/// Replies are written to the client once they reach this size. With less, a connection may wait
/// for the memory of its next reply.
const MAX_OUTPUT_BYTES: usize = SMALL_BYTES;
/// Replies are also written after this long, so that a slow pipeline does not run into the client's read timeout.
const MAX_OUTPUT_DELAY: Duration = Duration::from_millis(100);
/// The batch limit of a new connection, and the largest one.
const INITIAL_BATCH_LIMIT: usize = 16;
const MAX_BATCH_LIMIT: usize = 512;
/// The batch limit shrinks when a batch's replies exceed this size.
const TARGET_BATCH_BYTES: usize = 256 << 10;

/// A connection's state.
pub struct Session {
    client: Client,
    transaction: Transaction,
    subscriber: Subscriber,
    blocked: Option<Blocked>,
    _counted: Counted,
    /// The batch that is not submitted yet: one pipeline if one replica has all keys, or else about one per command.
    queued: Vec<Pipeline>,
    /// Where each of its commands starts in the input, and where the current command does.
    queued_starts: Vec<usize>,
    command_start: usize,
    /// The key hashes of its pipelines that may have to run again, with more memory.
    repeatable_keys: Vec<Option<u64>>,
    /// Whether the current command has not run, because it must follow the batch.
    is_deferred: bool,
    /// The average size of the last batch's replies.
    reply_bytes: usize,
    /// The most commands in a batch. A short pipeline can read gigabytes, so it follows the size of the replies.
    batch_limit: usize,
    /// The expected size of the next pipeline.
    size_hint: usize,
    must_flush: bool,
    is_fully_replicated: bool,
}

impl Handler for Session {
    fn is_closing(&self) -> bool {
        self.client.connection.is_closing
    }

    fn is_blocked(&self) -> bool {
        self.blocked.is_some()
    }

    fn queued_bytes(&self) -> usize {
        self.transaction.bytes()
    }

    fn take_reply_memory(&mut self) -> Option<Reservation> {
        Some(self.client.reply_memory.take())
    }

    async fn woken(&mut self) {
        let message = self.subscriber.mailbox.changed.notified();
        let Some(blocked) = &mut self.blocked else {
            return message.await;
        };
        tokio::select! {
            () = message => {}
            () = blocked.wait() => {}
        }
    }

    async fn process(&mut self, parser: &mut Parser, input: &[u8], output: &mut Vec<u8>) -> usize {
        let (mut at, started) = (0, Instant::now());
        if let Some(blocked) = &mut self.blocked
            && Box::pin(blocked.resume(&mut self.client, output)).await
        {
            self.blocked = None;
        }
        // Consuming nothing would mean that the input is incomplete, so one command always runs.
        while !self.is_closing()
            && !self.is_blocked()
            && (at == 0 || output.len() < MAX_OUTPUT_BYTES)
        {
            if at > 0 && !output.is_empty() && started.elapsed() > MAX_OUTPUT_DELAY {
                break;
            }
            if self.client.connection.is_authenticated() {
                parser.set_limits(LIMITS);
            }
            match parser.read(&input[at..]) {
                Ok(Some(length)) => {
                    self.command_start = at;
                    self.execute(parser.args(&input[at..]), output).await;
                    if !take(&mut self.is_deferred) {
                        at += length;
                    }
                    if self.must_flush {
                        at = self
                            .flush_until(output, MAX_OUTPUT_BYTES)
                            .await
                            .unwrap_or(at);
                    }
                }
                Ok(None) => break,
                Err(malformed) => {
                    self.flush(output).await;
                    self.client.connection.reply(output).error(malformed);
                    self.client.connection.is_closing = true;
                }
            }
        }
        if let Some(rest) = self.flush_until(output, MAX_OUTPUT_BYTES).await {
            // The parser may have begun an incomplete command that follows the batch.
            *parser = Parser::new(LIMITS);
            at = rest;
        }
        if self.subscriber.count() > 0 && !self.is_closing() {
            Box::pin(self.write_messages(output)).await;
        }
        at
    }
}

impl Session {
    /// Creates the session of a new connection.
    pub fn new(client: Client) -> Self {
        Self {
            subscriber: Subscriber::new(&client),
            blocked: None,
            _counted: client.resources.stats.connected.enter(),
            client,
            transaction: Transaction::default(),
            queued: Vec::new(),
            queued_starts: Vec::new(),
            command_start: 0,
            repeatable_keys: Vec::new(),
            is_deferred: false,
            reply_bytes: 0,
            batch_limit: INITIAL_BATCH_LIMIT,
            size_hint: 0,
            must_flush: false,
            is_fully_replicated: false,
        }
    }

    async fn execute(&mut self, args: Args<'_>, output: &mut Vec<u8>) {
        if args.is_empty() || !self.client.connection.is_authenticated() {
            _ = self.client.connection.execute(args, output);
            return;
        }
        self.client.resources.stats.commands.fetch_add(1, Relaxed);
        let command = ListenerCommand::of(&args[0], self.transaction.is_open());
        let mut reply = self.client.connection.reply(output);
        if self.subscriber.count() > 0 && reply.version == Version::Resp2 {
            use ListenerCommand::{Quit, Subscribe, Unsubscribe};
            if !matches!(command, Some((_, Quit | Subscribe(_) | Unsubscribe(_)))) {
                return reply_to_subscriber(args, &mut reply);
            }
        }
        let result = match command {
            None => self.queue(args, output),
            Some((arity, _)) if !arity.contains(&args.len()) => Err(Failure::arity(&args[0])),
            Some((_, command))
                if !self.queued.is_empty() && !matches!(command, ListenerCommand::EvalSha(_)) =>
            {
                return self.defer();
            }
            Some((_, command)) => Box::pin(self.execute_here(command, args, output)).await,
        };
        if let Err(failure) = result {
            self.flush(output).await;
            self.transaction.fail();
            self.client.connection.reply(output).error(failure);
        }
    }

    async fn execute_here(
        &mut self,
        command: ListenerCommand,
        args: Args<'_>,
        output: &mut Vec<u8>,
    ) -> Result {
        use ListenerCommand::{
            Blocking, Connection, Discard, EvalSha, Exec, Local, Multi, Quit, Script, Subscribe,
            Unsubscribe, Unwatch, Watch,
        };
        // `ECHO` and `PING` return their argument.
        if matches!(command, Connection | Local(_))
            && let Some(text) = args.get(1).filter(|it| it.len() > SMALL_BYTES)
        {
            let memory = &mut self.client.reply_memory;
            memory.keep(output.len());
            let reserved = memory.reserve(text.len()).await;
            reserved.map_err(|exhausted| format!("TRYAGAIN {exhausted}"))?;
        }
        let (client, name) = (&mut self.client, || quoted(&args[0]).to_ascii_uppercase());
        let mut reply = client.connection.reply(output);
        match (command, self.transaction.is_open()) {
            (EvalSha(name), _) => {
                let request = scripts::resolve(client, name, args).await?;
                self.queue(request.args(), output)?;
            }
            (Connection, false) | (Quit, _) => _ = client.connection.execute(args, output),
            (Exec, true) => take(&mut self.transaction).execute(client, output).await?,
            (Discard, true) | (Unwatch, _) => {
                self.transaction = Transaction::default();
                reply.ok();
            }
            // As in Redis 7.0, these two do not fail the transaction.
            (Multi, true) => reply.error("ERR MULTI calls can not be nested"),
            (Watch, true) => reply.error("ERR WATCH inside MULTI is not allowed"),
            (_, true) => {
                return Err(format!("ERR {} is not allowed inside a transaction", name()).into());
            }
            (Exec | Discard, false) => reply.error(format_args!("ERR {} without MULTI", name())),
            (Multi, false) => {
                self.transaction.open(client);
                reply.ok();
            }
            (Watch, false) => {
                self.transaction.watch(client, args).await?;
                reply.ok();
            }
            (Blocking(keys), false) => {
                self.blocked = Blocked::start(client, args, keys, output).await?
            }
            (Subscribe(kind), false) => self.subscriber.subscribe(kind, args, &mut reply)?,
            (Unsubscribe(kind), false) => {
                let written = self.subscriber.unsubscribe(kind, args, &mut reply);
                written.unwrap_or_else(|Overflow| self.disconnect_subscriber());
            }
            (Script, false) => scripts::script(client, args, output).await?,
            (Local(run), false) => run(client, args, &mut reply)?,
        }
        Ok(())
    }

    /// Leaves the current command in the input until the batch has run.
    fn defer(&mut self) {
        self.client.resources.stats.commands.fetch_sub(1, Relaxed);
        self.is_deferred = true;
        self.must_flush = true;
    }

    async fn write_messages(&mut self, output: &mut Vec<u8>) {
        let memory = &mut self.client.reply_memory;
        memory.keep(output.len());
        memory.anticipate(0);
        let next_bytes = self.subscriber.mailbox.next_bytes();
        if next_bytes > memory.room() && output.is_empty() {
            // After a refusal, the message stays in the mailbox, which wakes the connection again.
            _ = memory.reserve(next_bytes).await;
        }
        let max_bytes = output.len() + memory.room();
        let reply = &mut self.client.connection.reply(output);
        let written = self.subscriber.write_messages(reply, max_bytes);
        written.unwrap_or_else(|Overflow| self.disconnect_subscriber());
    }

    fn disconnect_subscriber(&mut self) {
        tracing::warn!("disconnected a Pub/Sub subscriber that does not keep up");
        self.client.resources.stats.overflows.fetch_add(1, Relaxed);
        self.client.connection.is_closing = true;
    }

    /// Adds a command for a replica to the transaction or to the batch.
    fn queue(&mut self, args: Args<'_>, output: &mut Vec<u8>) -> Result {
        let spec = Spec::lookup(args)?;
        if spec.name().starts_with(b"eval") {
            self.client.resources.scripts.insert(&args[1]);
            // A script may take long, so it should not have to run twice.
            self.client.expected_reply_bytes = self.client.handle.redis().script_limits.reply_bytes;
        }
        if self.transaction.is_open() {
            self.transaction.queue(spec, args)?;
            self.client.connection.reply(output).simple("QUEUED");
            return Ok(());
        }
        if self.queued.is_empty() {
            self.is_fully_replicated = self.client.handle.status().is_fully_replicated;
        }
        if self.is_fully_replicated
            && let Some(pipeline) = self.queued.last_mut()
        {
            pipeline.push(spec, args);
        } else if !self.queue_alone(spec, args) {
            self.defer();
            return Ok(());
        }
        let pipeline = self.queued.last().expect("it has the command");
        self.queued_starts.push(self.command_start);
        // A command that may need a second attempt ends the batch, so that no later one overtakes it.
        self.must_flush = self.queued_starts.len() >= self.batch_limit
            || pipeline.commands.len() >= TARGET_BATCH_BYTES
            || !self.is_fully_replicated && !spec.has_one_key(args);
        Ok(())
    }

    /// Adds a command that may need another replica than those before it. Returns false if it could
    /// then overtake the second attempt of one with the same key.
    pub(super) fn queue_alone(&mut self, spec: Spec, args: Args<'_>) -> bool {
        let mut pipeline = Pipeline {
            commands: Vec::with_capacity(self.size_hint),
            ..self.client.pipeline()
        };
        pipeline.push(spec, args);
        let key = pipeline.key_hash;
        if !spec.has_one_key(args) && !self.repeatable_keys.is_empty() {
            return false;
        }
        if self.repeatable_keys.contains(&key) {
            let Some(last) = self.queued.last_mut().filter(|it| it.key_hash == key) else {
                return false;
            };
            last.push(spec, args);
        } else {
            if spec.may_have_large_reply(args) {
                self.repeatable_keys.push(key);
            }
            self.queued.push(pipeline);
        }
        true
    }

    /// Submits the batch, and writes its replies.
    async fn flush(&mut self, output: &mut Vec<u8>) {
        self.flush_until(output, usize::MAX).await;
    }

    /// Like [`Self::flush`], but may stop once `output` has this size, so that a connection holds
    /// one large reply and not a batch of them. Returns where in the input the commands start that
    /// have not run. The caller must leave those unconsumed.
    async fn flush_until(&mut self, output: &mut Vec<u8>, max_bytes: usize) -> Option<usize> {
        self.must_flush = false;
        let first = self.queued.first()?;
        self.size_hint = first.commands.len().min(4096);
        let start = output.len();
        let pipelines = take(&mut self.queued);
        self.repeatable_keys.clear();
        let expected = &mut self.client.expected_reply_bytes;
        *expected = (*expected).max(2 * self.reply_bytes * self.queued_starts.len());
        let left = self.client.run_until(pipelines, output, max_bytes).await;
        let count = self.queued_starts.len() - left;
        let rest = self.queued_starts.get(count).copied();
        self.queued_starts.clear();
        let commands = &self.client.resources.stats.commands;
        commands.fetch_sub(left as u64, Relaxed);
        self.reply_bytes = (output.len() - start) / count;
        let fitting = TARGET_BATCH_BYTES * count / (output.len() - start).max(1);
        self.batch_limit = fitting.clamp(1, self.batch_limit.max(count * 4).min(MAX_BATCH_LIMIT));
        rest
    }
}

/// A RESP2 subscriber could not tell an ordinary reply from a message.
fn reply_to_subscriber(args: Args<'_>, reply: &mut Reply<'_>) {
    const RULE: &str = "only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT are allowed";
    let name = quoted(&args[0]).to_ascii_lowercase();
    if name == "ping" {
        reply.array(2);
        reply.bulk(b"pong");
        reply.bulk(args.get(1).unwrap_or(b""));
    } else {
        reply.error(format!(
            "ERR Can't execute '{name}': {RULE} in this context"
        ));
    }
}
