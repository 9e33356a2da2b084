//! Tests that `*STORE` and `RESTORE` replicate large results.

use fastrand::Rng;

use super::collection_tests::replicate;
use super::large_collection_tests::{GENERIC, contents, copy_step, draw};
use super::memory_tests::dump;
use super::tests::Client;
use crate::{Eviction, NodeSizes, Settings, Slots, Snapshot};

const MEMORY: usize = 32 << 20;

fn member(settings: Settings) -> Client {
    let mut client = Client::new(Settings {
        cluster: true,
        is_unsharded: true,
        journal: true,
        memory: MEMORY as u64,
        eviction: Eviction::Disabled,
        ..settings
    });
    client.engine.set_served_slots(&Slots::all());
    client.engine.set_size_limits(4096, usize::MAX);
    client.engine.set_write_copies(3);
    client
}

/// Adds elements of 1,000 bytes to the key `a` of both members.
fn fill(primary: &mut Client, replica: &mut Client, add: &str, bytes: usize) {
    for number in 0..bytes / 1000 {
        primary.request(&add.replace('N', &format!("{number:01000}")));
        replicate(primary, replica);
    }
}

#[test]
fn a_stored_result_may_fill_the_memory() {
    for (add, store, length) in [
        ("sadd a N", "sunionstore b a none", "scard b"),
        ("sadd a N", "sdiffstore b a none", "scard b"),
        (
            "zadd a 1 N",
            "zinterstore b 2 a a weights 1 2",
            "zcount b 3 3",
        ),
        ("zadd a 1 N", "zrangestore b a 0 -1", "zcard b"),
    ] {
        let [mut primary, mut replica] = [(); 2].map(|()| member(Settings::default()));
        fill(&mut primary, &mut replica, add, 13_000_000);
        primary.check(&[(store, ":13000")]);
        assert!(primary.engine.journal().bytes().len() < 100);
        replicate(&mut primary, &mut replica);
        replica.check(&[(length, ":13000")]);
        assert!(replica.engine.memory_usage().used() <= MEMORY as u64);
    }
}

#[test]
fn a_replica_gets_derived_keys_during_a_snapshot_and_after_it() {
    const WRITES: &str = "zadd K D N D N D N,zadd K D N D N,sadd K N N N N,zrem K N,zunionstore K 2 K K weights D 0.1,\
        zunionstore K 3 K K K aggregate max,zinterstore K 2 K K,zdiffstore K 2 K K,zrangestore K K 1 N,sunionstore K K K";
    for seed in 0..200 {
        let mut random = Rng::with_seed(seed);
        // With its large pieces, the model journals every result whole.
        let [mut primary, mut replica, mut model] = [2, 2, 1 << 20].map(|piece_bytes| {
            let settings = Settings {
                piece_bytes,
                node_sizes: NodeSizes::SMALL,
                seed: random.u64(..),
                ..Settings::default()
            };
            member(settings)
        });
        // Without their hash tag, the keys are in different slots.
        let rename = |text: &str| match seed % 2 {
            0 => text.to_owned(),
            _ => text.replace("{a}", "key"),
        };
        let mut snapshot = Snapshot::of(&Slots::all());
        let (mut step, mut end) = (0, usize::MAX);
        while step < end {
            let templates = if random.u8(..12) == 0 {
                GENERIC
            } else {
                WRITES
            };
            let write = rename(&draw(templates, &mut random));
            assert_eq!(
                primary.request(&write),
                model.request(&write),
                "seed {seed}: {write}"
            );
            if step < 30 {
                primary.engine.journal().clear();
            } else if !copy_step(&mut snapshot, &mut primary, &mut replica).1 {
                end = end.min(step + 10);
            }
            step += 1;
        }
        let [primary, replica, model] = [primary, replica, model].map(|mut client| {
            client.engine.set_replica(false);
            for number in 1..=3 {
                client.request(&format!("rename key{number} {{a}}{number}"));
            }
            contents(&mut client)
        });
        assert_eq!((&primary, &replica), (&model, &model), "seed {seed}");
    }
}

#[test]
fn a_restored_collection_may_exceed_a_sixteenth_of_the_memory() {
    for (add, length) in [
        ("rpush a N", "llen b"),
        ("sadd a N", "scard b"),
        ("zadd a 1 N", "zcard b"),
        ("hset a N v", "hlen b"),
        ("xadd a * f N", "xlen b"),
    ] {
        let [mut primary, mut replica] = [(); 2].map(|()| member(Settings::default()));
        fill(&mut primary, &mut replica, add, 4_000_000);
        let payload = dump(&mut primary, "a");
        let restore = |client: &mut Client| {
            client
                .send([&b"restore"[..], b"b", b"0", &payload, b"replace"])
                .1
        };
        assert_eq!(restore(&mut primary), b"+OK\r\n", "{add}");
        replicate(&mut primary, &mut replica);
        replica.check(&[(length, ":4000")]);
        assert!(dump(&mut replica, "b") == payload, "{add}");
        primary.engine.set_write_copies(9);
        assert!(restore(&mut primary).starts_with(b"-OOM the result and"));
    }
}

#[test]
fn a_large_payload_needs_little_memory_and_no_member_twice() {
    use quorate_cache_formats::{encode, payload, types};
    const LEN: u64 = 600_000;
    let mut client = Client::new(Settings {
        memory: 8 << 20,
        ..Settings::default()
    });
    for (type_byte, expected) in [(types::LIST, "+OK"), (types::SET, "-ERR Bad data format")] {
        let mut bytes = vec![type_byte];
        encode::length(&mut bytes, LEN);
        (0..LEN)
            .for_each(|number| encode::string(&mut bytes, (number % 1000).to_string().as_bytes()));
        payload::append_footer(&mut bytes);
        let reply = client
            .send([&b"restore"[..], b"a", b"0", &bytes, b"replace"])
            .1;
        assert_eq!(String::from_utf8_lossy(&reply).trim_end(), expected);
    }
    client.check(&[("llen a", ":600000"), ("lindex a -1", "$3 999")]);
}
