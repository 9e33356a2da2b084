//! The stored counts and order of collections: their cost, and their agreement with the rows.

use bytes::Bytes;
use quorate_store::{Batch, BatchWrite, StateStore};

use super::harness::*;
use super::redis_client::{pipeline, words};
use crate::api::Value;
use crate::redis::Pipeline;
use crate::replica::{Delta, Layout};

/// The stored indexes and their checkpoints.
pub fn index_pairs(pairs: Vec<(Bytes, Bytes)>) -> Vec<(Bytes, Bytes)> {
    let is_index = |key: &[u8]| matches!(key, [0xff, 0xff, 0xff, 0xff, b'i' | b'c', ..]);
    pairs.into_iter().filter(|(key, _)| is_index(key)).collect()
}

impl Member {
    fn stored_indexes(&mut self) -> Vec<(Bytes, Bytes)> {
        self.flush();
        index_pairs(self.store.pairs())
    }

    /// Restarts as if release 4, which ignores indexes, had made all writes since they were `old`.
    fn upgrade(&mut self, old: Vec<(Bytes, Bytes)>) {
        let current = self.stored_indexes().into_iter();
        let deletions = current.map(|(key, _)| BatchWrite::Delete(key));
        let puts = old
            .into_iter()
            .map(|(key, value)| BatchWrite::Put(key, value));
        let writes = deletions.chain(puts).collect();
        self.store.map.write(Batch { writes }).unwrap();
        self.restart();
    }

    /// Runs a command or transaction, with small steps of the backfill while it waits.
    fn await_pipeline(&mut self, pipeline: &Pipeline) -> (String, Vec<Delta>) {
        for _ in 0..1000 {
            let (replies, deltas) = self.run_pipeline(pipeline);
            if replies.count > 0 || replies.is_remote {
                return (words(&replies), deltas);
            }
            assert!(deltas.is_empty());
            self.replica.backfill(8000).unwrap();
        }
        panic!("the index is never built");
    }

    fn await_reply(&mut self, command: &str) -> String {
        self.await_pipeline(&pipeline(command)).0
    }

    fn finish_backfill(&mut self) {
        while self.replica.unindexed_partitions() > 0 {
            self.replica.backfill(8000).unwrap();
        }
    }

    /// The names and values in a key's rows. The session keeps the read from using an index.
    fn rows(&mut self, key: &str) -> Vec<(String, String)> {
        let read = self.execute(&command(key, [get(None)]), Some(&Default::default()));
        let crate::api::Outcome::Value(item) = read.unwrap().outcomes.remove(0) else {
            panic!("a read returns a value");
        };
        match item.map(|it| it.value) {
            None => Vec::new(),
            Some(Value::Set(names)) => names.iter().map(|it| (text(it), String::new())).collect(),
            Some(Value::Map(fields)) => {
                let pair = |(name, item): &(_, crate::api::Item)| (text(name), show(&item.value));
                fields.iter().map(pair).collect()
            }
            Some(other) => panic!("{other:?}"),
        }
    }

    fn check_indexes(&mut self, rng: &mut fastrand::Rng) {
        for (command, key) in [("zcard", "z"), ("llen", "l"), ("scard", "s"), ("hlen", "h")] {
            let count = self.rows(key).len();
            assert_eq!(
                self.await_reply(&format!("{command} {key}")),
                format!(":{count}"),
                "{key}"
            );
            assert_eq!(
                self.redis(&format!("exists {key}")),
                format!(":{}", count.min(1))
            );
        }
        let elements: Vec<_> = self.rows("l").into_iter().map(|(_, it)| it).collect();
        assert_eq!(self.await_reply("lrange l 0 -1"), elements.join(" "));
        let mut members = self.rows("z");
        let score = |member: &(String, String)| member.1.parse::<f64>().unwrap();
        members.sort_by(|a, b| score(a).total_cmp(&score(b)));
        let pairs: Vec<_> = members
            .iter()
            .map(|(name, score)| format!("{name} {score}"))
            .collect();
        assert_eq!(
            self.await_reply("zrange z 0 -1 withscores"),
            pairs.join(" ")
        );
        if let Some(rank) = rng.choice(0..members.len()) {
            let (name, bound) = &members[rank];
            let below = members.partition_point(|it| score(it) < score(&members[rank]));
            assert_eq!(
                self.redis(&format!(
                    "zrank z {name}, zrange z {rank} {rank}, zcount z -inf ({bound}"
                )),
                format!(":{rank} {name} :{below}")
            );
        }
    }
}

