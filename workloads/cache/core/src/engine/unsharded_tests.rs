//! Tests of a primary with replicas: one keyspace with all databases, and its resync.

use fastrand::Rng;

use super::collection_tests::replicate;
use super::large_collection_tests::{GENERIC, WRITES, contents, copy_step, draw};
use super::tests::Client;
use crate::{Outcome, Settings, Slots, Snapshot, slot};

fn member(seed: u64) -> Client {
    let mut client = Client::new(Settings {
        cluster: true,
        is_unsharded: true,
        journal: true,
        piece_bytes: 2,
        seed,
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
                          copy K K db 1 replace,rename K b,rename b K,rename K d,rename d K";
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
