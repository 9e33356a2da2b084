//! The commands that are not the engine's: of the connections, and of the cluster.

use quorate_cache_core::command::Command;
use quorate_cache_core::{Millis, Session};
use quorate_resp::{Args, Reply, integer};

use super::chosen::Chosen;
use super::clients::{Client, Patience};
use super::information;
use super::shard::Shard;
use crate::cluster::commands;

/// Answers one; its arity was checked.
pub fn answer(
    shard: &mut Shard,
    command: &Command,
    client: &Client,
    session: &mut Session,
    args: Args<'_>,
    now: Millis,
) {
    match command.name {
        "info" => {
            let sections = args.from(1).iter();
            let sections = sections.map(|name| String::from_utf8_lossy(name).to_lowercase());
            let text = information::of(shard, &sections.collect::<Vec<_>>(), now);
            shard.reply(session).verbatim(&text);
        }
        "client" => of_clients(shard, client, session, args, now),
        "cluster" if shard.seat.is_some() => cluster(shard, session, args),
        "readonly" | "readwrite" | "asking" if shard.seat.is_some() => {
            // Slots change hands in one step: nobody is sent to ask.
            session.readonly = command.name == "readonly" || session.readonly && command.name == "asking";
            shard.reply(session).ok();
        }
        "role" if shard.seat.is_some() => {
            if let Some(seat) = &shard.seat {
                commands::role(seat, &mut Reply::new(&mut shard.output, session.version));
            }
        }
        "role" => {
            let mut reply = shard.reply(session);
            reply.array(3);
            reply.bulk(b"master");
            reply.integer(0);
            reply.array(0);
        }
        "shutdown" => shard.reply(session).error(
            "ERR this member belongs to a resource: scale or delete that, and its operator ends the member",
        ),
        "replicaof" | "slaveof" => shard
            .reply(session)
            .error("ERR who follows whom is the operator's to say"),
        _ => shard
            .reply(session)
            .error("ERR This instance has cluster support disabled"),
    }
}

fn cluster(shard: &mut Shard, session: &Session, args: Args<'_>) {
    if let Some(seat) = &shard.seat {
        let mut reply = Reply::new(&mut shard.output, session.version);
        commands::answer(seat, &shard.engine, args, &mut reply);
    }
}

fn of_clients(
    shard: &mut Shard,
    client: &Client,
    session: &mut Session,
    args: Args<'_>,
    now: Millis,
) {
    let subcommand = args.get(1).unwrap_or_default().to_ascii_lowercase();
    match subcommand.as_slice() {
        b"list" => match Chosen::listed(args) {
            Ok(chosen) => {
                let is_meant = |client: &Client| chosen.means(client);
                let lines = shard.clients.lines(is_meant, session, now);
                shard.reply(session).verbatim(&lines);
            }
            Err(refusal) => shard.reply(session).error(refusal),
        },
        b"info" => {
            let line = client.line(session, now) + "\n";
            shard.reply(session).verbatim(&line);
        }
        b"kill" => kill(shard, session, args),
        b"unblock" => unblock(shard, session, args),
        // Nobody is told of changes instead of another.
        b"getredir" => shard.reply(session).integer(-1),
        other => {
            let words = format!(
                "ERR unknown subcommand '{}'. Try CLIENT HELP.",
                String::from_utf8_lossy(other)
            );
            shard.reply(session).error(words);
        }
    }
}

/// `CLIENT UNBLOCK ID [TIMEOUT|ERROR]`.
fn unblock(shard: &mut Shard, session: &Session, args: Args<'_>) {
    let how = args.get(3).unwrap_or(b"timeout").to_ascii_lowercase();
    let how = match how.as_slice() {
        b"timeout" => Ok(Patience::Over),
        b"error" => Ok(Patience::Unblocked),
        _ => Err("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
    };
    let id = args.get(2).and_then(integer);
    let id = id.ok_or("ERR value is not an integer or out of range");
    let unblocked = match (args.len(), how, id) {
        (3 | 4, Ok(how), Ok(id)) => {
            let mut clients = shard.clients.iter();
            let client = clients.find(|client| client.id as i64 == id);
            Ok(client.is_some_and(|client| client.unblock(how)))
        }
        (3 | 4, Err(why), _) | (3 | 4, _, Err(why)) => Err(why),
        _ => Err("ERR wrong number of arguments for 'client|unblock' command"),
    };
    match unblocked {
        Ok(yes) => shard.reply(session).integer(yes.into()),
        Err(why) => shard.reply(session).error(why),
    }
}

/// `CLIENT KILL ADDRESS`, or by filters.
fn kill(shard: &mut Shard, session: &Session, args: Args<'_>) {
    let is_old = args.len() == 3;
    let chosen = match is_old {
        true => Ok(Chosen::at(
            String::from_utf8_lossy(args.get(2).unwrap_or_default()).into_owned(),
        )),
        false => Chosen::killed(args, session.id),
    };
    let chosen = match chosen {
        Ok(chosen) => chosen,
        Err(refusal) => return shard.reply(session).error(refusal),
    };
    let all = shard.clients.iter();
    let meant = all.filter(|client| chosen.means(client));
    let killed = meant.map(Client::end).count();
    match (is_old, killed) {
        (true, 0) => shard.reply(session).error("ERR No such client"),
        (true, _) => shard.reply(session).ok(),
        (false, _) => shard.reply(session).integer(killed as i64),
    }
}
