//! Commands about the connection and the server, including `CONSISTENCY`, which sets the connection's consistency levels.

use std::ops::RangeInclusive;
use std::str::FromStr;

use quorate_geo_store_core::redis::{Failure, database, quoted};
use quorate_resp::{Args, Reply, glob};

use super::client::{Client, Result};
use super::info::info;
use crate::channels::Kind;

/// The Redis parameters that describe this server. `redis-benchmark` reads the first two.
const PARAMETERS: [(&str, &str); 4] = [
    ("save", ""),
    ("appendonly", "yes"),
    ("appendfsync", "always"),
    ("databases", "16"),
];
const CONSISTENCY_USAGE: &str = "ERR syntax error; use CONSISTENCY [WRITE one|quorum|all|majority-regions|all-regions] \
    [READ one|quorum|majority-regions|all-regions]";

/// A command that the listener handles, and not a replica.
#[derive(Clone, Copy)]
pub enum ListenerCommand {
    Local(fn(&mut Client, Args<'_>, &mut Reply<'_>) -> Result),
    /// By [`quorate_resp::Connection`].
    Connection,
    /// Likewise, and also inside a transaction.
    Quit,
    /// With the name of the command that takes the source.
    EvalSha(&'static str),
    /// With the most keys that it waits for.
    Blocking(usize),
    Subscribe(Kind),
    Unsubscribe(Kind),
    Script,
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
}

impl ListenerCommand {
    /// A command's number of arguments, including its name, and its implementation.
    pub fn of(name: &[u8], is_in_multi: bool) -> Option<(RangeInclusive<usize>, Self)> {
        const ANY: usize = usize::MAX;
        let mut lower = [0; 12];
        for (lower, given) in lower.iter_mut().zip(name) {
            *lower = given.to_ascii_lowercase();
        }
        Some(match lower.get(..name.len())? {
            b"ping" | b"echo" | b"select" | b"unwatch" if is_in_multi => return None,
            b"blpop" | b"brpop" | b"bzpopmin" | b"bzpopmax" if !is_in_multi => {
                (1..=ANY, Self::Blocking(ANY))
            }
            b"blmove" | b"brpoplpush" if !is_in_multi => (1..=ANY, Self::Blocking(1)),
            b"subscribe" => (2..=ANY, Self::Subscribe(Kind::Channel)),
            b"psubscribe" => (2..=ANY, Self::Subscribe(Kind::Pattern)),
            b"unsubscribe" => (1..=ANY, Self::Unsubscribe(Kind::Channel)),
            b"punsubscribe" => (1..=ANY, Self::Unsubscribe(Kind::Pattern)),
            b"consistency" => (1..=5, Self::Local(consistency)),
            b"client" => (2..=ANY, Self::Local(client)),
            b"command" => (1..=ANY, Self::Local(command)),
            b"config" => (2..=ANY, Self::Local(config)),
            b"echo" => (2..=2, Self::Local(echo)),
            b"info" => (1..=ANY, Self::Local(info)),
            b"select" => (2..=2, Self::Local(select)),
            b"ping" => (1..=2, Self::Connection),
            b"hello" | b"auth" => (1..=ANY, Self::Connection),
            b"quit" | b"post" | b"host:" => (1..=ANY, Self::Quit),
            b"evalsha" => (3..=ANY, Self::EvalSha("eval")),
            b"evalsha_ro" => (3..=ANY, Self::EvalSha("eval_ro")),
            b"script" => (2..=ANY, Self::Script),
            b"multi" => (1..=1, Self::Multi),
            b"exec" => (1..=1, Self::Exec),
            b"discard" => (1..=1, Self::Discard),
            b"watch" => (2..=ANY, Self::Watch),
            b"unwatch" => (1..=1, Self::Unwatch),
            _ => return None,
        })
    }
}

/// `COMMAND` and `COMMAND DOCS`. For the other subcommands an empty reply would be wrong.
fn command(_: &mut Client, args: Args<'_>, reply: &mut Reply<'_>) -> Result {
    if args
        .get(1)
        .is_some_and(|it| !it.eq_ignore_ascii_case(b"DOCS"))
    {
        return Err(unknown_subcommand(
            args,
            "COMMAND and COMMAND DOCS, which return nothing",
        ));
    }
    reply.array(0);
    Ok(())
}

fn reply_map(reply: &mut Reply<'_>, pairs: &[(&str, &str)]) -> Result {
    reply.map(pairs.len());
    for (name, value) in pairs {
        reply.text(name);
        reply.text(value);
    }
    Ok(())
}

/// `CONSISTENCY [WRITE level] [READ level]`. Without arguments it returns the levels.
fn consistency(client: &mut Client, args: Args<'_>, reply: &mut Reply<'_>) -> Result {
    fn level<L: FromStr>(word: Option<&[u8]>) -> Result<L> {
        let word = quoted(word.unwrap_or_default()).to_ascii_lowercase();
        word.parse().map_err(|_| CONSISTENCY_USAGE.into())
    }
    let (mut write, mut read) = (client.write, client.read);
    if args.len() == 1 {
        return reply_map(
            reply,
            &[("write", &write.to_string()), ("read", &read.to_string())],
        );
    }
    let mut words = args.from(1).iter();
    while let Some(word) = words.next() {
        match &word.to_ascii_uppercase()[..] {
            b"WRITE" => write = level(words.next())?,
            b"READ" => read = level(words.next())?,
            _ => return Err(CONSISTENCY_USAGE.into()),
        }
    }
    (client.write, client.read) = (write, read);
    reply.ok();
    Ok(())
}

/// `ECHO message`
fn echo(_: &mut Client, args: Args<'_>, reply: &mut Reply<'_>) -> Result {
    reply.bulk(&args[1]);
    Ok(())
}

/// `SELECT index`
fn select(client: &mut Client, args: Args<'_>, reply: &mut Reply<'_>) -> Result {
    client.database = database::parse(&args[1])?;
    reply.ok();
    Ok(())
}

/// `CLIENT ID | GETNAME | SETNAME name`. Clients ignore the refusal of `CLIENT SETINFO`, which Redis 7.0 lacks too.
fn client(client: &mut Client, args: Args<'_>, reply: &mut Reply<'_>) -> Result {
    let connection = &mut client.connection;
    match (&args[1].to_ascii_uppercase()[..], args.len()) {
        (b"ID", 2) => reply.integer(connection.id.expect("the listener numbers its connections")),
        (b"GETNAME", 2) if connection.name.is_empty() => reply.null(),
        (b"GETNAME", 2) => reply.bulk(&connection.name),
        (b"SETNAME", 3) if args[2].iter().all(u8::is_ascii_graphic) => {
            connection.name = args[2].to_vec();
            reply.ok();
        }
        (b"SETNAME", 3) => {
            return Err(Failure::from(
                "ERR Client names cannot contain spaces, newlines or special characters.",
            ));
        }
        _ => {
            return Err(unknown_subcommand(
                args,
                "CLIENT ID, GETNAME and SETNAME name",
            ));
        }
    }
    Ok(())
}

/// `CONFIG GET pattern [pattern ...]`
fn config(_: &mut Client, args: Args<'_>, reply: &mut Reply<'_>) -> Result {
    if !args[1].eq_ignore_ascii_case(b"GET") || args.len() < 3 {
        return Err(unknown_subcommand(args, "CONFIG GET pattern"));
    }
    let is_wanted = |name: &str| {
        let mut patterns = args.from(2).iter().map(<[u8]>::to_ascii_lowercase);
        patterns.any(|pattern| glob::matches(&pattern, name.as_bytes()))
    };
    let found = PARAMETERS.into_iter().filter(|(name, _)| is_wanted(name));
    reply_map(reply, &found.collect::<Vec<_>>())
}

/// The error for a subcommand that is not one of the `supported` ones.
pub fn unknown_subcommand(args: Args<'_>, supported: &str) -> Failure {
    let name = quoted(&args[1]);
    format!(
        "ERR unknown subcommand or wrong number of arguments for '{name}'; supported: {supported}"
    )
    .into()
}
