//! Tests of large collections: copies in pieces, size limits and lazy freeing.

use fastrand::Rng;

use super::collection_tests::replicate;
use super::script_tests::{eval, stopwatch};
use super::tests::Client;
use crate::{Eviction, Settings, Slots, Snapshot, change, slot};

const KEYS: [&str; 3] = ["{a}1", "{a}2", "{a}3"];
/// The commands that add the element `N` to the key `a`.
const ADDS: [&str; 4] = ["rpush a N", "sadd a N", "zadd a 1 N", "hset a N v"];
/// Per type: writes, of which the first adds elements.
pub const WRITES: [&str; 5] = [
    "rpush K D D D,lpush K D D,lpop K,rpop K 2,lrem K 0 D,lrem K -2 D,ltrim K 1 -2,lset K N D,linsert K after D D,lmove K K left right",
    "sadd K N N N,sadd K N N,srem K N N,smove K K N",
    "zadd K D N D N D N,zincrby K D N,zpopmin K,zpopmax K 2,zremrangebyscore K D 1,zremrangebyrank K 3 D,zrem K N",
    "hset K N N N N N N,hsetnx K N N,hincrby K N N,hdel K N N",
    "xadd K 0-* N N,xadd K maxlen N 0-* N N,xdel K 0-D,xtrim K minid 0-D,xgroup create K g 0,xgroup create K g 0,xack K g 0-D,\
     xreadgroup group g D count D streams K >,xautoclaim K g D 0 0-D,xgroup delconsumer K g D,xgroup destroy K g",
];
pub const GENERIC: &str =
    "rename K K,rename K K,copy K K replace,copy K K replace,expire K 99,persist K,del K";

fn member(settings: Settings) -> Client {
    let mut client = Client::new(Settings {
        cluster: true,
        journal: true,
        stopwatch,
        ..settings
    });
    client.engine.set_served_slots(&Slots::all());
    client
}

fn with_pieces(piece_bytes: usize, seed: u64) -> Client {
    member(Settings {
        piece_bytes,
        node_sizes: crate::NodeSizes::SMALL,
        seed,
        ..Settings::default()
    })
}

pub fn draw(templates: &str, random: &mut Rng) -> String {
    let template = random.choice(Vec::from_iter(templates.split(','))).unwrap();
    let words = template.split(' ').map(|word| match word {
        "K" => random.choice(KEYS).unwrap().into(),
        "N" => random.u8(..60).to_string(),
        "D" => random.u8(..10).to_string(),
        "0-D" => format!("0-{}", random.u8(..10)),
        _ => word.to_owned(),
    });
    Vec::from_iter(words).join(" ")
}

pub fn contents(client: &mut Client) -> Vec<String> {
    let mut found = Vec::new();
    for key in KEYS {
        for read in [
            "type K",
            "hlen K",
            "lrange K 0 -1",
            "smembers K",
            "zrange K 0 -1 withscores",
            "pttl K",
            "xrange K - +",
            "xinfo groups K",
            "xinfo consumers K g",
            "xpending K g - + 99",
        ] {
            found.push(client.request(&read.replace('K', key)));
        }
        let hash = client.request(&format!("hgetall {key}"));
        let words = Vec::from_iter(hash.split(' ').skip(1));
        let mut fields = Vec::from_iter(words.chunks(4).map(<[&str]>::concat));
        fields.sort();
        found.extend(fields);
    }
    found
}

/// Sends the journal and one chunk. Returns the chunk's size, and whether more follow.
pub fn copy_step(snapshot: &mut Snapshot, from: &mut Client, to: &mut Client) -> (usize, bool) {
    snapshot.observe(from.engine.journal().bytes());
    replicate(from, to);
    let mut chunk = Vec::new();
    let more = from.engine.snapshot_next(snapshot, 1, &mut chunk);
    change::frames(&chunk).for_each(|frame| to.engine.apply(frame, from.now).unwrap());
    (chunk.len(), more)
}

/// The model's pieces are so large that it uses none of the code for large collections.
#[test]
fn a_copy_in_pieces_converges_under_writes_and_aborted_scripts() {
    for seed in 0..500 {
        let (mut random, writes) = (Rng::with_seed(seed), WRITES[seed as usize % 5]);
        let [mut primary, mut replica, mut model] =
            [2, 2, 1 << 20].map(|bytes| with_pieces(bytes, random.u64(..)));
        primary.request("config set lua-time-limit 20");
        for _ in 0..random.u8(..60) {
            let add = draw(writes.split(',').next().unwrap(), &mut random);
            assert_eq!(primary.request(&add), model.request(&add));
        }
        primary.engine.journal().clear();
        let mut snapshot = Snapshot::of(&Slots::from_iter([slot::of(b"a")]));
        while copy_step(&mut snapshot, &mut primary, &mut replica).1 {
            let write = draw(
                if random.u8(..12) == 0 {
                    GENERIC
                } else {
                    writes
                },
                &mut random,
            );
            if random.u8(..8) == 0 {
                let script = format!(
                    "redis.pcall('{}') while true do end",
                    write.replace(' ', "','")
                );
                assert!(eval(&mut primary, &script).contains("time limit"));
            } else {
                assert_eq!(
                    primary.request(&write),
                    model.request(&write),
                    "seed {seed}: {write}"
                );
            }
        }
        let expected = contents(&mut model);
        assert_eq!(contents(&mut primary), expected, "seed {seed}");
        assert_eq!(contents(&mut replica), expected, "seed {seed}");
    }
}

