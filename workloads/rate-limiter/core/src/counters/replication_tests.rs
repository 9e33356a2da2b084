//! Copies of long-window counters for backup members and checkpoints.

use super::*;
use crate::Algorithm;
use crate::test_network::op;

const DAY: Micros = 86_400_000_000;
/// A key with the bits of a long window.
const LONG: u128 = 2;

fn consume(counters: &mut Counters, key: u128, shard_key: u64, now: Micros) -> u32 {
    let op = CounterOp {
        key,
        shard_key,
        ..op(Algorithm::SlidingLog, 10, 86_400, 1)
    };
    counters.decide(&[op], DecisionMode::Decide, now).results[0].remaining
}

/// Returns the number of chunks.
fn copy(from: &mut Counters, to: &mut Counters, is_full_sync: bool, now: Micros) -> usize {
    let chunks = from.replicate(0..usize::MAX, |_| Some("backup"), is_full_sync, now);
    for (_, chunk) in &chunks {
        to.take_over(chunk, now).unwrap();
    }
    chunks.len()
}

#[test]
fn only_live_owned_long_window_counters_are_copied() {
    for (key, shard_key, now, is_copied) in [
        (LONG, 7, DAY - 1, true),
        (LONG, 7, DAY, false),
        (LONG, 0, 0, false),
        (LONG | 1, 7, 0, false),
        (4, 7, 0, false),
    ] {
        let [mut owner, mut backup] = [9, 9].map(Counters::new);
        consume(&mut owner, key, shard_key, 0);
        assert_eq!(owner.snapshot(0..9, now).is_empty(), !is_copied);
        let sent =
            [false, false, true].map(|is_full| copy(&mut owner, &mut backup, is_full, now) == 1);
        assert_eq!(sent, [is_copied, false, is_copied]);
    }
}

#[test]
fn a_newer_copy_replaces_the_older_and_is_passed_on() {
    let [mut owner, mut backup, mut next] = [9; 3].map(Counters::new);
    for now in [0, 5, DAY] {
        consume(&mut owner, LONG, 7, now);
        assert_eq!(copy(&mut owner, &mut backup, false, now), 1);
        assert_eq!(copy(&mut backup, &mut next, false, now), 1);
    }
    assert_eq!(consume(&mut next, LONG, 7, DAY), 7);
}

#[test]
fn a_large_copy_comes_in_chunks_and_a_full_recipient_is_incomplete_until_it_expires() {
    let [mut owner, mut backup] = [6000, 5999].map(Counters::new);
    for number in 0..6000 {
        consume(&mut owner, number << 64 | number << 2 | LONG, 7, 0);
    }
    assert_eq!(copy(&mut owner, &mut backup, false, 0), 2);
    for (now, is_complete) in [(DAY - 1, false), (DAY, true)] {
        backup.sweep(now);
        assert_eq!(backup.is_complete(), is_complete);
    }
}
