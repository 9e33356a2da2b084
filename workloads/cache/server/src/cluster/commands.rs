//! The `CLUSTER` and `ROLE` commands, with Redis Cluster's reply formats.

use std::fmt::Write as _;

use quorate_cache_core::cluster::member::Health;
use quorate_cache_core::cluster::{Contact, Map, Name, Role, Shard};
use quorate_cache_core::{Engine, SLOTS, slot};
use quorate_resp::{Args, Reply};

use super::seat::Seat;

/// `CLUSTER ...`.
pub fn answer(seat: &Seat, engine: &Engine, args: Args<'_>, reply: &mut Reply<'_>) {
    let word = |at: usize| String::from_utf8_lossy(args.get(at).unwrap_or_default()).to_uppercase();
    let number = |at: usize| word(at).parse::<u16>().ok().filter(|slot| *slot < SLOTS);
    let map = seat.map();
    match (word(1).as_str(), args.len()) {
        ("SLOTS", 2) => slots(seat, map, reply),
        ("SHARDS", 2) => shards(seat, map, reply),
        ("NODES", 2) => reply.verbatim(&nodes(seat, map)),
        ("INFO", 2) => reply.verbatim(&info(seat, map)),
        ("MYID", 2) => reply.bulk(id(&seat.node().id().name).as_bytes()),
        ("KEYSLOT", 3) => reply.integer(slot::of(args.get(2).unwrap_or_default()).into()),
        ("COUNTKEYSINSLOT", 3) => match number(2) {
            Some(slot) => reply.integer(engine.count_in_slot(slot) as i64),
            None => reply.error("ERR Invalid slot"),
        },
        ("GETKEYSINSLOT", 4) => match (number(2), word(3).parse::<usize>()) {
            (Some(slot), Ok(at_most)) => {
                let keys = engine.keys_in_slot(slot, at_most);
                reply.array(keys.len());
                keys.iter().for_each(|key| reply.bulk(key));
            }
            _ => reply.error("ERR Invalid slot"),
        },
        (
            "ADDSLOTS" | "ADDSLOTSRANGE" | "DELSLOTS" | "DELSLOTSRANGE" | "FAILOVER" | "FORGET"
            | "MEET" | "REPLICATE" | "RESET" | "SETSLOT",
            _,
        ) => reply.error("ERR slots and nodes are managed by the operator"),
        (other, _) => reply.error(format_args!(
            "ERR unknown subcommand or wrong number of arguments for '{}'. Try CLUSTER HELP.",
            other.to_lowercase()
        )),
    }
}

/// The Redis Cluster node ID: 40 hex digits. It is derived from the pod name, so it survives restarts.
fn id(name: &str) -> String {
    let digits = name.bytes().rev().fold(String::new(), |mut digits, byte| {
        let _ = write!(digits, "{byte:02x}");
        digits
    });
    format!("{digits:0<40}")[..40].to_owned()
}

/// The nodes of a shard, primary first.
fn holders<'m>(map: &'m Map, shard: &'m Shard) -> Vec<(&'m Name, &'m Contact)> {
    let primary = shard.primary.iter().map(|primary| &primary.name);
    let is_primary = |name: &&Name| {
        shard
            .primary
            .as_ref()
            .is_some_and(|primary| primary.name == **name)
    };
    let replicas = shard.members.iter().filter(|name| !is_primary(name));
    let names = primary.chain(replicas);
    names
        .filter_map(|name| Some((name, &map.nodes.get(name)?.contact)))
        .collect()
}

/// As in Redis, replicas that cannot serve reads are left out, and a failed primary stays until it is replaced.
fn slots(seat: &Seat, map: &Map, reply: &mut Reply<'_>) {
    let served = map.shards.iter().filter(|shard| shard.primary.is_some());
    let ranges: Vec<_> = served
        .flat_map(|shard| shard.slots.ranges().map(move |range| (range, shard)))
        .collect();
    reply.array(ranges.len());
    for (range, shard) in ranges {
        let mut holders = holders(map, shard);
        holders.retain(|(name, _)| {
            let is_primary = shard.primary.as_ref().is_some_and(|it| it.name == **name);
            is_primary || seat.node().health(shard, name) == Health::Online
        });
        reply.array(2 + holders.len());
        reply.integer(range.start.into());
        reply.integer(i64::from(range.end) - 1);
        for (name, contact) in holders {
            reply.array(4);
            reply.bulk(contact.host.as_bytes());
            reply.integer(contact.client.into());
            reply.bulk(id(name).as_bytes());
            reply.array(0);
        }
    }
}

