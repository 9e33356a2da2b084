//! Tests of lists, sets and sorted sets where Redis is no reference: replication, undo and memory.

use fastrand::Rng;

use super::script_tests::{eval, stopwatch};
use super::tests::Client;
use crate::{Eviction, Settings, Slots, Snapshot, change};

const KEYS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
const WRITES: &str = "lpush K N N,rpush K N N N,lpop K,rpop K N,lrem K 0 N,ltrim K 1 N,lset K 1 N,linsert K after N N,lmove K K left right,\
    sadd K N N,srem K N,spop K,smove K K N,sunionstore K K K,zadd K N N N N,zincrby K N N,zpopmax K,zremrangebyscore K N N,zrem K N,\
    set K N,append K N,setrange K N N,hset K N N,hdel K N,del K,del K K,rename K K,copy K K replace,expire K 99,persist K";

fn random_write(random: &mut Rng) -> Vec<String> {
    let template = if random.u8(..) == 0 {
        "flushall"
    } else {
        random
            .choice(WRITES.split(',').collect::<Vec<_>>())
            .unwrap()
    };
    let word = |word: &str| match word {
        "K" => KEYS[random.usize(..KEYS.len())].into(),
        "N" => random.u8(..6).to_string(),
        _ => word.into(),
    };
    template.split(' ').map(word).collect()
}

fn contents(client: &mut Client) -> Vec<String> {
    let reads = [
        "get K",
        "hgetall K",
        "lrange K 0 -1",
        "smembers K",
        "zrange K 0 -1 withscores",
        "pttl K",
    ];
    KEYS.iter()
        .flat_map(|key| reads.map(|read| client.request(&read.replace('K', key))))
        .collect()
}

pub fn replicate(primary: &mut Client, replica: &mut Client) {
    change::frames(primary.engine.journal().bytes())
        .for_each(|frame| replica.engine.apply(frame, primary.now).unwrap());
    primary.engine.journal().clear();
}

#[test]
fn a_replica_converges_through_a_snapshot_and_aborted_scripts_change_nothing() {
    for seed in 0..40 {
        let mut random = Rng::with_seed(seed);
        let [mut primary, mut replica] = [(); 2].map(|()| {
            Client::new(Settings {
                node_sizes: crate::NodeSizes::SMALL,
                journal: true,
                stopwatch,
                ..Settings::default()
            })
        });
        primary.request("config set lua-time-limit 50");
        let mut snapshot = Snapshot::of(&Slots::all());
        for round in 0..40 {
            (0..8).for_each(|_| drop(primary.send(random_write(&mut random))));
            let before = contents(&mut primary);
            let calls: Vec<_> = (0..8)
                .map(|_| format!("redis.pcall('{}')", random_write(&mut random).join("','")))
                .collect();
            assert!(
                eval(&mut primary, &(calls.join(" ") + " while true do end"))
                    .contains("time limit")
            );
            assert_eq!(contents(&mut primary), before, "seed {seed}: {calls:?}");
            replicate(&mut primary, &mut replica);
            let mut chunk = Vec::new();
            let is_copying =
                round >= 20 && primary.engine.snapshot_next(&mut snapshot, 1, &mut chunk);
            change::frames(&chunk)
                .for_each(|frame| replica.engine.apply(frame, primary.now).unwrap());
            assert!(
                is_copying || contents(&mut replica) == before,
                "seed {seed}"
            );
        }
    }
}

#[test]
fn restore_takes_what_dump_gives_and_nothing_damaged() {
    let (mut random, [mut source, mut target]) = (
        Rng::with_seed(1),
        [(); 2].map(|()| Client::new(Settings::default())),
    );
    for write in [
        "set a 1",
        "hset b f v",
        "rpush c 1 1",
        "sadd d 1 2",
        "zadd e 0.5 m",
    ] {
        source.request(write);
    }
    for key in &KEYS[..5] {
        let reply = source.send(["dump", key]).1;
        let mut payload = reply
            [reply.iter().position(|byte| *byte == b'\n').unwrap() + 1..reply.len() - 2]
            .to_vec();
        assert_eq!(
            target.send([b"restore", key.as_bytes(), b"0", &payload]).1,
            b"+OK\r\n"
        );
        *random.choice(&mut payload).unwrap() ^= 1;
        assert!(
            target
                .send([&b"restore"[..], b"x", b"0", &payload])
                .1
                .starts_with(b"-ERR DUMP")
        );
    }
    assert_eq!(contents(&mut target), contents(&mut source));
}

