//! The RateLimiter's own Redis command, `CL.THROTTLE`. The connection commands are shared with other kinds.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_member_runtime::resp::Handler;
use quorate_rate_limiter_core::{Action, Algorithm, DecisionMode, Descriptor, Quota, Unit, Window};
use quorate_resp::{Args, Connection, Parser, PasswordCheck, ServerInfo, integer};

use crate::headers::seconds;
use crate::limiter::{Limiter, MAX_CONCURRENT_CHECKS};

/// The text of an error reply.
type ErrorReply = &'static str;

const SERVER: ServerInfo = ServerInfo {
    name: "quorate-rate-limiter",
    version: crate::VERSION,
};

/// A connection's state.
pub struct Session {
    limiter: Arc<Limiter>,
    connection: Connection,
}

impl Handler for Session {
    fn is_closing(&self) -> bool {
        self.connection.is_closing
    }

    /// Executes all complete commands in `input` and returns the bytes consumed. Consecutive `CL.THROTTLE` commands run
    /// concurrently, so that a pipeline does not pay one peer round trip per command.
    async fn process(&mut self, parser: &mut Parser, input: &[u8], output: &mut Vec<u8>) -> usize {
        let (mut at, mut pending) = (0, Vec::new());
        while !self.is_closing() {
            match parser.read(&input[at..]) {
                Ok(Some(length)) => {
                    let args = parser.args(&input[at..]);
                    at += length;
                    match self.connection.is_authenticated() && is_throttle(args) {
                        true => pending.push(Throttle::read(args)),
                        false => {
                            self.throttle(&mut pending, output).await;
                            self.command(args, output);
                        }
                    }
                    if pending.len() == MAX_CONCURRENT_CHECKS {
                        self.throttle(&mut pending, output).await;
                    }
                }
                Ok(None) => break,
                Err(malformed) => {
                    self.throttle(&mut pending, output).await;
                    self.connection.reply(output).error(malformed);
                    self.connection.is_closing = true;
                }
            }
        }
        self.throttle(&mut pending, output).await;
        at
    }
}

impl Session {
    pub fn new(limiter: &Arc<Limiter>, password: Option<PasswordCheck>) -> Self {
        Self {
            limiter: Arc::clone(limiter),
            connection: Connection::new(SERVER, password),
        }
    }

    async fn throttle(
        &self,
        pending: &mut Vec<Result<Throttle, ErrorReply>>,
        output: &mut Vec<u8>,
    ) {
        let decided = pending.drain(..).map(|pending| async move {
            match pending {
                Ok(throttle) => throttle.decide(&self.limiter).await,
                Err(error) => Err(error),
            }
        });
        for decided in join_all(decided).await {
            let mut reply = self.connection.reply(output);
            match decided {
                Ok(numbers) => {
                    reply.array(numbers.len());
                    numbers.into_iter().for_each(|number| reply.integer(number));
                }
                Err(error) => reply.error(error),
            }
        }
    }

    fn command(&mut self, args: Args<'_>, output: &mut Vec<u8>) {
        if !self.connection.execute(args, output) {
            let name = String::from_utf8_lossy(&args[0]);
            let error = format!("ERR unknown command '{name}'; there is CL.THROTTLE");
            self.connection.reply(output).error(error);
        }
    }
}

fn is_throttle(args: Args<'_>) -> bool {
    let name = args.get(0);
    name.is_some_and(|name| name.eq_ignore_ascii_case(b"CL.THROTTLE"))
}

/// A parsed `CL.THROTTLE` command.
struct Throttle {
    key: String,
    quota: Quota,
    cost: u32,
}

impl Throttle {
    fn read(args: Args<'_>) -> Result<Self, ErrorReply> {
        if !(5..=6).contains(&args.len()) {
            return Err("ERR wrong number of arguments for 'cl.throttle' command");
        }
        let key = std::str::from_utf8(&args[1]).map_err(|_| "ERR the key must be UTF-8")?;
        let number = |at: usize| {
            let number = args.get(at).and_then(integer);
            number.and_then(|number| u32::try_from(number).ok())
        };
        let burst = number(2).and_then(|burst| burst.checked_add(1));
        let period = number(4).and_then(NonZeroU32::new);
        let (Some(burst), Some(limit @ 1..), Some(count)) = (burst, number(3), period) else {
            return Err(
                "ERR burst, count and period must be whole numbers, the last two from 1 on",
            );
        };
        let cost = match args.len() {
            5 => 1,
            _ => number(5).ok_or("ERR quantity must be a whole number")?,
        };
        let unit = Unit::Second;
        Ok(Self {
            key: key.to_owned(),
            quota: Quota {
                burst,
                ..Quota::new(Algorithm::TokenBucket, limit, Window { count, unit })
            },
            cost,
        })
    }

    /// Returns redis-cell's reply: limited (0 or 1), limit, remaining, retry-after seconds (-1 if allowed or never possible),
    /// and seconds until reset.
    async fn decide(self, limiter: &Limiter) -> Result<[i64; 5], ErrorReply> {
        let descriptor = Descriptor {
            domain: "",
            entries: &[("key", self.key.as_str())],
            cost: self.cost,
            action: Action::Consume,
            limit_override: Some(self.quota),
        };
        let verdict = limiter.evaluate(&[descriptor], DecisionMode::Decide).await;
        let Some(given) = verdict.results().next() else {
            return Err("ERR no counter was asked");
        };
        let whole = |time: Duration| i64::try_from(seconds(time)).unwrap_or(i64::MAX);
        let retry = given.retry_after().filter(|_| given.is_over_limit());
        Ok([
            i64::from(given.is_over_limit()),
            self.quota.burst.into(),
            given.outcome.remaining.into(),
            retry.map_or(-1, whole),
            whole(Duration::from_micros(given.outcome.reset_after)),
        ])
    }
}
