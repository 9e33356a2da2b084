//! The Redis commands that need connection or cluster state, so that the Cache server executes them instead of the storage
//! engine: `INFO`, `CLIENT`, `CLUSTER` and others.

use quorate_cache_core::command::Command;
use quorate_cache_core::{Millis, Session, requested_sections};
use quorate_resp::{Args, Reply, integer};

use super::client_filter::ClientFilter;
use super::clients::{Client, WaitState};
use super::server::Server;
use super::{export, info, persistence_commands};
use crate::cluster::{commands, sentinel};

/// Executes a command whose arity has been checked.
pub fn execute(
    server: &mut Server,
    command: &Command,
    client: &Client,
    session: &mut Session,
    args: Args<'_>,
    now: Millis,
) {
    match command.name {
        "info" => {
            let text = info::render(server, &requested_sections(args), now);
            server.reply(session).verbatim(&text);
        }
        "memory" => {
            let mut reply = Reply::new(&mut server.output, session.version);
            server
                .engine
                .write_memory_stats(info::rss_bytes(), &mut reply);
        }
        "replconf" => export::replconf(server, client, session, args),
        "sync" => export::sync(server, client, session),
        "client" => client_command(server, client, session, args, now),
        "sentinel" => discover(server, session, args),
        "cluster" if server.engine.is_sharded() => cluster(server, session, args),
        "readonly" | "readwrite" | "asking" if server.driver.is_some() => {
            // Slot ownership changes atomically, so there are no ASK redirects and ASKING does nothing.
            session.readonly =
                command.name == "readonly" || session.readonly && command.name == "asking";
            server.reply(session).ok();
        }
        "role" if server.driver.is_some() => {
            if let Some(driver) = &server.driver {
                commands::role(driver, &mut Reply::new(&mut server.output, session.version));
            }
        }
        "role" => {
            let mut reply = server.reply(session);
            reply.array(3);
            reply.bulk(b"master");
            reply.integer(0);
            reply.array(0);
        }
        "bgsave" => persistence_commands::bgsave(server, session, args),
        "bgrewriteaof" => persistence_commands::bgrewriteaof(server, session),
        "lastsave" => persistence_commands::lastsave(server, session),
        "shutdown" => server.reply(session).error(
            "ERR this member is managed by the operator: scale or delete its resource to stop it",
        ),
        "replicaof" | "slaveof" => server
            .reply(session)
            .error("ERR replication is managed by the operator"),
        _ => server
            .reply(session)
            .error("ERR This instance has cluster support disabled"),
    }
}

fn discover(server: &mut Server, session: &Session, args: Args<'_>) {
    let mut reply = Reply::new(&mut server.output, session.version);
    if let Some(driver) = &server.driver
        && let Some(tracker) = &driver.primary_tracker
    {
        sentinel::execute(driver.node(), tracker, args, &mut reply);
    } else {
        reply.error("ERR unknown command 'sentinel': it needs a Cache in mode Replicated");
    }
}

fn cluster(server: &mut Server, session: &Session, args: Args<'_>) {
    if let Some(driver) = &server.driver {
        let mut reply = Reply::new(&mut server.output, session.version);
        commands::execute(driver, &server.engine, args, &mut reply);
    }
}

fn client_command(
    server: &mut Server,
    client: &Client,
    session: &mut Session,
    args: Args<'_>,
    now: Millis,
) {
    let subcommand = args.get(1).unwrap_or_default().to_ascii_lowercase();
    match subcommand.as_slice() {
        b"list" => match ClientFilter::parse_list(args) {
            Ok(filter) => {
                let is_match = |client: &Client| filter.matches(client, session);
                let lines = server.clients.info_lines(is_match, session, now);
                server.reply(session).verbatim(&lines);
            }
            Err(error) => server.reply(session).error(error),
        },
        b"info" => {
            let line = client.info_line(session, now) + "\n";
            server.reply(session).verbatim(&line);
        }
        b"kill" => kill(server, session, args),
        b"unblock" => unblock(server, session, args),
        other => {
            let message = format!(
                "ERR unknown subcommand '{}'. Try CLIENT HELP.",
                String::from_utf8_lossy(other)
            );
            server.reply(session).error(message);
        }
    }
}

/// `CLIENT UNBLOCK ID [TIMEOUT|ERROR]`.
fn unblock(server: &mut Server, session: &Session, args: Args<'_>) {
    let unblock_mode = args.get(3).unwrap_or(b"timeout").to_ascii_lowercase();
    let unblock_mode = match unblock_mode.as_slice() {
        b"timeout" => Ok(WaitState::TimedOut),
        b"error" => Ok(WaitState::Unblocked),
        _ => Err("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
    };
    let id = args.get(2).and_then(integer);
    let id = id.ok_or("ERR value is not an integer or out of range");
    let unblocked = match (args.len(), unblock_mode, id) {
        (3 | 4, Ok(unblock_mode), Ok(id)) => {
            let mut clients = server.clients.iter();
            let client = clients.find(|client| client.id as i64 == id);
            Ok(client.is_some_and(|client| client.unblock(unblock_mode)))
        }
        (3 | 4, Err(reason), _) | (3 | 4, _, Err(reason)) => Err(reason),
        _ => Err("ERR wrong number of arguments for 'client|unblock' command"),
    };
    match unblocked {
        Ok(was_blocked) => server.reply(session).integer(was_blocked.into()),
        Err(reason) => server.reply(session).error(reason),
    }
}

/// `CLIENT KILL ADDRESS`, or by filters.
fn kill(server: &mut Server, session: &Session, args: Args<'_>) {
    let is_legacy_form = args.len() == 3;
    let filter = match is_legacy_form {
        true => Ok(ClientFilter::by_addr(
            String::from_utf8_lossy(args.get(2).unwrap_or_default()).into_owned(),
        )),
        false => ClientFilter::parse_kill(args, session.id),
    };
    let filter = match filter {
        Ok(filter) => filter,
        Err(error) => return server.reply(session).error(error),
    };
    if let Some(user) = filter
        .user
        .as_ref()
        .filter(|user| !server.engine.has_user(user))
    {
        return server
            .reply(session)
            .error(format_args!("ERR No such user '{user}'"));
    }
    let all = server.clients.iter();
    let matching = all.filter(|client| filter.matches(client, session));
    let killed = matching.map(Client::close).count();
    match (is_legacy_form, killed) {
        (true, 0) => server.reply(session).error("ERR No such client"),
        (true, _) => server.reply(session).ok(),
        (false, _) => server.reply(session).integer(killed as i64),
    }
}
