//! Executes one request: checks limits and the lease, dispatches to the engine or the server, and redirects.

use quorate_cache_core::cluster::member::{Barrier, Route};
use quorate_cache_core::command::{self, Command};
use quorate_cache_core::{Millis, Outcome, Session, Wait};
use quorate_resp::Args;

use super::clients::Client;
use super::shard::Shard;
use super::shell;

/// The command that runs a queued transaction.
const EXEC: &str = "exec";

/// What the connection must do after a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Answered {
    /// Close the connection.
    pub ends: bool,
    /// The condition for sending the reply.
    pub barrier: Barrier,
    /// Whether it wrote, so that its barrier supersedes earlier ones.
    pub wrote: bool,
    /// Block this and later requests until enough replicas have the client's writes.
    pub waits: Option<Wait>,
}

/// Executes a request of `length` bytes.
pub fn answer(
    shard: &mut Shard,
    client: &Client,
    session: &mut Session,
    args: Args<'_>,
    length: usize,
    now: Millis,
) -> Answered {
    // Cross-protocol scripting: a web page can make a browser send HTTP here, with commands in the body. Redis does the same.
    if args.get(0).is_some_and(is_of_http) {
        return Answered {
            ends: true,
            ..Answered::default()
        };
    }
    let began = shard.output.len();
    let mut answered = Answered::default();
    let mut overflows = false;
    // The engine applies CLIENT REPLY to its own replies.
    let mut is_silent = session.is_silent();
    let is_judged = length > shard.limits.key || shard.seat.is_some();
    let command = args
        .get(0)
        .filter(|_| is_judged)
        .and_then(command::find)
        .map(|command| (command, is_for_keys(command, args)));
    if !command.is_some_and(|command| is_refused(shard, session, command, args)) {
        if let (Some(seat), Some((Command { name: EXEC, .. }, _))) = (&shard.seat, command) {
            session.replicas = seat.written_by(client.wrote.get()).unwrap_or(0);
        }
        match shard.engine.execute(session, args, now, &mut shard.output) {
            Outcome::Done => is_silent = false,
            Outcome::Close => (answered.ends, is_silent) = (true, false),
            Outcome::Overflow => overflows = true,
            Outcome::Elsewhere { slot } => elsewhere(shard, session, slot),
            Outcome::Shell(command) => shell::answer(shard, command, client, session, args, now),
            Outcome::Wait(wait) => answered.waits = Some(wait),
        }
        if let Some(seat) = &mut shard.seat {
            let (barrier, wrote) = seat.executed(&mut shard.engine, now);
            answered.wrote = wrote;
            if wrote {
                client.wrote.set(barrier);
            }
            // Commands without keys, such as CLUSTER INFO, need no lease.
            if wrote || command.is_some_and(|(_, for_keys)| for_keys) {
                answered.barrier = barrier;
            }
        }
    }
    if is_silent {
        shard.output.truncate(began);
    }
    if shard.output.get(began) == Some(&b'-') {
        shard.metrics.count_error(&shard.output[began..]);
    }
    if answered.wrote {
        // The backlog has grown.
        shard.make_room();
    }
    if overflows || shard.output.len() - began > shard.limits.output {
        shard.output.truncate(began);
        shard.metrics.overflowed.inc();
        answered.ends = true;
    }
    answered
}

/// Whether a request has to wait, for slow replicas or for the end of a failover.
pub fn is_early(shard: &Shard, args: Args<'_>) -> bool {
    let Some(seat) = shard.seat.as_ref().filter(|seat| seat.pauses_writes()) else {
        return false;
    };
    let command = args.get(0).and_then(command::find);
    command.is_some_and(|it| may_write(it) || is_for_keys(it, args) && seat.pauses_reads())
}

fn is_of_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"POST") || name.eq_ignore_ascii_case(b"Host:")
}

/// Replies with an error and returns true if a key is too long, or if the primary cannot acknowledge the request now.
fn is_refused(
    shard: &mut Shard,
    session: &mut Session,
    (command, is_for_keys): (&Command, bool),
    args: Args<'_>,
) -> bool {
    let limit = shard.limits.key;
    let longest = command.keys(args).map(<[u8]>::len).max().unwrap_or(0);
    if longest > limit {
        let words =
            format!("ERR a key of {longest} bytes is longer than limits.maxKeyBytes ({limit})");
        shard.reply(session).error(words);
        session.spoil();
        return true;
    }
    let runs = !session.is_in_transaction() || command.name == EXEC;
    let is_judged = is_for_keys && runs && !shard.is_stranger(session);
    let seat = shard.seat.as_ref().filter(|_| is_judged);
    let Some(refusal) = seat.and_then(|seat| seat.admits(may_write(command)).err()) else {
        return false;
    };
    if command.name == EXEC {
        session.discard();
    }
    shard.reply(session).error(refusal);
    true
}

fn is_for_keys(command: &Command, args: Args<'_>) -> bool {
    may_write(command) || command.keys(args).next().is_some()
}

/// EXEC counts as a write, because its queued commands may write.
fn may_write(command: &Command) -> bool {
    command.is_write() || command.name == EXEC
}

fn elsewhere(shard: &mut Shard, session: &Session, slot: u16) {
    let route = shard.seat.as_ref().map(|seat| seat.route(slot));
    let words = match route {
        Some(Route::Moved(contact)) => format!("MOVED {slot} {}:{}", contact.host, contact.client),
        Some(Route::Later) => "TRYAGAIN The slot is being migrated".to_owned(),
        _ => format!("CLUSTERDOWN Hash slot {slot} not served"),
    };
    shard.reply(session).error(words);
}
