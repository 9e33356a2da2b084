//! The decisions that can lose a Cache's keys, for every observable state, each against its rule.

use k8s_openapi::api::core::v1::ConfigMap;
use quorate_wire::cache::SNAPSHOT_FAILED;
use quorate_wire::{MemberProblem, MemberState, MemberStatus, RestartBlocker};
use serde_json::{Value, json};

use super::constants::GROUP;
use super::{Caches, conversion, restarts, staging};
use crate::enumeration::State::{self, *};
use crate::enumeration::{
    Fixture, MAX_MEMBERS, Rollout, assert_explains_wait, count, desired, multisets, pools, roll,
};
use crate::pool::repair::replace_if_stuck;
use crate::pool::{Independent, MemberSet, Step, View};
use crate::{Action, Desired, Group, GroupSpec, Object, Observed, Voters};

/// One voter, which has shard 0. No quorum then hides the rule for the members of shard 1.
const ONE_VOTER: GroupSpec = GroupSpec {
    voters: Voters::First(1),
    ..GROUP
};

fn cache(spec: Value) -> (Desired<Caches>, Fixture) {
    let desired = desired::<Caches>(spec);
    let fixture = Fixture::new(&desired.pools[0], &desired.env);
    (desired, fixture)
}

fn volatile_cluster() -> Value {
    json!({ "mode": "Cluster", "shards": 2, "replicas": 1, "persistence": { "enabled": false } })
}

/// Every member that answers has keys, except an empty one.
fn cluster_statuses(fixture: &Fixture, all: &[State], has_log: bool) -> Vec<Option<MemberStatus>> {
    let mut statuses = fixture.statuses(all, 1, Some(0));
    for (ordinal, status) in statuses.iter_mut().enumerate() {
        let Some(status) = status else { continue };
        let assignment = json!({ "shard": ordinal.min(1), "isPrimary": ordinal < 2 });
        status.kind_status = Some(json!({
            "assignment": assignment, "layout": { "shards": 2 }, "keys": u8::from(all[ordinal] != Empty),
            "dataId": has_log.then_some("id"),
        }));
    }
    statuses
}

fn group<'a>(desired: &Desired<Caches>, view: View<'a>) -> Group<'a> {
    let rules = restarts::rules(&desired.resource, &view);
    Group::of(view, ONE_VOTER, None).with_restart_rules(rules)
}

fn check_cluster(spec: Value, has_log: bool) {
    let (desired, fixture) = cache(spec);
    for shard in pools() {
        let all = [&[Healthy], &shard[..]].concat();
        let (size, last) = (all.len(), shard.len());
        let (state, others) = shard.split_last().unwrap();
        let statuses = cluster_statuses(&fixture, &all, has_log);
        let view = |rollout| fixture.view(size, rollout, &all, &statuses);
        let rules = restarts::rules(&desired.resource, &view(Rollout::Settled));
        let with = |view| Group::of(view, ONE_VOTER, None).with_restart_rules(rules.clone());

        let has_copy = others.contains(&Healthy);
        let may_restart = match state {
            Empty | Restarting | Terminating => true,
            Unready | Stale | Damaged => has_copy || has_log,
            // With a log its keys are safe, but its shard would be down as long as the others.
            Healthy => has_copy || has_log && others.iter().all(|it| it.answers()),
            SilentUnready => has_copy,
            // It may still serve, and only it knows its restart blockers.
            Silent => false,
        };
        let upgrade = roll(&with(view(Rollout::Upgrade)));
        assert_eq!(upgrade.is_ok(), may_restart, "{shard:?}");
        if let Err(step) = upgrade {
            assert_explains_wait(&step, &fixture.pod_name(last));
            let pool = fixture.with_consent(size);
            let mut view = view(Rollout::Upgrade);
            view.pool = &pool;
            let group = Group::of(view, ONE_VOTER, None).with_restart_rules(rules.clone());
            assert!(roll(&group).is_ok(), "{shard:?}");
        }

        let reverted = with(view(Rollout::Rollback));
        assert_eq!(roll(&reverted).is_ok(), may_restart, "{shard:?}");
        let step = replace_if_stuck(&reverted, &reverted.view().member(last as i32));
        let is_stuck = !matches!(state, Healthy | Terminating);
        assert_eq!(
            !step.actions.is_empty(),
            is_stuck && may_restart,
            "{shard:?}"
        );

        if *state == Damaged {
            let step = with(view(Rollout::Settled)).repair();
            assert_eq!(!step.actions.is_empty(), has_copy, "{shard:?}");
        }
    }
}

