//! Checks the removal of replicas for every range on up to five members, each in every state.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_raft::MemberAddress;
use quorate_store::MapStore;

use super::*;
use crate::context::{Context, Time};
use crate::node;
use crate::placement::agent::destroy_if_obsolete;

/// A member as the range's leader sees it. A silent, empty, stale or restarting one is `Behind`:
/// none of them has confirmed the leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Member {
    Absent,
    Learner(Progress),
    Voter(Progress),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    CaughtUp,
    Behind,
}
use Member::*;
use Progress::*;

/// Every sequence of `size` states.
fn groups<T: Copy>(states: &[T], size: u32) -> impl Iterator<Item = Vec<T>> {
    let state = |number: usize, at| states[number / states.len().pow(at) % states.len()];
    (0..states.len().pow(size)).map(move |number| (0..size).map(|at| state(number, at)).collect())
}

fn ids(group: &[Member], states: &[Member]) -> Vec<u64> {
    let selected = (0..).zip(group).filter(|(_, it)| states.contains(it));
    selected.map(|(id, _)| id).collect()
}

/// Every set of the five members.
fn subsets() -> impl Iterator<Item = Vec<u64>> {
    (0..32).map(|bits: u32| (0..5).filter(|id| bits >> id & 1 == 1).collect())
}

#[test]
fn a_voter_is_removed_only_if_a_caught_up_majority_remains_whatever_the_order() {
    let states = [
        Absent,
        Learner(CaughtUp),
        Learner(Behind),
        Voter(CaughtUp),
        Voter(Behind),
    ];
    let targets: Vec<_> = subsets().collect();
    for mut group in groups(&states, 4) {
        group.insert(0, Voter(CaughtUp));
        let voters = ids(&group, &[Voter(CaughtUp), Voter(Behind)]);
        let learners = ids(&group, &[Learner(CaughtUp), Learner(Behind)]);
        let configuration = configuration(&voters, &learners);
        let caught_up = ids(&group, &[Voter(CaughtUp), Learner(CaughtUp)]);
        let caught_up: BTreeSet<_> = caught_up.into_iter().map(MemberId).collect();
        let complete = ids(&group, &[Voter(CaughtUp)]);
        for (target, factor) in targets.iter().flat_map(|it| (1..=5).map(move |n| (it, n))) {
            let may_remove = |id: u64| {
                let remaining = voters.len() - 1;
                let copies = complete.iter().filter(|it| **it != id).count();
                id != 0 && !target.contains(&id) && remaining >= factor && copies > remaining / 2
            };
            let step = next_step(MemberId(0), &configuration, &caught_up, target, factor);
            let is_right = match step {
                Some(Step::RemoveVoter(id)) => voters.contains(&id.0) && may_remove(id.0),
                Some(Step::RemoveLearner(id)) => {
                    learners.contains(&id.0) && !target.contains(&id.0)
                }
                Some(Step::AddLearner(id)) => group[id.0 as usize] == Absent,
                Some(Step::Promote(id)) => group[id.0 as usize] == Learner(CaughtUp),
                Some(Step::TransferLeader(id)) => id.0 != 0 && complete.contains(&id.0),
                // A move whose one surplus voter can go does not wait.
                None => {
                    let surplus: Vec<_> = voters.iter().filter(|it| !target.contains(it)).collect();
                    !matches!(surplus[..], [id] if may_remove(*id))
                }
            };
            assert!(is_right, "{step:?} for {group:?} to {target:?} of {factor}");
        }
    }
}

#[test]
fn a_replica_is_destroyed_only_by_a_later_configuration_without_it_or_a_later_range() {
    let config = node::Config::new(MemberAddress::default(), 0, 3, Duration::from_secs(5));
    let time = Time {
        now: Now::ZERO,
        wall: Now::ZERO,
    };
    let store = Arc::new(MapStore::default());
    let mut ctx = Context::new(config.context(), MemberId(0), store, time);
    let mut own = range(0, 1, &[0]);
    own.descriptor.generation = 5;
    let replica = ctx.replicas.entry(own.id()).or_default();
    replica.descriptor = Some(own.descriptor.clone());
    replica.status.configuration_index = 5;
    let unknown = Directory::new(1);
    assert_eq!(destroy_if_obsolete(own.id(), &unknown, &ctx), None);

    for group in groups(&[Absent, Learner(Behind), Voter(Behind)], 5) {
        for versions in groups(&[4, 5, 6], 2) {
            for is_same_range in [true, false] {
                let mut entry = own.clone();
                entry.voters = ids(&group, &[Voter(Behind)]);
                entry.learners = ids(&group, &[Learner(Behind)]);
                entry.configuration_index = versions[0];
                entry.descriptor.generation = versions[1];
                entry.descriptor.id += u64::from(!is_same_range);
                let mut directory = Directory::new(1);
                directory.insert(&entry);
                let is_obsolete = if is_same_range {
                    entry.configuration_index > 5 && group[0] == Absent
                } else {
                    entry.descriptor.generation > 5
                };
                let request = destroy_if_obsolete(own.id(), &directory, &ctx);
                assert_eq!(request.is_some(), is_obsolete, "{entry:?}");
            }
        }
    }
}