#[test]
fn collections_are_evicted_or_refused_at_the_memory_limit() {
    for eviction in [Eviction::S3Fifo, Eviction::Disabled] {
        let mut client = Client::new(Settings {
            memory: 4 << 20,
            eviction,
            ..Settings::default()
        });
        let mut refused = 0;
        for number in 0..9000 {
            let write = ["rpush lK", "sadd sK", "zadd zK 1"][number % 3]
                .replace('K', &(number / 90).to_string());
            refused += usize::from(
                client
                    .request(&format!("{write} {number:01000}"))
                    .starts_with("-OOM"),
            );
            assert!(client.engine.memory_usage().used() <= 4 << 20);
        }
        let evicts = eviction != Eviction::Disabled;
        assert_eq!(
            (client.engine.statistics().evicted > 0, refused == 0),
            (evicts, evicts)
        );
        // The last write that was admitted may have taken a whole page of 64 KiB.
        for list in 0..5 {
            assert!(
                evicts
                    || client
                        .request(&format!("lpop l{list} 30"))
                        .starts_with("*30")
            );
        }
        client.check(&[("rpush l1000 more", ":1")]);
    }
}

#[test]
fn defragmentation_between_writes_changes_no_value() {
    let mut clients = [(); 2].map(|()| Client::new(Settings::default()));
    let (mut cursor, mut passes) = (crate::DefragCursor::default(), 0);
    // The collections grow until they no longer fit in one step.
    for number in 0..3000 {
        let write = ["rpush a", "sadd b", "zadd c 1"][number % 3];
        for client in &mut clients {
            client.request(&format!("{write} {number:0600}"));
        }
        if !clients[0].engine.defragment_heap(&mut cursor) {
            (cursor, passes) = (crate::DefragCursor::default(), passes + 1);
        }
    }
    assert!(passes > 10);
    let [defragmented, untouched] = clients.map(|mut client| {
        let values = contents(&mut client);
        client.request("del a b c");
        (values, client.engine.memory_usage())
    });
    assert_eq!(defragmented, untouched);
}

#[test]
fn consumers_stay_within_the_memory_limit_and_can_drain_a_full_cache() {
    let mut client = Client::new(Settings {
        memory: 4 << 20,
        eviction: Eviction::Disabled,
        ..Settings::default()
    });
    client.request("xgroup create s g 0 mkstream");
    while !client.request("xadd s 0-* f v").starts_with("-OOM") {}
    let read = "xreadgroup group g c streams s >";
    while client.request(read).starts_with("*1 ") {}
    assert!(client.request(read).starts_with("-OOM"));
    assert!(client.engine.memory_usage().used() < (4 << 20) + (256 << 10));
    for number in 1.. {
        if client.request(&format!("xack s g 0-{number}")) == ":0" {
            break;
        }
    }
    assert!(client.request(read).starts_with("*1 "));
}

#[test]
fn a_restored_stream_with_inconsistent_records_causes_no_panic() {
    use super::large_collection_tests::{WRITES, contents, draw};
    let (mut random, mut client) = (Rng::with_seed(1), Client::new(Settings::default()));
    let mut restored = 0;
    for _ in 0..1000 {
        client.request("xadd {a}1 0-* f v");
        // Only a legacy payload has records.
        let keyspace = &mut client.engine.keyspace;
        let addr = keyspace.lookup(&keyspace.key(0, b"{a}1")).unwrap();
        let mut payload = keyspace.collection(addr).encode();
        payload.extend([crate::Kind::Stream.bits(), 1]);
        let at = random.usize(..payload.len() - 2);
        payload[at] = random.choice([0, 1, 2, 3, 4, 5, 255]).unwrap();
        payload.extend(crc32c::crc32c(&payload).to_le_bytes());
        restored += usize::from(
            client
                .send([&b"restore"[..], b"{a}2", b"0", &payload, b"replace"])
                .1
                == b"+OK\r\n",
        );
        (0..9).for_each(|_| drop(client.request(&draw(WRITES[4], &mut random))));
        contents(&mut client);
        client.request("xinfo stream {a}2 full");
        client.request("dump {a}2");
    }
    assert!(restored > 500);
}
