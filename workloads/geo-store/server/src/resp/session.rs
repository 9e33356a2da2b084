//! Executes the commands of one Redis connection in order, and submits those of a pipeline together.

use std::mem::take;
use std::time::{Duration, Instant};

use quorate_geo_store_core::api::{Command, Error, MAX_REQUEST_BYTES};
use quorate_member_runtime::resp::Handler;
use quorate_resp::{Args, Limits, Parser};

use super::client::Client;
use super::commands::{Run, lookup};
use super::plan::{Plan, Results};
use super::reply::{self, ErrorReply, OK, Response, quoted};

/// The limits after authentication. They exceed the state machine's, so that a request that is somewhat too large gets an error
/// that names the limit, and keeps its connection.
const LIMITS: Limits = Limits {
    arguments: 1 << 16,
    bulk: 2 * MAX_REQUEST_BYTES,
    request: 2 * MAX_REQUEST_BYTES,
};
/// Replies are written to the client once they exceed this size.
const MAX_OUTPUT_BYTES: usize = 256 << 10;
/// Replies are also written after this long, so that a slow pipeline does not run into the client's read timeout.
const MAX_OUTPUT_DELAY: Duration = Duration::from_millis(100);
const NO_TRANSACTIONS: ErrorReply =
    ErrorReply::of("ERR transactions are not supported; use a pipeline without MULTI");

/// A connection's state.
pub struct Session {
    client: Client,
    /// The commands of the plans that are not submitted yet.
    commands: Vec<Command>,
    /// Those plans, in order.
    queued: Vec<Queued>,
    /// Whether the connection is between `MULTI` and `EXEC`. Clients send a whole transaction before they read a reply, so
    /// refusing only `MULTI` would execute its commands.
    is_in_multi: bool,
}

/// A plan without its commands.
struct Queued {
    commands: usize,
    reply: fn(Results) -> Response,
}

impl Handler for Session {
    fn is_closing(&self) -> bool {
        self.client.connection.is_closing
    }

    async fn process(&mut self, parser: &mut Parser, input: &[u8], output: &mut Vec<u8>) -> usize {
        let (mut at, started) = (0, Instant::now());
        while !self.is_closing() && output.len() < MAX_OUTPUT_BYTES {
            if at > 0 && !output.is_empty() && started.elapsed() > MAX_OUTPUT_DELAY {
                break;
            }
            if self.client.connection.is_authenticated() {
                parser.set_limits(LIMITS);
            }
            match parser.read(&input[at..]) {
                Ok(Some(length)) => {
                    self.execute(parser.args(&input[at..]), output).await;
                    at += length;
                }
                Ok(None) => break,
                Err(malformed) => {
                    self.flush(output).await;
                    self.client.connection.reply(output).error(malformed);
                    self.client.connection.is_closing = true;
                }
            }
        }
        self.flush(output).await;
        at
    }
}

impl Session {
    /// Creates the session of a new connection.
    pub fn new(client: Client) -> Self {
        Self {
            client,
            commands: Vec::new(),
            queued: Vec::new(),
            is_in_multi: false,
        }
    }

    async fn execute(&mut self, args: Args<'_>, output: &mut Vec<u8>) {
        let run = match args.is_empty() || !self.client.connection.is_authenticated() {
            true => Ok(Run::Connection),
            false => lookup(args),
        };
        if self.is_in_multi || !matches!(run, Ok(Run::Plan(_))) {
            self.flush(output).await;
        }
        let response = match run {
            Err(error) => Err(error),
            Ok(Run::EndMulti) => self.end_multi(&args[0]),
            Ok(Run::Connection) if self.client.connection.execute(args, output) => return,
            Ok(Run::Connection) => Err(reply::UNEXPECTED),
            Ok(_) if self.is_in_multi => Err(NO_TRANSACTIONS),
            Ok(Run::Multi) => {
                self.is_in_multi = true;
                Ok(OK)
            }
            Ok(Run::Local(run)) => run(&mut self.client, args),
            Ok(Run::Paged(run)) => run(&mut self.client, args).await,
            Ok(Run::Plan(plan)) => match plan(args) {
                Ok(plan) => return self.queue(plan, output).await,
                Err(error) => {
                    self.flush(output).await;
                    Err(error)
                }
            },
        };
        reply::write(response, self.client.connection.reply(output));
    }

    fn end_multi(&mut self, command: &[u8]) -> Response {
        let name = quoted(command).to_ascii_uppercase();
        match (take(&mut self.is_in_multi), name.as_str()) {
            (false, _) => Err(format!("ERR {name} without MULTI").into()),
            (true, "DISCARD") => Ok(OK),
            (true, _) => Err(ErrorReply::of(
                "EXECABORT Transaction discarded because transactions are not supported.",
            )),
        }
    }

    async fn queue(&mut self, plan: Plan, output: &mut Vec<u8>) {
        let is_full = self.commands.len() + plan.commands.len() > self.client.batch_limit;
        if is_full || !plan.fallbacks.is_empty() {
            self.flush(output).await;
        }
        if plan.fallbacks.is_empty() {
            self.queued.push(Queued {
                commands: plan.commands.len(),
                reply: plan.reply,
            });
            return self.commands.extend(plan.commands);
        }
        // Later commands must see a fallback's effect, so this plan runs alone.
        let mut results = self.client.run(plan.commands).await;
        for fallback in plan.fallbacks {
            if let [Err(Error::WrongType(_) | Error::PreconditionFailed)] = results[..] {
                results = vec![self.client.call(fallback).await];
            }
        }
        reply::write((plan.reply)(results), self.client.connection.reply(output));
    }

    /// Submits the queued plans, and writes their replies.
    async fn flush(&mut self, output: &mut Vec<u8>) {
        let mut results = self.client.run(take(&mut self.commands)).await.into_iter();
        for Queued { commands, reply } in self.queued.drain(..) {
            let response = reply(results.by_ref().take(commands).collect());
            reply::write(response, self.client.connection.reply(output));
        }
    }
}
