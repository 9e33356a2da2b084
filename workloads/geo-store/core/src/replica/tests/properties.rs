//! The property suite of the CRDTs. Three replicas run random operations under a random schedule of lost, repeated and
//! reordered deltas, page syncs, restarts, pruning and folding. They must reach the specified values, and obey the merge laws.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, TestCaseResult};
use strum::VariantArray;

use super::cluster::{Cluster, Input, REPLICAS};
use crate::api::DataType;
use crate::replica::MAX_DELETED_BYTES;
use crate::replica::entry::Entry;

/// A schedule on a few targets and types, so that its operations meet.
fn schedules() -> impl Strategy<Value = Vec<Input>> {
    let targets = prop_oneof![
        2 => Just(vec!["k"]),
        1 => Just(vec!["k", "other"]),
        2 => Just(vec!["k/f", "k/f", "k/g", "k/f/x", "k"]),
    ];
    let types = prop_oneof![
        4 => prop::collection::vec(select(&DataType::VARIANTS[..=DataType::OrMap as usize]), 1..=3),
        1 => Just(vec![DataType::PnCounter]),
        1 => Just(vec![DataType::PnCounter, DataType::LwwRegister]),
    ];
    (targets, types).prop_flat_map(|(targets, types)| {
        let (replica, target) = (|| 0..REPLICAS, || select(targets.clone()));
        let input = prop_oneof![
            12 => (replica(), target(), select(types), 0..24u8).prop_map(|(at, target, data_type, choice)| Input::Write { at, target, data_type, choice }),
            2 => (replica(), target()).prop_map(|(at, target)| Input::Delete { at, target }),
            10 => (replica(), prop_oneof![0..4usize, 0..100usize]).prop_map(|(to, age)| Input::Deliver { to, age }),
            2 => (replica(), replica(), any::<bool>()).prop_map(|(to, from, is_complete)| Input::Pull { to, from, is_complete }),
            2 => replica().prop_map(Input::Restart),
            2 => replica().prop_map(Input::Flush),
            5 => (replica(), 1..8usize).prop_map(|(at, max_rows)| Input::Maintain { at, max_rows }),
            2 => any::<bool>().prop_map(|by_deltas| Input::Settle { by_deltas }),
        ];
        prop::collection::vec(input, 1..100)
    })
}

fn join(a: &Entry, b: &Entry) -> Entry {
    let mut joined = a.clone();
    joined.join(b);
    joined
}

fn check(schedule: Vec<Input>) -> TestCaseResult {
    check_on(Cluster::new(MAX_DELETED_BYTES, MAX_DELETED_BYTES), schedule)
}

fn check_on(mut cluster: Cluster, schedule: Vec<Input>) -> TestCaseResult {
    for input in schedule {
        cluster.step(input)?;
    }
    cluster.finish()?;
    for versions in cluster.entry_versions() {
        let versions = &versions[..versions.len().min(8)];
        for (a, b) in versions
            .iter()
            .flat_map(|a| versions.iter().map(move |b| (a, b)))
        {
            prop_assert_eq!(&join(a, a), a, "idempotence");
            prop_assert_eq!(join(a, b), join(b, a), "commutativity");
            for c in versions {
                prop_assert_eq!(join(&join(a, b), c), join(a, &join(b, c)), "associativity");
            }
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(Config { failure_persistence: None, ..Config::default() })]

    #[test]
    fn any_schedule_reaches_the_specified_values(schedule in schedules()) {
        check(schedule)?;
    }

    #[test]
    fn deletions_that_hide_their_keys_reach_the_same_values(
        schedule in schedules(),
        max_reset_bytes in select(vec![0, MAX_DELETED_BYTES]),
    ) {
        check_on(Cluster::new(1, max_reset_bytes), schedule)?;
    }
}

#[cfg(feature = "planted-bugs")]
#[test]
fn the_suite_finds_planted_bugs() {
    use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};

    use crate::planted::Bug::{
        DeletesUnobserved, ForgetsCounterReset, IgnoresDeltaGap, ResurrectsPruned,
    };

    for bug in [
        DeletesUnobserved,
        ForgetsCounterReset,
        IgnoresDeltaGap,
        ResurrectsPruned,
    ] {
        crate::planted::plant(Some(bug));
        let config = Config {
            failure_persistence: None,
            max_shrink_iters: 0,
            cases: 256,
            ..Config::default()
        };
        let mut runner =
            TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
        assert!(
            runner.run(&schedules(), check).is_err(),
            "{bug:?} was not found"
        );
    }
}
