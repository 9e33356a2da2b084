//! Combining two states of one counter: separate usage adds up, and of two copies the higher counts.

use super::reference::NOW;
use super::*;
use crate::Unit;
use crate::codec::ALGORITHMS;

const DAY: Micros = 86_400_000_000;

/// The hits at the start of each day.
fn used(quota: &Quota, days: &[u32], room: &mut SlidingLogCapacity) -> State {
    let mut state = State::new(quota.algorithm);
    for (day, hits) in (0..).zip(days) {
        state.as_dyn_mut().advance(quota, NOW + day * DAY, room);
        state
            .as_dyn_mut()
            .consume(quota, NOW + day * DAY, *hits, room);
    }
    state
}

/// Checks that both orders of combining two histories give the state of a third, on the second day.
fn assert_combines(algorithm: Algorithm, is_copy: bool, [a, b, expected]: [&[u32]; 3]) {
    let (quota, now) = (Quota::new(algorithm, 100, Unit::Day), NOW + DAY);
    for histories in [[a, b, expected], [b, a, expected]] {
        let room = &mut SlidingLogCapacity::new(99);
        let [mut own, other, expected] = histories.map(|days| used(&quota, days, room));
        let expires_at = other.as_dyn().reset_at(&quota);
        match is_copy {
            true => own.merge(other, expires_at, now, room),
            false => own.add(other, expires_at, now, room),
        }
        let [found, expected] = [own, expected].map(|mut state| {
            state.as_dyn_mut().advance(&quota, now, room);
            let seen = (
                state.as_dyn().remaining(&quota, now),
                state.as_dyn().reset_at(&quota),
            );
            state.release(room);
            assert_eq!(state.as_dyn().reset_at(&quota), 0);
            seen
        });
        assert_eq!(found, expected, "{algorithm:?} {histories:?}");
        assert!(room.is_empty());
    }
}

#[test]
fn separate_usage_adds_up_in_each_window() {
    for algorithm in ALGORITHMS {
        assert_combines(algorithm, false, [&[1, 2], &[4, 8], &[5, 10]]);
        assert_combines(algorithm, false, [&[], &[4, 8], &[4, 8]]);
    }
    assert_combines(Algorithm::FixedWindow, false, [&[9], &[0, 2], &[9, 2]]);
    assert_combines(Algorithm::SlidingWindow, false, [&[9], &[0, 2], &[9, 2]]);
    assert_combines(Algorithm::SlidingLog, false, [&[9], &[0, 2], &[9, 2]]);
}

#[test]
fn added_usage_expires_no_sooner_although_the_clocks_are_skewed() {
    for algorithm in [Algorithm::FixedWindow, Algorithm::SlidingWindow] {
        let (quota, now) = (Quota::new(algorithm, 100, Unit::Day), NOW + DAY / 2);
        for sent in [now - DAY / 24, now + DAY / 24] {
            let (room, mut bytes) = (&mut SlidingLogCapacity::new(0), Vec::new());
            let [mut own, other] = [1, 89].map(|hits| used(&quota, &[hits], room));
            other.put(sent, &mut bytes);
            let other = State::read(&mut Reader(&bytes), now, room).unwrap();
            let [own_end, other_end] = [&own, &other].map(|it| it.as_dyn().reset_at(&quota));
            own.add(other, other_end, now, room);
            let sum = own.as_dyn();
            assert_eq!(
                (sum.remaining(&quota, now), sum.reset_at(&quota)),
                (10, own_end.max(other_end)),
                "{algorithm:?}"
            );
        }
    }
}

#[test]
fn of_two_copies_the_later_or_higher_one_counts() {
    for algorithm in ALGORITHMS {
        for older in [&[][..], &[9], &[7, 2], &[9, 3]] {
            assert_combines(algorithm, true, [older, &[9, 3], &[9, 3]]);
        }
    }
}

#[test]
fn the_higher_copy_counts_although_the_clocks_are_skewed() {
    for algorithm in [Algorithm::FixedWindow, Algorithm::SlidingWindow] {
        let (quota, now) = (Quota::new(algorithm, 100, Unit::Day), NOW + DAY / 2);
        for sent in [now - DAY / 24, now + DAY / 24] {
            for hits in [[1, 90], [90, 1]] {
                let (room, mut bytes) = (&mut SlidingLogCapacity::new(0), Vec::new());
                let [mut own, other] = hits.map(|hits| used(&quota, &[hits], room));
                other.put(sent, &mut bytes);
                let other = State::read(&mut Reader(&bytes), now, room).unwrap();
                let expires_at = other.as_dyn().reset_at(&quota);
                own.merge(other, expires_at, now, room);
                assert_eq!(own.as_dyn().remaining(&quota, now), 10, "{algorithm:?}");
            }
        }
    }
}

#[test]
fn a_refund_returns_at_most_what_was_used() {
    for algorithm in ALGORITHMS {
        let (quota, room) = (
            Quota::new(algorithm, 10, Unit::Day),
            &mut SlidingLogCapacity::new(9),
        );
        let mut state = used(&quota, &[7], room);
        for remaining in [7, 10] {
            state.as_dyn_mut().refund(&quota, 4, room);
            assert_eq!(
                state.as_dyn().remaining(&quota, NOW),
                remaining,
                "{algorithm:?}"
            );
        }
    }
}

#[test]
fn a_received_log_must_be_sorted_and_is_dated_to_its_last_entry_if_it_does_not_fit() {
    let quota = Quota::new(Algorithm::SlidingLog, 2, Unit::Day);
    for (ages, room, retry_after) in [
        ([9_u64, 5], 2, Ok(Some(DAY - 9))),
        ([9, 5], 1, Ok(Some(DAY - 5))),
        ([5, 9], 2, Err(Malformed)),
    ] {
        let mut bytes = 2_u32.to_be_bytes().to_vec();
        for age in ages {
            bytes.extend(age.to_be_bytes());
            bytes.extend(1_u32.to_be_bytes());
        }
        let log = SlidingLog::read(&mut Reader(&bytes), NOW, &mut SlidingLogCapacity::new(room));
        assert_eq!(log.map(|log| log.retry_after(&quota, NOW, 1)), retry_after);
    }
}
