//! One request after the other: within the limits, by the engine or by the shell, and by the right member.

use quorate_cache_core::cluster::member::{Barrier, Route};
use quorate_cache_core::command::{self, Command};
use quorate_cache_core::{Millis, Outcome, Session, Wait};
use quorate_resp::Args;

use super::clients::Client;
use super::shard::Shard;
use super::shell;

/// It runs what was queued since MULTI.
const EXEC: &str = "exec";

/// What becomes of a connection after a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Answered {
    /// It ends.
    pub ends: bool,
    /// What its reply rests on.
    pub barrier: Barrier,
    /// Whether that is more than what came before rests on.
    pub wrote: bool,
    /// It is answered when enough replicas have what was written, and what follows on it then too.
    pub waits: Option<Wait>,
}

/// Answers a request of `length` bytes.
pub fn answer(
    shard: &mut Shard,
    client: &Client,
    session: &mut Session,
    args: Args<'_>,
    length: usize,
    now: Millis,
) -> Answered {
    // Any web page can make a browser send such a request here, and what follows would be commands (as Redis does it).
    if args.get(0).is_some_and(is_of_http) {
        return Answered {
            ends: true,
            ..Answered::default()
        };
    }
    let began = shard.output.len();
    let mut answered = Answered::default();
    let mut overflows = false;
    // The engine keeps to that by itself.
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
            // Who asks what the cluster is like is answered by whoever is asked.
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

/// Answers what is not even tried: a key that is too long, or what nobody may acknowledge now.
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

/// What was queued since MULTI may write.
fn may_write(command: &Command) -> bool {
    command.is_write() || command.name == EXEC
}

fn elsewhere(shard: &mut Shard, session: &Session, slot: u16) {
    let route = shard.seat.as_ref().map(|seat| seat.route(slot));
    let words = match route {
        Some(Route::Moved(contact)) => format!("MOVED {slot} {}:{}", contact.host, contact.client),
        Some(Route::Later) => "TRYAGAIN The slot changes hands".to_owned(),
        _ => format!("CLUSTERDOWN Hash slot {slot} not served"),
    };
    shard.reply(session).error(words);
}