/// Names with a long common prefix, so that a few dozen make a tree of several levels.
fn random_command(rng: &mut fastrand::Rng) -> String {
    let mut name = || format!("{:0>100}", rng.usize(..300));
    let names: Vec<_> = (0..60).map(|_| name()).collect();
    let names = &names[..rng.usize(1..60)];
    let scores = ["-inf", "-2.5", "-0", "0", "0", "0", "1", "1e30", "inf"];
    let pair = |name| format!("{} {name}", scores[rng.usize(..scores.len())]);
    let pairs = names.iter().map(pair).collect::<Vec<_>>().join(" ");
    let (one, all) = (&names[0], names.join(" "));
    let key = ["z", "l", "s", "h"][rng.usize(..4)];
    let count = rng.usize(..40);
    match rng.usize(..22) {
        0..4 => format!("zadd z {pairs}"),
        4 => format!("zincrby z 0.5 {one}"),
        5 => format!("zrem z {all}"),
        6 => format!("zpopmin z {count}"),
        7 => format!("zremrangebyrank z {count} {}", count * 2),
        8 | 9 => format!("rpush l {all}"),
        10 => format!("lpush l {all}"),
        11 => format!("rpop l {count}"),
        12 => format!("ltrim l {count} -{count}"),
        13 => format!("sadd s {all}"),
        14 => format!("srem s {all}"),
        15 => format!("hset h {all} {all}"),
        16 => format!("hdel h {all}"),
        17 => format!("del {key}"),
        18 => format!("persist {key}"),
        _ => format!("pexpire {key} {}", count + 1),
    }
}

#[test]
fn indexes_follow_writes_merges_expiry_rollbacks_and_upgrades() {
    for seed in 0..3 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut members = members::<2>();
        let mut old_indexes = [Vec::new(), Vec::new()];
        let mut deltas = Vec::new();
        for _ in 0..300 {
            let at = rng.usize(..2);
            let [member, peer] = members.get_disjoint_mut([at, 1 - at]).unwrap();
            member.now_ms += 1;
            match rng.usize(..30) {
                0..14 => deltas.extend(
                    member
                        .await_pipeline(&pipeline(&random_command(&mut rng)))
                        .1,
                ),
                14..17 => {
                    // A replica undoes a transaction that contains DBSIZE.
                    let last = if rng.bool() { "dbsize" } else { "llen l" };
                    let [first, second] = [(); 2].map(|()| random_command(&mut rng));
                    let transaction = Pipeline {
                        is_transaction: true,
                        ..pipeline(&format!("{first}, zcard z, {second}, {last}"))
                    };
                    deltas.extend(member.await_pipeline(&transaction).1);
                }
                17..21 => member.apply(deltas.iter().rev().take(10).filter(|_| rng.bool())),
                21 => member.pull(peer),
                22 => {
                    sync(member, peer);
                    deltas.extend(member.clean());
                }
                23 => member.restart(),
                24 => old_indexes[at] = member.stored_indexes(),
                25 => member.upgrade(old_indexes[at].clone()),
                _ => member.replica.backfill(rng.usize(..20_000)).unwrap(),
            }
            if rng.usize(..4) == 0 {
                member.check_indexes(&mut rng);
            }
        }
        for member in &mut members {
            member.finish_backfill();
            member.check_indexes(&mut rng);
        }
    }
}

#[test]
fn a_renewal_brings_hidden_members_back_into_the_order() {
    let [mut a, mut b] = members();
    a.redis("zadd z 1 x 3 y, pexpire z 10");
    sync(&mut a, &mut b);
    a.redis("pexpire z 1000");
    b.now_ms += 20;
    assert_eq!(b.redis("zadd z 2 new, zrange z 0 -1"), ":1 new");
    let hidden = b.stored_indexes();
    sync(&mut a, &mut b);
    assert_eq!(b.redis("zrange z 0 -1"), "x new y");
    // Only the head row has changed since then.
    b.upgrade(hidden);
    assert_eq!(b.redis("zrange z 0 -1"), "x new y");
}