fn shards(seat: &Seat, map: &Map, reply: &mut Reply<'_>) {
    reply.array(map.shards.len());
    for shard in &map.shards {
        reply.map(2);
        reply.bulk(b"slots");
        let ranges: Vec<_> = shard.slots.ranges().collect();
        reply.array(ranges.len() * 2);
        for range in ranges {
            reply.integer(range.start.into());
            reply.integer(i64::from(range.end) - 1);
        }
        reply.bulk(b"nodes");
        let holders = holders(map, shard);
        reply.array(holders.len());
        for (at, (name, contact)) in holders.into_iter().enumerate() {
            reply.map(7);
            let role = if at == 0 && shard.primary.is_some() {
                "master"
            } else {
                "replica"
            };
            let health = match seat.node().health(shard, name) {
                Health::Online => "online",
                Health::Loading => "loading",
                Health::Failed => "fail",
            };
            for (key, value) in [
                ("id", id(name)),
                ("ip", contact.host.clone()),
                ("endpoint", contact.host.clone()),
                ("role", role.to_owned()),
                ("health", health.to_owned()),
            ] {
                reply.bulk(key.as_bytes());
                reply.bulk(value.as_bytes());
            }
            reply.bulk(b"port");
            reply.integer(contact.client.into());
            reply.bulk(b"replication-offset");
            reply.integer(0);
        }
    }
}

fn nodes(seat: &Seat, map: &Map) -> String {
    let mut lines = String::new();
    let own = &seat.node().id().name;
    for shard in &map.shards {
        let holders = holders(map, shard);
        let first = holders.first().map(|(name, _)| id(name));
        for (at, (name, contact)) in holders.iter().enumerate() {
            let myself = if *name == own { "myself," } else { "" };
            let (role, of) = match (at, &first) {
                (1.., Some(primary)) => ("slave", primary.as_str()),
                _ => ("master", "-"),
            };
            let (fail, link) = match seat.node().health(shard, name) {
                Health::Failed => (",fail", "disconnected"),
                Health::Online | Health::Loading => ("", "connected"),
            };
            let (host, port) = (&contact.host, contact.client);
            let _ = write!(
                lines,
                "{} {host}:{port}@{port},{host} {myself}{role}{fail} {of} 0 0 {} {link}",
                id(name),
                shard.epoch
            );
            if at == 0 {
                for range in shard.slots.ranges() {
                    let _ = write!(lines, " {}-{}", range.start, range.end - 1);
                }
            }
            lines.push('\n');
        }
    }
    lines
}

fn info(seat: &Seat, map: &Map) -> String {
    let assigned = map.shards.iter().filter(|shard| shard.primary.is_some());
    let assigned: usize = assigned.map(|shard| shard.slots.len()).sum();
    let ok = seat.slots_ok();
    let state = if ok == usize::from(SLOTS) {
        "ok"
    } else {
        "fail"
    };
    let epoch = seat.node().place().map_or(0, |shard| shard.epoch);
    [
        ("cluster_state", state.to_owned()),
        ("cluster_slots_assigned", assigned.to_string()),
        ("cluster_slots_ok", ok.to_string()),
        // The controller alone detects failures, so none is ever merely suspected.
        ("cluster_slots_pfail", "0".to_owned()),
        ("cluster_slots_fail", (assigned - ok).to_string()),
        ("cluster_known_nodes", map.nodes.len().to_string()),
        ("cluster_size", map.shards.len().to_string()),
        ("cluster_current_epoch", map.version.to_string()),
        ("cluster_my_epoch", epoch.to_string()),
    ]
    .iter()
    .fold(String::new(), |mut text, (key, value)| {
        let _ = write!(text, "{key}:{value}\r\n");
        text
    })
}

/// `ROLE`.
pub fn role(seat: &Seat, reply: &mut Reply<'_>) {
    let node = seat.node();
    match node.role() {
        Role::Replica { .. } => {
            let primary = node.place().and_then(|place| place.primary.as_ref());
            let contact = primary.and_then(|primary| seat.map().nodes.get(&primary.name));
            let contact = contact
                .map(|member| member.contact.clone())
                .unwrap_or_default();
            reply.array(5);
            reply.bulk(b"slave");
            reply.bulk(contact.host.as_bytes());
            reply.integer(contact.client.into());
            reply.bulk(if node.is_whole() {
                b"connected"
            } else {
                b"sync"
            });
            reply.integer(node.offset() as i64);
        }
        _ => {
            let replicas: Vec<_> = node.replicas().collect();
            reply.array(3);
            reply.bulk(b"master");
            reply.integer(node.offset() as i64);
            reply.array(replicas.len());
            for (name, offset) in replicas {
                reply.array(3);
                reply.bulk(name.as_bytes());
                reply.text(0);
                reply.text(offset);
            }
        }
    }
}