#[test]
fn keys_in_memory_go_only_while_another_member_is_in_sync() {
    check_cluster(volatile_cluster(), false);
}

#[test]
fn keys_on_a_volume_go_only_while_another_member_is_in_sync() {
    let spec = json!({ "mode": "Cluster", "shards": 2, "replicas": 1, "persistence": {} });
    check_cluster(spec, true);
}

#[test]
fn a_shard_without_replicas_loses_its_keys_only_if_the_spec_has_no_persistence() {
    let all = [Healthy, Healthy];
    for (persistence, has_log, may_restart) in [
        (json!({ "enabled": false }), false, true),
        (json!({}), true, true),
        // The rollout is adding persistence.
        (json!({}), false, false),
    ] {
        let spec =
            json!({ "mode": "Cluster", "shards": 3, "replicas": 0, "persistence": persistence });
        let (desired, fixture) = cache(spec);
        let statuses = cluster_statuses(&fixture, &all, has_log);
        let group = group(&desired, fixture.view(2, Rollout::Upgrade, &all, &statuses));
        assert_eq!(roll(&group).is_ok(), may_restart, "{persistence} {has_log}");
    }
}

#[test]
fn a_primary_that_reports_the_only_copy_waits_for_its_silent_replica_by_name() {
    let (desired, fixture) = cache(volatile_cluster());
    let all = [Healthy, SilentUnready, Healthy];
    let mut statuses = cluster_statuses(&fixture, &all, false);
    statuses[2].as_mut().unwrap().restart_blockers = vec![RestartBlocker {
        code: "OnlyCopy".into(),
        message: String::new(),
        blocks_rollback: true,
    }];
    let group = group(&desired, fixture.view(3, Rollout::Upgrade, &all, &statuses));
    assert_explains_wait(&roll(&group).unwrap_err(), &fixture.pod_name(1));
}

#[test]
fn a_quarantined_member_restarts_only_while_another_has_its_keys() {
    let (desired, fixture) = cache(volatile_cluster());
    for (other, restarts) in [(Healthy, true), (SilentUnready, false)] {
        let all = [Healthy, other, Unready];
        let mut statuses = cluster_statuses(&fixture, &all, false);
        statuses[2].as_mut().unwrap().state = MemberState::Removed;
        let step = group(&desired, fixture.view(3, Rollout::Settled, &all, &statuses)).repair();
        assert_eq!(!step.actions.is_empty(), restarts, "{other:?}");
    }
}

/// With persistence, a damaged member cannot save a snapshot. Without, a damaged or empty one is too
/// old to upload, a healthy one has uploaded, and a stale one has done so to another volume.
fn standalone_statuses(
    fixture: &Fixture,
    states: &[State],
    volume: Option<&str>,
) -> Vec<Option<MemberStatus>> {
    let mut statuses = fixture.statuses(states, 0, None);
    for (state, status) in states.iter().zip(&mut statuses) {
        let Some(status) = status else { continue };
        let mut own = json!({ "keys": u8::from(*state != Empty) });
        match (state, volume) {
            (Damaged, None) => status.problems.push(MemberProblem {
                code: SNAPSHOT_FAILED.into(),
                message: String::new(),
            }),
            (Healthy, Some(volume)) => own["staging"] = json!({ "volume": volume }),
            (Stale, Some(_)) => own["staging"] = json!({ "volume": "earlier" }),
            (Unready, Some(_)) => own["staging"] = json!({}),
            _ => {}
        }
        status.kind_status = Some(own);
    }
    statuses
}

#[test]
fn a_persistent_standalone_member_restarts_only_if_it_can_save_its_keys() {
    let (desired, fixture) = cache(json!({ "persistence": {} }));
    for states in pools() {
        let (state, others) = states.split_last().unwrap();
        let statuses = standalone_statuses(&fixture, &states, None);
        let may_restart = match state {
            Healthy => count(others, &[Healthy]) == others.len(),
            Unready | Stale | Empty | Restarting | Terminating => true,
            Damaged | Silent | SilentUnready => false,
        };
        for rollout in [Rollout::Upgrade, Rollout::Rollback] {
            let view = fixture.view(states.len(), rollout, &states, &statuses);
            let risks = restarts::rules(&desired.resource, &view).risks;
            let rolled = roll(&Independent::new(view, None).with_risks(risks));
            assert_eq!(rolled.is_ok(), may_restart, "{states:?} {rollout:?}");
            if let Some(step) = rolled.err().filter(|_| *state != Healthy) {
                assert_explains_wait(&step, &fixture.pod_name(others.len()));
            }
        }
    }
}