fn fill(member: &mut Member, size: usize) {
    for first in (0..size).step_by(100) {
        let pairs: Vec<_> = (first..first + 100)
            .map(|it| format!("{it} {it}"))
            .collect();
        let pairs = pairs.join(" ");
        member.redis(&format!(
            "zadd z {pairs}, rpush l {pairs}, sadd s {pairs}, hset h {pairs}"
        ));
    }
}

#[test]
fn counts_ends_ranks_and_trims_read_a_few_pages_after_a_restart() {
    let [mut a] = members();
    fill(&mut a, 1000);
    a.redis("zremrangebyrank z 0 499, ltrim l 1000 -1, expire z 100, expire l 100");
    for (command, expected) in [
        ("zcard z", ":500"),
        ("llen l", ":1000"),
        ("scard s", ":1000"),
        ("hlen h", ":1000"),
        ("zrangebyscore z 700 inf limit 100 1", "800"),
        ("zrevrank z 700", ":299"),
        ("zcount z (600 900", ":300"),
        ("lindex l 500", "750"),
        ("zpopmin z", "500 500"),
        ("zpopmax z", "999 999"),
        ("zremrangebyscore z 700 701", ":2"),
        ("zadd z 1 new", ":1"),
        ("lpop l", "500"),
        ("lpush l new", ":1000"),
        ("ltrim l 1 -2", "+OK"),
    ] {
        a.restart();
        a.store.take_counts();
        assert_eq!(a.redis(command), expected);
        let [reads, scans, _] = a.store.take_counts();
        assert!(reads < 30 && scans == 0, "{command}: {reads}, {scans}");
    }
}

#[test]
fn a_set_of_any_size_can_be_drained_and_leaves_no_index() {
    let [mut a] = members();
    let name = |number: usize| format!("{number:x<4000}");
    for number in 0..13_000 {
        a.redis(&format!("zadd z {number} {}", name(number)));
    }
    a.restart();
    assert_eq!(
        a.redis("zcard z, zpopmin z"),
        format!(":13000 {} 0", name(0))
    );
    assert!(a.redis("zrange z 0 -1").contains("read less at a time"));
    let refusal = a.redis("zremrangebyscore z -inf inf");
    assert!(refusal.contains("remove less at a time"), "{refusal}");
    for (max, count) in [(3000, 3000), (6000, 3000), (9500, 3500), (13_000, 3499)] {
        let command = format!("zremrangebyscore z -inf {max}");
        assert_eq!(a.redis(&command), format!(":{count}"));
    }
    a.prune();
    assert_eq!(a.stored_indexes(), []);
}

#[test]
fn a_backfill_takes_bounded_steps_and_survives_restarts() {
    let [mut a] = members();
    fill(&mut a, 1000);
    a.upgrade(Vec::new());
    let mut steps = 0;
    while a.replica.unindexed_partitions() > 0 {
        a.store.take_counts();
        a.replica.backfill(30_000).unwrap();
        assert!(a.store.take_counts().iter().sum::<usize>() < 150);
        a.restart();
        steps += 1;
        assert!(steps < 100);
    }
    a.store.take_counts();
    assert_eq!(
        a.redis("zcard z, llen l, scard s, hlen h"),
        ":1000 :2000 :1000 :1000"
    );
    assert_eq!(a.store.take_counts()[1], 0);

    // A rollback that changes no collection keeps the indexes.
    let indexes = a.stored_indexes();
    a.redis("set other 1");
    a.upgrade(indexes);
    assert_eq!(a.replica.unindexed_partitions(), 0);
}

#[test]
fn a_dropped_partition_takes_its_indexes_along() {
    let layout = Layout {
        partition_bits: 1,
        leaf_bits: 15,
    };
    let mut a = Member::new(layout);
    let keys: Vec<_> = (0..20).map(|number| number.to_string()).collect();
    for key in &keys {
        a.redis(&format!("zadd {key} 1 old"));
    }
    for dropped in [1, 0] {
        a.flush();
        a.replica.drop_partition(dropped);
        for key in &keys {
            let count = 1 + usize::from(layout.partition_of(key.as_bytes()) < dropped);
            a.redis(&format!("zadd {key} 1 new"));
            assert_eq!(a.redis(&format!("zcard {key}")), format!(":{count}"));
        }
    }
    (0..2).for_each(|partition| a.replica.drop_partition(partition));
    assert_eq!(a.stored_indexes(), []);
}