/// Adds elements of 1,000 bytes until one is refused. Returns their number and the error.
fn fill(client: &mut Client, add: &str) -> (usize, String) {
    let mut replies = (0..100_000).map(|number| {
        client.engine.journal().clear();
        (
            number,
            client.request(&add.replace('N', &format!("{number:01000}"))),
        )
    });
    replies.find(|(_, reply)| reply.starts_with('-')).unwrap()
}

#[test]
fn a_collection_fills_the_memory_and_is_copied_renamed_and_freed_in_small_steps() {
    const MEMORY: u64 = 16 << 20;
    for add in ADDS {
        let settings = Settings {
            memory: MEMORY,
            eviction: Eviction::Disabled,
            ..Settings::default()
        };
        let [mut primary, mut replica] = [(); 2].map(|()| member(settings.clone()));
        primary.engine.set_size_limits(2 << 20, usize::MAX);
        assert!(fill(&mut primary, add).1.contains("used memory"));
        let full = primary.engine.memory_usage();
        assert!(
            full.collections > MEMORY * 7 / 8 && full.used() <= MEMORY,
            "{add}: {full:?}"
        );

        let mut snapshot = Snapshot::of(&Slots::all());
        while let (bytes, true) = copy_step(&mut snapshot, &mut primary, &mut replica) {
            assert!(bytes < 70 << 10);
            primary.check(&[("rename a {a}1", "+OK"), ("rename {a}1 a", "+OK")]);
            assert!(primary.engine.journal().bytes().len() < 100);
        }
        for length in ["llen a", "scard a", "zcard a", "hlen a"] {
            assert_eq!(replica.request(length), primary.request(length));
        }

        for (client, delete) in [(&mut primary, "del a"), (&mut replica, "flushall")] {
            client.request(delete);
            assert!(client.engine.memory_usage().collections > MEMORY / 2);
        }
        // Ticks free the memory, and so does a write that needs it.
        while replica.engine.tick(replica.now) == replica.now {}
        assert_eq!(replica.engine.memory_usage().collections, 0);
        assert!(fill(&mut primary, add).0 > 13_000);
    }
}

#[test]
fn max_collection_bytes_refuses_only_growth() {
    let updates = ["lset a 0 N", "sadd a N", "zadd a 2 N", "hset a N w"];
    for piece_bytes in [2, 64 << 10] {
        for (add, update) in ADDS.into_iter().zip(updates) {
            let mut client = Client::new(Settings {
                max_collection_bytes: Some(10_500),
                piece_bytes,
                ..Settings::default()
            });
            let (count, error) = fill(&mut client, add);
            assert!(
                count == 10 && error.ends_with("(limits.maxCollectionBytes)"),
                "{add}: {error}"
            );
            let element = "0".repeat(1000);
            assert!(
                !client
                    .request(&update.replace('N', &element))
                    .starts_with('-')
            );
            let both = format!("hset b f v g {}", element.repeat(11));
            client.check(&[(&both, &error), ("exists b", ":0")]);
        }
    }
}

#[test]
fn a_hash_keeps_its_ttl_cursor_and_dump_format_when_it_becomes_large() {
    let mut client = member(Settings::default());
    for field in 0..2000 {
        client.request(&format!("hset a f{field} v"));
    }
    client.request("expire a 99");
    let first = client.request("hscan a 0");
    client.request(&format!("hset a long {}", "v".repeat(1 << 20)));
    assert!(client.engine.memory_usage().collections > 0);
    client.check(&[
        ("hdel a long", ":1"),
        ("ttl a", ":99"),
        ("object encoding a", "$9 hashtable"),
    ]);
    let rest = client.request(&format!(
        "hscan a {} count 9999",
        first.split(' ').nth(2).unwrap()
    ));
    let names = |reply: &str| {
        let names = reply.split(' ').filter(|word| word.starts_with('f'));
        std::collections::BTreeSet::from_iter(names).len()
    };
    assert_eq!(names(&format!("{first} {rest}")), 2000);
    for (count, distinct) in [(-1, 1), (900, 900), (3000, 2000)] {
        assert_eq!(
            names(&client.request(&format!("hrandfield a {count}"))),
            distinct
        );
    }
    let (dump, mut other) = (client.send(["dump", "a"]).1, member(Settings::default()));
    let start = dump.iter().position(|byte| *byte == b'\n').unwrap() + 1;
    other.send([&b"restore"[..], b"a", b"0", &dump[start..dump.len() - 2]]);
    other.check(&[("hlen a", ":2000"), ("hget a f7", "$1 v")]);
}