fn deletes(step: &Step, set: &str) -> bool {
    let mut actions = step.actions.iter();
    actions.any(|action| matches!(action, Action::DeleteObject { name, .. } if name == set))
}

#[test]
fn a_conversion_replaces_the_pods_only_once_all_keys_are_on_a_volume() {
    let (desired, fixture) = cache(json!({ "persistence": {} }));
    let pool = &desired.pools[0];
    let staging_pool = staging::pool_for(pool);
    let staging_fixture = Fixture::new(&staging_pool, &desired.env);
    let volume = staging_fixture.claims[0].metadata.uid.as_deref();
    for (is_persistent, staging_pod) in [
        (true, None),
        (false, None),
        (false, Some(Healthy)),
        (false, Some(Restarting)),
    ] {
        let config = if is_persistent {
            "snapshotIntervalSeconds: 1"
        } else {
            ""
        };
        let observed = Observed {
            objects: vec![Object::ConfigMap(ConfigMap {
                metadata: pool.meta("-config"),
                data: Some([("file".into(), config.into())].into()),
                ..ConfigMap::default()
            })],
            ..Observed::default()
        };
        let staging_states = Vec::from_iter(staging_pod);
        let staging_statuses = staging_fixture.statuses(&staging_states, 0, None);
        let mut staging =
            staging_fixture.view(1, Rollout::Settled, &staging_states, &staging_statuses);
        staging.set = staging.set.filter(|_| staging_pod.is_some());
        let is_safe = |state: &State| match state {
            Empty | Restarting | Terminating => true,
            Healthy => is_persistent || staging_pod.is_some(),
            Unready | Stale => is_persistent,
            Damaged | Silent | SilentUnready => false,
        };
        let consenting = fixture.with_consent(MAX_MEMBERS);
        for states in (1..=MAX_MEMBERS).flat_map(multisets) {
            let case = (&states, is_persistent, staging_pod);
            let statuses =
                standalone_statuses(&fixture, &states, volume.filter(|_| !is_persistent));
            let mut view = fixture.view(states.len(), Rollout::Settled, &states, &statuses);
            let are_safe = states.iter().all(is_safe);
            let (step, _) = conversion::advance(&view, &staging, &observed);
            assert_eq!(deletes(&step, &pool.set), are_safe, "{case:?}");
            assert_eq!(step.actions.len(), usize::from(are_safe), "{case:?}");
            let needs_consent = |it: &State| matches!(it, Damaged | Silent | SilentUnready);
            if let Some(ordinal) = states.iter().position(needs_consent) {
                assert_explains_wait(&step, &fixture.pod_name(ordinal));
            }

            view.pool = &consenting;
            let (step, _) = conversion::advance(&view, &staging, &observed);
            assert!(deletes(&step, &pool.set), "{case:?}");
            let gives_up_staging = !are_safe && staging_pod == Some(Restarting);
            assert_eq!(
                deletes(&step, &staging_pool.set),
                gives_up_staging,
                "{case:?}"
            );
        }
    }
}

#[test]
fn the_staging_pod_goes_only_once_every_new_member_has_loaded_its_keys() {
    let (desired, fixture) = cache(json!({ "persistence": {} }));
    let staging_pool = staging::pool_for(&desired.pools[0]);
    let staging_fixture = Fixture::new(&staging_pool, &desired.env);
    let staging = staging_fixture.view(1, Rollout::Settled, &[], &[]);
    for states in (1..=MAX_MEMBERS).flat_map(multisets) {
        let statuses = fixture.statuses(&states, 0, None);
        let view = fixture.view(states.len(), Rollout::Settled, &states, &statuses);
        let step = staging::clean_up(&view, &staging, &Observed::default());
        let are_loaded = count(&states, &[Healthy]) == states.len();
        assert_eq!(deletes(&step, &staging_pool.set), are_loaded, "{states:?}");
    }
}
