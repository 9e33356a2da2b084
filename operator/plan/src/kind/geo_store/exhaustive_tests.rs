//! A GeoStore's scale-in and restarts for every observable state, each against its rule.

use quorate_wire::MemberStatus;
use serde_json::json;

use super::GeoStores;
use super::decide::scale;
use super::predicates::may_restart;
use crate::enumeration::State::{self, *};
use crate::enumeration::{Fixture, MAX_MEMBERS, Rollout, count, desired, multisets, pools};
use crate::pool::View;

fn regions() -> [Fixture; 2] {
    let desired = desired::<GeoStores>(json!({ "regions": [{ "name": "eu" }, { "name": "us" }] }));
    [0, 1].map(|region| Fixture::new(&desired.pools[region], &desired.env))
}

/// An empty member is still opening its store. A stale one serves, but has not caught up.
fn statuses(fixture: &Fixture, states: &[State], ring: usize) -> Vec<Option<MemberStatus>> {
    let mut statuses = fixture.statuses(states, 0, None);
    for (state, status) in states.iter().zip(&mut statuses) {
        if let Some(status) = status.as_mut().filter(|_| *state != Empty) {
            let recovering = u8::from(*state == Stale);
            status.ready |= *state == Stale;
            status.kind_status =
                Some(json!({ "ringMembers": ring, "recoveringPartitions": recovering }));
        }
    }
    statuses
}

/// Whether the first region loses a pod.
fn shrinks(views: &[View<'_>]) -> bool {
    let step = scale(&views[0], views, false);
    step.sets.values().any(|set| set.replicas.is_some())
}

#[test]
fn a_member_leaves_only_once_it_says_that_healthy_members_have_its_data() {
    let [eu, us] = regions();
    let healthy = statuses(&us, &[Healthy], 1);
    for states in pools() {
        let (state, others) = states.split_last().unwrap();
        let last = others.len();
        let is_safe = state.answers() && *state != Empty && count(others, &[Healthy]) == last;
        let pending = [
            (last, "handoffPartitions", 1),
            (last, "ringMembers", last + 1),
            (0, "ringMembers", last + 1),
        ];
        // Pending work can only add a reason to wait.
        let pending = pending.into_iter().filter(|_| is_safe).map(Some);
        for pending in pending.chain([None]) {
            let mut statuses = statuses(&eu, &states, last);
            if let Some((ordinal, field, value)) = pending {
                let status = statuses[ordinal].as_mut().unwrap();
                status.kind_status.as_mut().unwrap()[field] = json!(value);
            }
            let views = [
                eu.view(last, Rollout::Settled, &states, &statuses),
                us.view(1, Rollout::Settled, &[Healthy], &healthy),
            ];
            assert_eq!(
                shrinks(&views),
                is_safe && pending.is_none(),
                "{states:?} {pending:?}"
            );
        }
    }
}

#[test]
fn a_region_restarts_a_member_or_loses_its_last_one_only_while_the_other_is_healthy() {
    let [eu, us] = regions();
    let drained = statuses(&eu, &[Healthy], 0);
    for states in (1..=MAX_MEMBERS).flat_map(multisets) {
        let statuses = statuses(&us, &states, states.len());
        let views = [
            eu.view(0, Rollout::Settled, &[Healthy], &drained),
            us.view(states.len(), Rollout::Settled, &states, &statuses),
        ];
        let is_healthy = count(&states, &[Healthy]) == states.len();
        assert_eq!(shrinks(&views), is_healthy, "{states:?}");
        assert_eq!(
            may_restart(&views[0], &views).is_ok(),
            is_healthy,
            "{states:?}"
        );
    }
}
