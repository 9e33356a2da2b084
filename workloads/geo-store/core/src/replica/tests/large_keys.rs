//! The deletion and expiry of collections that are too large for one step.

use super::harness::*;
use super::indexes::index_pairs;
use super::redis_client::pipeline;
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
