//! Tests of the expiry of hash fields in copies, scripts and snapshots.

use fastrand::Rng;

use super::collection_tests::replicate;
use super::large_collection_tests::{GENERIC, contents, copy_step, draw};
use super::persistence_tests::{load, save};
use super::script_tests::eval;
use super::tests::Client;
use super::unsharded_tests::member;
use crate::{Settings, Slots, Snapshot, slot};

const WRITES: &str = "hset K N N N N N N,hsetex K ex N fields 2 N N N N,hsetex K keepttl fields 1 N N,hincrby K N 1,\
                      hexpire K N fields 4 N N N N,hexpire K N gt fields 2 N N,hpersist K fields 2 N N,hdel K N,\
                      hgetex K ex D fields 2 N N,hgetdel K fields 1 N";

fn state(client: &mut Client) -> Vec<String> {
    let names = Vec::from_iter((0..60).map(|it| it.to_string())).join(" ");
    let mut state = contents(client);
    state.extend(
        (1..=3).map(|it| client.request(&format!("hpexpiretime {{a}}{it} fields 60 {names}"))),
    );
    state
}

fn write(client: &mut Client, random: &mut Rng) {
    let write = draw(
        if random.u8(..20) == 0 {
            GENERIC
        } else {
            WRITES
        },
        random,
    );
    let reply = client.request(&write);
    assert!(
        !reply.starts_with('-') || reply.contains("key") || reply.contains("same"),
        "{write}: {reply}"
    );
    client.now += 200;
    if random.u8(..4) == 0 {
        client.engine.tick(client.now);
    }
}

#[test]
fn a_resync_converges_while_fields_expire_and_scripts_are_undone() {
    for seed in 0..30 {
        let mut random = Rng::with_seed(seed);
        let [mut primary, mut replica] = [seed, !seed].map(member);
        replica.engine.set_replica(true);
        primary.request("config set lua-time-limit 20");
        (0..80).for_each(|_| write(&mut primary, &mut random));
        primary.engine.journal().clear();
        let mut snapshot = Snapshot::of(&Slots::from_iter([slot::of(b"a")]));
        while copy_step(&mut snapshot, &mut primary, &mut replica).1 {
            write(&mut primary, &mut random);
            if random.u8(..16) == 0 {
                let (before, undone) = (
                    state(&mut primary),
                    draw(WRITES, &mut random).replace(' ', "','"),
                );
                let reply = eval(
                    &mut primary,
                    &format!("redis.call('{undone}') while true do end"),
                );
                assert!(reply.contains("time limit"), "{reply}");
                assert_eq!(state(&mut primary), before, "seed {seed}: {undone}");
            }
        }
        replica.now = primary.now;
        assert_eq!(state(&mut replica), state(&mut primary), "seed {seed}");
        // After a failover, the replica deletes the rest.
        replica.engine.set_replica(false);
        replica.engine.tick(replica.now + 60_000);
        assert!(!replica.engine.keyspace.has_field_expiry());
    }
}

#[test]
fn a_snapshot_and_a_dump_keep_the_expiry_of_fields() {
    for seed in 0..30 {
        let mut random = Rng::with_seed(seed);
        let mut source = Client::new(Settings {
            piece_bytes: 2 + seed as usize % 2 * 1000,
            seed,
            ..Settings::default()
        });
        (0..80).for_each(|_| write(&mut source, &mut random));
        let saved = save(&mut source, 1, |source| write(source, &mut random));
        let mut target = load(&saved, Settings::default(), 0);
        target.now = source.now;
        let copy = "local value = redis.call('dump', '{a}1') \
                    if value then redis.call('restore', '{a}1', math.max(0, redis.call('pttl', '{a}1')), value, 'replace') end";
        assert_eq!(eval(&mut target, copy), "$-1\r\n");
        assert_eq!(state(&mut target), state(&mut source), "seed {seed}");
    }
}

#[test]
fn a_replica_hides_expired_fields_until_its_primary_deletes_them_in_steps() {
    let [mut primary, mut replica] = [1, 2].map(member);
    replica.engine.set_replica(true);
    primary.request("hset h kept 1");
    for number in 0..2500 {
        primary.request(&format!("hsetex h px 10 fields 1 {number} v"));
    }
    replicate(&mut primary, &mut replica);
    replica.now += 10;
    replica.engine.tick(replica.now);
    replica.check(&[
        ("hlen h", ":1"),
        ("hget h 7", "$-1"),
        ("hkeys h", "*1 $4 kept"),
        ("hrandfield h", "$4 kept"),
        ("hrandfield h -2", "*2 $4 kept $4 kept"),
    ]);
    assert_eq!(replica.engine.statistics().expired_fields, 0);
    for expected in [1000, 2000, 2500] {
        primary.engine.tick(replica.now);
        assert_eq!(primary.engine.statistics().expired_fields, expected);
    }
    replicate(&mut primary, &mut replica);
    assert!(!replica.engine.keyspace.has_field_expiry());
}

#[test]
fn an_importing_primary_leaves_the_expiry_of_imported_keys_and_fields_to_the_source() {
    let [mut source, mut target] = [1, 2].map(member);
    let imported = Slots::from_iter([slot::of(b"a")]);
    target.engine.set_importing_slots(Some(&imported));
    for name in ["{a}kept", "{a}expired", "{b}other"] {
        source.request(&format!("set {name} 1 px 100"));
        source.request(&format!("hsetex {name}-hash px 100 fields 1 f 1"));
    }
    replicate(&mut source, &mut target);
    source.request("persist {a}kept");
    source.request("hpersist {a}kept-hash fields 1 f");

    // The target sees the old TTLs end before it gets these changes.
    target.now += 1000;
    let is_idle = (0..10).any(|_| target.engine.tick(target.now) > target.now);
    assert!(is_idle);
    assert_eq!(target.engine.len(0), 4);
    replicate(&mut source, &mut target);

    target.engine.set_importing_slots(None);
    target.now += 2000;
    target.engine.tick(target.now);
    assert_eq!(target.engine.len(0), 2);
    for read in ["get {a}kept", "hget {a}kept-hash f"] {
        assert_eq!(target.request(read), source.request(read));
    }
}
