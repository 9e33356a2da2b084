//! Tests of placement without Raft. The simulator runs the agent on real Raft groups.

mod exhaustive;
mod membership;
mod scheduling;

use bytes::Bytes;
use quorate_raft::{Configuration, MemberId, Now};

use super::Config;
use super::directory::{Cursor, Directory, RangeInfo};
use super::load::{Load, LoadWindow};
use super::reconfigure::{Step, next_step, required_voters};
use crate::keys;
use crate::range::Descriptor;

/// Range `at` of `count` that cover the keyspace. The first voter leads it.
fn range(at: u64, count: u64, voters: &[u64]) -> RangeInfo {
    let bound = |at: u64| match at {
        0 => keys::MIN,
        _ if at == count => keys::MAX,
        _ => Bytes::copy_from_slice(&at.to_be_bytes()),
    };
    RangeInfo {
        descriptor: Descriptor {
            id: at + 2,
            start: bound(at),
            end: bound(at + 1),
            generation: 1,
        },
        voters: voters.to_vec(),
        leader: Some(voters[0]),
        ..RangeInfo::default()
    }
}

fn configuration(voters: &[u64], learners: &[u64]) -> Configuration {
    let [voters, learners] =
        [voters, learners].map(|ids| ids.iter().copied().map(MemberId).collect());
    Configuration {
        voters,
        learners,
        ..Configuration::default()
    }
}

#[test]
fn the_directory_converges_in_any_order_and_reports_only_real_merges() {
    // One range splits into two, then into three, and the last two merge.
    let history = [
        (0, 1, 1),
        (0, 2, 2),
        (1, 2, 2),
        (1, 3, 3),
        (2, 3, 3),
        (1, 2, 4),
    ];
    let history = history.map(|(at, count, generation)| {
        let mut range = range(at, count, &[1]);
        range.descriptor.generation = generation;
        range
    });
    for seed in 0..200 {
        let (mut directory, mut shuffled) = (Directory::new(1), history.clone());
        fastrand::Rng::with_seed(seed).shuffle(&mut shuffled);
        for range in &shuffled {
            directory.insert(range);
            assert!(
                history[..4]
                    .iter()
                    .all(|it| !directory.is_merged(&it.descriptor))
            );
        }
        assert!(directory.iter().eq([&history[1], &history[5]]));
        assert!(directory.is_merged(&history[4].descriptor));
    }
}

#[test]
fn a_large_directory_is_sent_in_parts_and_a_missing_part_is_repeated() {
    let mut directory = Directory::new(1);
    for at in 0..6000 {
        directory.insert(&range(at, 6000, &[1, 2, 3]));
    }
    let (mut cursor, mut restarted) = (Cursor::default(), Cursor::default());
    let first = directory.delta(cursor);
    cursor.advance(&first);
    let second = directory.delta(cursor);
    assert!(!second.ranges.is_empty());
    assert!(
        first
            .ranges
            .iter()
            .chain(&second.ranges)
            .eq(directory.iter())
    );
    restarted.advance(&second);
    assert!(directory.delta(restarted) == first);
}

#[test]
fn a_move_waits_rather_than_risk_the_quorum() {
    let step = |voters: &[u64], learners: &[u64], caught_up: &[u64], target: &[u64]| {
        let caught_up = configuration(caught_up, &[]).voters;
        next_step(
            MemberId(1),
            &configuration(voters, learners),
            &caught_up,
            target,
            3,
        )
    };
    let (three, four, target) = (&[1, 2, 3], &[1, 2, 3, 4], &[1, 2, 4]);
    assert_eq!(step(three, &[4], three, target), None);
    assert_eq!(
        step(three, &[4], four, target),
        Some(Step::Promote(MemberId(4)))
    );
    assert_eq!(step(four, &[], &[1, 3], target), None);
    assert_eq!(
        step(four, &[], four, target),
        Some(Step::RemoveVoter(MemberId(3)))
    );
    assert_eq!(step(three, &[], three, &[1]), None);
}

#[test]
fn a_voter_is_required_once_the_others_are_no_quorum() {
    for (voters, available, required) in [(3, 3, 0), (3, 2, 2), (4, 3, 3), (5, 4, 0), (2, 2, 2)] {
        let configuration = configuration(&Vec::from_iter(0..voters), &[]);
        assert_eq!(
            required_voters(&configuration, |id| id.0 < available).count(),
            required
        );
    }
}

#[test]
fn load_splits_a_range_only_if_a_key_divides_it() {
    let config = Config {
        split_requests_per_second: 100,
        ..Config::default()
    };
    let load = |rate: u64, keys: u64| {
        let (mut window, mut rng) = (LoadWindow::new(Now::ZERO), fastrand::Rng::with_seed(1));
        for request in 0..rate * config.load_window.as_secs() {
            window.record(&[(request % keys) as u8], Now::ZERO, &mut rng);
        }
        window.finish(&config, config.load_window).unwrap()
    };
    assert_eq!(load(24, 100), Load::Cold);
    assert_eq!(load(99, 100), Load::Hot);
    assert_eq!(load(1000, 1), Load::Hot);
    assert!(matches!(load(100, 100), Load::SplitAt(key) if (25..75).contains(&key[0])));
}
