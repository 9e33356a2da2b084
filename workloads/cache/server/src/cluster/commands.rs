//! The Cache's `CLUSTER` and `ROLE` commands, with Redis Cluster's reply formats.

use std::fmt::Write as _;

use quorate_cache_core::cluster::member::Health;
use quorate_cache_core::cluster::{ClusterMap, Endpoint, Name, Role, Shard};
use quorate_cache_core::{Engine, SLOTS, slot};
use quorate_resp::{Args, Reply};

use super::node_driver::NodeDriver;

/// `CLUSTER ...`.
pub fn execute(driver: &NodeDriver, engine: &Engine, args: Args<'_>, reply: &mut Reply<'_>) {
    let word = |at: usize| String::from_utf8_lossy(args.get(at).unwrap_or_default()).to_uppercase();
    let number = |at: usize| word(at).parse::<u16>().ok().filter(|slot| *slot < SLOTS);
    let map = driver.map();
    match (word(1).as_str(), args.len()) {
        ("SLOTS", 2) => slots(driver, map, reply),
        ("SHARDS", 2) => shards(driver, map, reply),
        ("NODES", 2) => reply.verbatim(&nodes(driver, map)),
        ("INFO", 2) => reply.verbatim(&info(driver, map)),
        ("REPLICAS" | "SLAVES", 3) => replicas(&nodes(driver, map), &word(2).to_lowercase(), reply),
        ("MYID", 2) => reply.bulk(node_id(&driver.node().id().name).as_bytes()),
        ("KEYSLOT", 3) => reply.integer(slot::of(args.get(2).unwrap_or_default()).into()),
        ("COUNTKEYSINSLOT", 3) => match number(2) {
            Some(slot) => reply.integer(engine.count_in_slot(slot) as i64),
            None => reply.error("ERR Invalid slot"),
        },
        ("GETKEYSINSLOT", 4) => match (number(2), word(3).parse::<usize>()) {
            (Some(slot), Ok(limit)) => {
                let keys = engine.keys_in_slot(slot, limit);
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
pub(super) fn node_id(name: &str) -> String {
    let digits = name.bytes().rev().fold(String::new(), |mut digits, byte| {
        let _ = write!(digits, "{byte:02x}");
        digits
    });
    format!("{digits:0<40}")[..40].to_owned()
}

/// The nodes of a shard, primary first.
fn shard_nodes<'m>(map: &'m ClusterMap, shard: &'m Shard) -> Vec<(&'m Name, &'m Endpoint)> {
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
        .filter_map(|name| Some((name, &map.nodes.get(name)?.endpoint)))
        .collect()
}

/// As in Redis, replicas that cannot serve reads are left out, and a failed primary stays until it is replaced.
fn slots(driver: &NodeDriver, map: &ClusterMap, reply: &mut Reply<'_>) {
    let served = map.shards.iter().filter(|shard| shard.primary.is_some());
    let ranges: Vec<_> = served
        .flat_map(|shard| shard.slots.ranges().map(move |range| (range, shard)))
        .collect();
    reply.array(ranges.len());
    for (range, shard) in ranges {
        let mut members = shard_nodes(map, shard);
        members.retain(|(name, _)| {
            let is_primary = shard.primary.as_ref().is_some_and(|it| it.name == **name);
            is_primary || driver.node().health(shard, name) == Health::Online
        });
        reply.array(2 + members.len());
        reply.integer(range.start.into());
        reply.integer(i64::from(range.end) - 1);
        for (name, endpoint) in members {
            reply.array(4);
            reply.bulk(endpoint.host.as_bytes());
            reply.integer(endpoint.client.into());
            reply.bulk(node_id(name).as_bytes());
            reply.array(0);
        }
    }
}

fn shards(driver: &NodeDriver, map: &ClusterMap, reply: &mut Reply<'_>) {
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
        let members = shard_nodes(map, shard);
        reply.array(members.len());
        for (at, (name, endpoint)) in members.into_iter().enumerate() {
            reply.map(7);
            let role = if at == 0 && shard.primary.is_some() {
                "master"
            } else {
                "replica"
            };
            let health = match driver.node().health(shard, name) {
                Health::Online => "online",
                Health::Loading => "loading",
                Health::Failed => "fail",
            };
            for (key, value) in [
                ("id", node_id(name)),
                ("ip", endpoint.host.clone()),
                ("endpoint", endpoint.host.clone()),
                ("role", role.to_owned()),
                ("health", health.to_owned()),
            ] {
                reply.bulk(key.as_bytes());
                reply.bulk(value.as_bytes());
            }
            reply.bulk(b"port");
            reply.integer(endpoint.client.into());
            reply.bulk(b"replication-offset");
            reply.integer(0);
        }
    }
}

fn nodes(driver: &NodeDriver, map: &ClusterMap) -> String {
    let mut lines = String::new();
    let own = &driver.node().id().name;
    for shard in &map.shards {
        let members = shard_nodes(map, shard);
        let first = members.first().map(|(name, _)| node_id(name));
        for (at, (name, endpoint)) in members.iter().enumerate() {
            let myself = if *name == own { "myself," } else { "" };
            let (role, of) = match (at, &first) {
                (1.., Some(primary)) => ("slave", primary.as_str()),
                _ => ("master", "-"),
            };
            let (fail, link) = match driver.node().health(shard, name) {
                Health::Failed => (",fail", "disconnected"),
                Health::Online | Health::Loading => ("", "connected"),
            };
            let (host, port) = (&endpoint.host, endpoint.client);
            let _ = write!(
                lines,
                "{} {host}:{port}@{port},{host} {myself}{role}{fail} {of} 0 0 {} {link}",
                node_id(name),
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

/// The lines of `CLUSTER NODES` that name this node as their primary.
fn replicas(nodes: &str, id: &str, reply: &mut Reply<'_>) {
    let has = |line: &str, column: usize, value: &str| line.split(' ').nth(column) == Some(value);
    match nodes.lines().find(|line| has(line, 0, id)) {
        None => reply.error(format_args!("ERR Unknown node {id}")),
        Some(line) if !has(line, 3, "-") => reply.error("ERR The specified node is not a master"),
        Some(_) => {
            let lines = nodes.lines().filter(|line| has(line, 3, id));
            reply.array(lines.clone().count());
            lines.for_each(|line| reply.text(line));
        }
    }
}

fn info(driver: &NodeDriver, map: &ClusterMap) -> String {
    let assigned = map.shards.iter().filter(|shard| shard.primary.is_some());
    let assigned: usize = assigned.map(|shard| shard.slots.len()).sum();
    let ok = driver.slots_ok();
    let state = if ok == usize::from(SLOTS) {
        "ok"
    } else {
        "fail"
    };
    let epoch = driver.node().shard().map_or(0, |shard| shard.epoch);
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
pub fn role(driver: &NodeDriver, reply: &mut Reply<'_>) {
    let node = driver.node();
    match node.role() {
        Role::Replica { .. } => {
            let primary = node.shard().and_then(|state| state.primary.as_ref());
            let endpoint = primary.and_then(|primary| driver.map().nodes.get(&primary.name));
            let endpoint = endpoint
                .map(|member| member.endpoint.clone())
                .unwrap_or_default();
            reply.array(5);
            reply.bulk(b"slave");
            reply.bulk(endpoint.host.as_bytes());
            reply.integer(endpoint.client.into());
            reply.bulk(if node.is_complete() {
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
                let endpoint = driver.map().nodes.get(name).map(|it| &it.endpoint);
                reply.text(endpoint.map_or(&**name, |it| it.host.as_str()));
                reply.text(endpoint.map_or(0, |it| it.client));
                reply.text(offset);
            }
        }
    }
}
