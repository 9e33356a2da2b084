//! Tests which values enter the second tier, and how commands treat them there.

use super::collection_tests::replicate;
use super::origin_tests::needed_io;
use super::script_tests::{eval, stopwatch};
use super::tests::Client;
use crate::change::Change;
use crate::{Io, Settings};

fn member(tier_bytes: u64) -> Client {
    Client::new(Settings {
        tier_bytes,
        journal: true,
        stopwatch,
        ..Settings::default()
    })
}

fn demote(client: &mut Client, command: &str, length: usize) {
    client.request(&format!("{command} {}", "v".repeat(length)));
    let key = command.split(' ').nth(1).unwrap().as_bytes();
    let keyspace = &mut client.engine.keyspace;
    keyspace
        .apply_change(Change::Demote { database: 0, key })
        .unwrap();
    keyspace.finish_request();
}

#[test]
fn only_strings_from_64_bytes_to_a_quarter_of_the_tier_are_kept() {
    for (command, length, kept) in [
        ("set k", 63, 0),
        ("set k", 64, 1),
        ("set k", 100, 1),
        ("set k", 101, 0),
        ("hset k f", 64, 0),
    ] {
        let mut client = member(400);
        demote(&mut client, command, length);
        assert_eq!(client.engine.len(0), kept, "{command} {length}");
        assert_eq!(client.engine.statistics().demoted, kept as u64);
        assert_eq!(client.engine.has_effects(), kept == 1);
    }
}

#[test]
fn the_oldest_value_is_evicted_when_the_log_wraps() {
    let mut client = member(400);
    for key in 0..5 {
        demote(&mut client, &format!("set {key}"), 100);
        assert_eq!(client.engine.tier().take_write().0, key * 100);
    }
    client.check(&[("exists 0", ":0"), ("exists 1 2 3 4", ":4")]);
    assert_eq!(client.engine.statistics().evicted, 1);
    client.request("flushall");
    assert_eq!(client.engine.tier().keys(), 0);
}

#[test]
fn values_are_evicted_while_the_disk_is_behind() {
    let mut client = member(8 << 20);
    demote(&mut client, "set a", 2 << 20);
    demote(&mut client, "set b", 64);
    client.engine.tier().on_written(1);
    demote(&mut client, "set c", 64);
    client.check(&[("exists a c", ":2"), ("exists b", ":0")]);
}

#[test]
fn only_commands_that_need_the_value_wait_for_it() {
    for (request, reads) in [
        ("strlen k", 1),
        ("set k v get", 1),
        ("set k get xx", 0),
        ("ttl k", 0),
        ("del k", 0),
        ("spublish k m", 0),
    ] {
        let mut client = member(400);
        demote(&mut client, "set k", 64);
        assert_eq!(needed_io(&mut client, request).len(), reads, "{request}");
    }
}

#[test]
fn only_a_primary_promotes_and_watches_see_no_change() {
    let mut client = member(400);
    demote(&mut client, "set k", 64);
    client.check(&[
        ("watch k", "+OK"),
        ("config set maxmemory-policy lru", "+OK"),
    ]);
    let [Io::Promote(location)] = needed_io(&mut client, "get k")[..] else {
        panic!("the value is not in the tier");
    };
    for is_replica in [true, false] {
        client.engine.set_replica(is_replica);
        client
            .engine
            .promote(0, b"k", location, &[b'v'; 64], client.now);
        assert_eq!(client.engine.tier().keys(), usize::from(is_replica));
    }
    client.check(&[
        ("multi", "+OK"),
        ("strlen k", "+QUEUED"),
        ("exec", "*1 :64"),
    ]);
}

#[test]
fn a_replica_keeps_a_key_that_its_primary_demotes() {
    let [mut primary, mut replica] = [400; 2].map(member);
    demote(&mut primary, "set k", 64);
    replicate(&mut primary, &mut replica);
    assert_eq!(replica.engine.len(0), 1);
}

#[test]
fn an_undeclared_key_stays_evicted_after_its_script_is_aborted() {
    let [mut primary, mut replica] = [400; 2].map(member);
    demote(&mut primary, "set k", 64);
    primary.request("config set lua-time-limit 20");
    assert!(eval(&mut primary, "redis.call('get', 'k') while true do end").contains("time limit"));
    replicate(&mut primary, &mut replica);
    assert!(primary.engine.is_empty() && replica.engine.is_empty());
}

#[test]
fn demoted_keys_are_evicted_when_nothing_else_is_left() {
    let mut client = member(400);
    demote(&mut client, "set k", 64);
    client.check(&[("config set maxmemory 1", "+OK"), ("dbsize", ":0")]);
}
