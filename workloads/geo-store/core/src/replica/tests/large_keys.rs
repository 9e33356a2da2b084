//! The deletion and expiry of collections that are too large for one step.

use super::harness::*;
use super::indexes::index_pairs;
use super::redis_client::{pipeline, words};
use crate::api::{Error, Operation};
use crate::redis::Pipeline;
use crate::replica::Delta;
use crate::replica::deletion::MAX_DELETED_BYTES;

const MEMBERS: usize = 5000;

/// Two replicas of a sorted set `z` of about 1 MB. Other deletions have used up the batch of the first.
fn large_set() -> [Member; 2] {
    let [mut a, mut b] = members();
    for first in (0..MEMBERS).step_by(100) {
        let pairs = (first..first + 100).map(|it| format!(" {it} {it:x<150}"));
        b.apply(&run(&mut a, &format!("zadd z{}", String::from_iter(pairs))));
    }
    a.flush();
    b.flush();
    a.replica.table.deleted_bytes = MAX_DELETED_BYTES;
    [a, b]
}

fn run(member: &mut Member, command: &str) -> Vec<Delta> {
    member.run_pipeline(&pipeline(command)).1
}

fn size(deltas: &[Delta]) -> usize {
    deltas.iter().map(Delta::len).sum()
}

/// Runs maintenance until `a` has only `rows` rows, and checks that each step is small.
fn maintain_until(a: &mut Member, b: &mut Member, rows: u64) {
    for _ in 0..1000 {
        let deltas = a.maintain(&a.version(), Some(&[a.actor(), b.actor()]), 4096);
        assert!(size(&deltas) < 600 << 10, "{}", size(&deltas));
        b.apply(&deltas);
        a.flush();
        if a.replica.stats().rows == rows {
            b.prune();
            assert_eq!(a.root(), b.root());
            return;
        }
    }
    panic!("{:?} remain", a.replica.stats());
}

#[test]
fn a_large_key_is_gone_at_once_and_deleted_in_steps_and_a_concurrent_member_stays() {
    let [mut a, mut b] = large_set();
    let concurrent = run(&mut b, "zadd z 1 concurrent");
    let deleted = run(&mut a, "del z");
    assert!(size(&deleted) < 64 << 10, "{}", size(&deleted));
    assert_eq!(a.redis("exists z, zcard z, zadd z 2 later"), ":0 :0 :1");
    a.apply(&concurrent);
    b.apply(&deleted);
    assert_eq!(b.redis("zrange z 0 -1"), "concurrent");
    b.pull(&mut a);
    maintain_until(&mut a, &mut b, 3);
    for member in [&mut a, &mut b] {
        assert_eq!(member.redis("zrange z 0 -1"), "concurrent later");
        member.flush();
        assert!(
            index_pairs(member.store.pairs()).len() <= 2,
            "no page is left"
        );
    }
}

#[test]
fn a_counter_that_is_hidden_with_its_idempotency_keys_keeps_only_concurrent_increments() {
    let [mut a, mut b] = members();
    let increment = |by: i64| Operation::Increment {
        data_type: None,
        by,
        idempotency_key: Some(by.to_string().into()),
    };
    b.run("k", increment(100));
    sync(&mut a, &mut b);
    a.replica.table.deleted_bytes = 2 * MAX_DELETED_BYTES;
    a.run("k", Operation::Delete);
    b.run("k", increment(1));
    assert_eq!(synced(&mut a, &mut b, "k"), "1");
}

#[test]
fn an_undone_deletion_of_a_large_key_leaves_its_order() {
    let [mut a, _] = large_set();
    let script = "redis.call('del','z')return(string.rep('x',9e6))";
    assert!(a.redis(&format!("eval {script} 0")).starts_with("-OOM"));
    a.flush();
    assert_eq!(
        a.redis("zcard z, zcount z 100 (200"),
        format!(":{MEMBERS} :100")
    );
}

#[test]
fn a_large_key_expires_in_steps() {
    let [mut a, mut b] = large_set();
    b.apply(&run(&mut a, "pexpire z 10"));
    a.now_ms += 10;
    maintain_until(&mut a, &mut b, 0);
}

/// Each row repeats its key, so the tombstones of `MEMBERS` elements take about 20 MB.
fn long_key() -> String {
    "k".repeat(4000)
}

/// A list of that key with `MEMBERS` times `x`.
fn large_list() -> Member {
    let [mut a] = members();
    for _ in 0..5 {
        let elements = " x".repeat(MEMBERS / 5);
        run(&mut a, &format!("rpush {}{elements}", long_key()));
        a.flush();
    }
    a
}

#[test]
fn a_removal_from_a_list_that_exceeds_the_limit_changes_nothing() {
    let (mut a, key) = (large_list(), long_key());
    let root = a.root();
    let halves = format!("lpop {key} 2500, lrem {key} 0 x");
    for (commands, is_transaction) in [
        (format!("lrem {key} 0 x"), false),
        (format!("ltrim {key} 0 0"), false),
        (format!("rpop {key} 5000"), false),
        (halves, true),
    ] {
        let (replies, deltas) = a.run_pipeline(&Pipeline {
            is_transaction,
            ..pipeline(&commands)
        });
        assert!(words(&replies).starts_with("-OOM the removed range"));
        assert!(deltas.is_empty() && a.root() == root);
    }
    assert_eq!(a.redis(&format!("lrem {key} 3000 x")), ":3000");
    assert_eq!(a.redis(&format!("llen {key}")), ":2000");
}

#[test]
fn lrem_finds_its_elements_across_batches_from_either_end() {
    for (count, removed) in [(0, 1500), (1200, 1200), (-1200, 1200)] {
        let [mut a] = members();
        let name = |it: i32| {
            if it % 2 == 0 {
                "x".into()
            } else {
                it.to_string()
            }
        };
        let mut elements = Vec::from_iter((0..3000).map(name));
        a.redis(&format!("rpush l {}", elements.join(" ")));
        assert_eq!(a.redis(&format!("lrem l {count} x")), format!(":{removed}"));
        let gone = if count < 0 {
            3000 - 2 * removed..3000
        } else {
            0..2 * removed
        };
        let mut index = 0..;
        elements.retain(|it| !(gone.contains(&index.next().unwrap()) && it == "x"));
        assert_eq!(a.redis("lrange l 0 -1"), elements.join(" "));
    }
}

#[test]
fn a_nested_collection_beyond_the_limit_is_removed_in_parts_or_with_its_key() {
    let [mut a] = members();
    a.replica.set_max_removed_bytes(10_000);
    for target in ["k/map/set", "s"] {
        a.run(target, add_many(2000));
    }
    let root = a.root();
    let error = a.error("k/map", Operation::Delete);
    assert!(matches!(error, Error::TooLarge(_)), "{error}");
    for command in ["hdel k map", "spop s 2000"] {
        let reply = a.redis(command);
        assert!(
            reply.starts_with("-ERR the request would remove"),
            "{reply}"
        );
    }
    assert_eq!(a.root(), root);
    a.run("k/map/set", remove("1 2 3"));
    assert_eq!(a.redis("del k s, exists k s"), ":2 :0");
}

#[test]
fn the_deletion_of_many_small_collections_is_bounded_too() {
    let [mut a, _] = large_set();
    a.replica.table.deleted_bytes = 2 * MAX_DELETED_BYTES;
    let deleted = run(&mut a, "del z");
    assert!(size(&deleted) < 200, "{}", size(&deleted));
    assert_eq!(a.redis("exists z, zcard z"), ":0 :0");
}
