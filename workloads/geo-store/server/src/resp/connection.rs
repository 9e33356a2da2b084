//! Commands about the connection and the server, including `CONSISTENCY`, which sets the connection's consistency levels.

use std::str::FromStr;

use bytes::Bytes;
use quorate_resp::{Args, glob};

use super::client::Client;
use super::plan::integer;
use super::reply::{ErrorReply, Frame, OK, Response, quoted};

/// The Redis version whose replies are imitated. Clients choose their commands by it.
const REDIS_VERSION: &str = "7.0.15";
/// The Redis parameters that describe this server. `redis-benchmark` reads the first two.
const PARAMETERS: [(&str, &str); 4] = [
    ("save", ""),
    ("appendonly", "yes"),
    ("appendfsync", "always"),
    ("databases", "1"),
];
const CONSISTENCY_USAGE: ErrorReply =
    ErrorReply::of("ERR syntax error; use CONSISTENCY [WRITE one|quorum|all] [READ one|quorum]");

/// `CONSISTENCY [WRITE one|quorum|all] [READ one|quorum]`. Without arguments it returns the levels.
pub fn consistency(client: &mut Client, args: Args<'_>) -> Response {
    fn level<L: FromStr>(word: Option<&[u8]>) -> Result<L, ErrorReply> {
        let word = quoted(word.unwrap_or_default()).to_ascii_lowercase();
        word.parse().map_err(|_| CONSISTENCY_USAGE)
    }
    let (mut write, mut read) = (client.write, client.read);
    if args.len() == 1 {
        let levels = [("write", write.to_string()), ("read", read.to_string())];
        return Ok(Frame::Map(
            levels
                .map(|(name, level)| (name.into(), level.into()))
                .into(),
        ));
    }
    let mut words = args.from(1).iter();
    while let Some(word) = words.next() {
        match &word.to_ascii_uppercase()[..] {
            b"WRITE" => write = level(words.next())?,
            b"READ" => read = level(words.next())?,
            _ => return Err(CONSISTENCY_USAGE),
        }
    }
    (client.write, client.read) = (write, read);
    Ok(OK)
}

/// `ECHO message`
pub fn echo(_: &mut Client, args: Args<'_>) -> Response {
    Ok(Frame::Bulk(Bytes::copy_from_slice(&args[1])))
}

/// `SELECT 0`
pub fn select(_: &mut Client, args: Args<'_>) -> Response {
    match integer(&args[1])? {
        0 => Ok(OK),
        _ => Err(ErrorReply::of("ERR DB index is out of range")),
    }
}

/// `CLIENT ID | GETNAME | SETNAME name`. Clients ignore the refusal of `CLIENT SETINFO`, which Redis 7.0 lacks too.
pub fn client(client: &mut Client, args: Args<'_>) -> Response {
    let connection = &mut client.connection;
    match (&args[1].to_ascii_uppercase()[..], args.len()) {
        (b"ID", 2) => Ok(connection.id.map_or(Frame::Null, Frame::Integer)),
        (b"GETNAME", 2) if connection.name.is_empty() => Ok(Frame::Null),
        (b"GETNAME", 2) => Ok(Frame::Bulk(connection.name.clone().into())),
        (b"SETNAME", 3) if args[2].iter().all(u8::is_ascii_graphic) => {
            connection.name = args[2].to_vec();
            Ok(OK)
        }
        (b"SETNAME", 3) => Err(ErrorReply::of(
            "ERR Client names cannot contain spaces, newlines or special characters.",
        )),
        _ => Err(unknown_subcommand(
            args,
            "CLIENT ID, GETNAME and SETNAME name",
        )),
    }
}

/// `CONFIG GET pattern [pattern ...]`
pub fn config(_: &mut Client, args: Args<'_>) -> Response {
    if !args[1].eq_ignore_ascii_case(b"GET") || args.len() < 3 {
        return Err(unknown_subcommand(args, "CONFIG GET pattern"));
    }
    let is_wanted = |name: &str| {
        let mut patterns = args.from(2).iter().map(<[u8]>::to_ascii_lowercase);
        patterns.any(|pattern| glob::matches(&pattern, name.as_bytes()))
    };
    let found = PARAMETERS.into_iter().filter(|(name, _)| is_wanted(name));
    Ok(Frame::Map(
        found
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
    ))
}

/// `INFO [section ...]`. The figures are this member's.
pub fn info(client: &mut Client, args: Args<'_>) -> Response {
    let status = client.handle.status();
    let version = env!("CARGO_PKG_VERSION");
    let server = format!(
        "redis_version:{REDIS_VERSION}\r\nredis_mode:standalone\r\ngeo_store_version:{version}\r\n"
    );
    let mut replication = format!(
        "role:master\r\nowned_partitions:{}\r\nrecovering_partitions:{}\r\nunreachable_members:{}\r\n",
        status.owned_partitions,
        status.recovering_partitions,
        status.unreachable.len()
    );
    for pair in &status.own_divergence {
        replication += &format!("divergence_ms_{}:{}\r\n", pair.to, pair.age_ms);
    }
    let sections = [
        ("Server", server),
        (
            "Persistence",
            format!("loading:{}\r\n", u8::from(status.loading_partitions > 0)),
        ),
        ("Replication", replication),
        (
            "Keyspace",
            format!("member_keys:{}\r\n", status.replica.keys),
        ),
    ];
    let is_named = |name: &str| {
        args.from(1)
            .iter()
            .any(|it| it.eq_ignore_ascii_case(name.as_bytes()))
    };
    let wants_all = args.len() == 1 || ["default", "all", "everything"].into_iter().any(is_named);
    let wanted = sections
        .into_iter()
        .filter(|(name, _)| wants_all || is_named(name));
    let texts: Vec<_> = wanted
        .map(|(name, lines)| format!("# {name}\r\n{lines}"))
        .collect();
    Ok(Frame::Verbatim(texts.join("\r\n")))
}

/// The error for a subcommand that is not one of the `supported` ones.
pub fn unknown_subcommand(args: Args<'_>, supported: &str) -> ErrorReply {
    let name = quoted(&args[1]);
    format!(
        "ERR unknown subcommand or wrong number of arguments for '{name}'; supported: {supported}"
    )
    .into()
}
