//! Tests of a primary with replicas: one keyspace with all databases, and its resync.

use fastrand::Rng;

use super::collection_tests::replicate;
use super::large_collection_tests::{GENERIC, WRITES, contents, copy_step, draw};
use super::script_tests::{eval, stopwatch};
use super::tests::Client;
use crate::{Outcome, Settings, Slots, Snapshot, slot};

pub fn member(seed: u64) -> Client {
    let mut client = Client::new(Settings {
        cluster: true,
        is_unsharded: true,
        journal: true,
        piece_bytes: 2,
        node_sizes: crate::NodeSizes::SMALL,
        seed,
        stopwatch,
        memory: 16 << 20,
        ..Settings::default()
    });
    client.session.address = Some(([127, 0, 0, 1], 1).into());
    client.engine.set_served_slots(&Slots::all());
    client
}

#[test]
fn a_replica_has_all_databases_and_refuses_writes() {
    let [mut primary, mut replica] = [1, 2].map(member);
    replica.engine.set_replica(true);
    primary.check(&[
        ("set gone 1", "+OK"),
        ("select 3", "+OK"),
        ("mset a 1 b 2", "+OK"),
        ("rpush jobs x", ":1"),
        ("lmove jobs taken left left", "$1 x"),
        ("select 0", "+OK"),
        ("flushdb", "+OK"),
    ]);
    replicate(&mut primary, &mut replica);
    replica.check(&[
        ("dbsize", ":0"),
        ("select 3", "+OK"),
        ("mget a b", "*2 $1 1 $1 2"),
        ("llen taken", ":1"),
    ]);
    assert!(replica.request("del a b").starts_with("-READONLY"));
    // An HTTP request reads from the primary.
    replica.session.address = None;
    assert!(matches!(
        replica.send(["get", "a"]).0,
        Outcome::Redirect { .. }
    ));
}

#[test]
fn a_resync_converges_under_writes_across_databases_and_slots() {
    const ACROSS: &str = "select 0,select 1,select 15,select 0,select 1,select 15,move K 0,move K 15,\
                          copy K K db 1 replace,rename K b,rename b K,rename K d,rename d K,\
                          swapdb 0 1,swapdb 15 1";
    for seed in 0..60 {
        let mut random = Rng::with_seed(seed);
        let writes = WRITES[seed as usize % WRITES.len()];
        let [mut primary, mut replica] = [seed, !seed].map(member);
        let mut write = |client: &mut Client| {
            let templates = match random.u8(..16) {
                0 => GENERIC,
                1..4 => ACROSS,
                _ => writes,
            };
            client.request(&draw(templates, &mut random));
        };
        // The replica has diverged, as a former primary has.
        for client in [&mut primary, &mut replica] {
            (0..150).for_each(|_| write(client));
            client.engine.journal().clear();
        }
        let slots = Slots::from_iter([b"a", b"b", b"d"].map(|key| slot::of(key)));
        let mut snapshot = Snapshot::of(&slots);
        while copy_step(&mut snapshot, &mut primary, &mut replica).1 {
            write(&mut primary);
        }
        for database in [0, 1, 15] {
            let [expected, copied] = [&mut primary, &mut replica].map(|client| {
                client.session.database = database;
                (client.request("dbsize"), contents(client))
            });
            assert_eq!(copied, expected, "seed {seed}, database {database}");
        }
    }
}

#[test]
fn a_collection_larger_than_a_frame_is_renamed_copied_and_moved() {
    let [mut primary, mut replica] = [1, 2].map(member);
    primary.engine.set_size_limits(1 << 20, usize::MAX);
    for _ in 0..200 {
        primary.request(&format!("rpush a {}", "v".repeat(10_000)));
        replicate(&mut primary, &mut replica);
    }
    primary.request("config set lua-time-limit 20");
    let aborted = "redis.call('rename', 'a', 'b') redis.call('move', 'b', 1) while true do end";
    assert!(eval(&mut primary, aborted).contains("time limit"));
    primary.check(&[
        ("rename a b", "+OK"),
        ("renamenx b c", ":1"),
        ("copy c d", ":1"),
        ("copy c e db 1", ":1"),
        ("move c 1", ":1"),
    ]);
    assert!(primary.engine.journal().bytes().len() < 100);
    replicate(&mut primary, &mut replica);
    for client in [&mut primary, &mut replica] {
        client.check(&[
            ("dbsize", ":1"),
            ("llen d", ":200"),
            ("select 1", "+OK"),
            ("dbsize", ":2"),
            ("llen c", ":200"),
            ("llen e", ":200"),
        ]);
    }
}

#[test]
fn an_interrupted_resync_of_some_slots_converges_under_renames() {
    const KEYS: [&str; 4] = ["a", "b", "c", "d"];
    for seed in 0..300 {
        let mut random = Rng::with_seed(seed);
        let [mut primary, mut replica] = [seed, !seed].map(member);
        for key in KEYS {
            primary.request(&draw(
                &format!("rpush {key}{}", " N".repeat(20)),
                &mut random,
            ));
        }
        replicate(&mut primary, &mut replica);
        let slots = KEYS.map(|key| slot::of(key.as_bytes())).into_iter();
        let mut snapshot = Snapshot::of(&slots.filter(|_| random.bool()).collect());
        for _ in 0..random.u8(1..30) {
            let [from, to] = [(); 2].map(|()| random.choice(KEYS).unwrap());
            let database = random.u8(..2);
            let writes = format!(
                "rename {from} {to},copy {from} {to} db {database} replace,move {from} {database},\
                 select {database},lpush {from} N,rpush {from} N"
            );
            primary.request(&draw(&writes, &mut random));
            if random.u8(..8) == 0 {
                // The replica falls out of the backlog, and misses this write.
                let mut missing = snapshot.remaining_slots();
                missing.extend(primary.engine.journal().touched().iter().copied());
                primary.engine.journal().clear();
                snapshot = Snapshot::of(&missing);
            } else {
                copy_step(&mut snapshot, &mut primary, &mut replica);
            }
        }
        while copy_step(&mut snapshot, &mut primary, &mut replica).1 {}
        for database in [0, 1] {
            let [expected, copied] = [&mut primary, &mut replica].map(|client| {
                client.session.database = database;
                KEYS.map(|key| client.request(&format!("lrange {key} 0 -1")))
            });
            assert_eq!(copied, expected, "seed {seed}, database {database}");
        }
    }
}
