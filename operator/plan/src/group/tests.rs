//! The decisions about a Raft group for every observable state, each against its rule.

use quorate_api::GroupBootstrap;
use quorate_wire::GroupRequest;
use serde_json::{Value, json};

use super::{Drain, DrainProgress, Group, GroupSpec, RestartRules, Voters};
use crate::Action;
use crate::enumeration::State::{self, *};
use crate::enumeration::{Fixture, MAX_MEMBERS, Rollout, count, desired, multisets, pools, roll};
use crate::pool::repair::replace_if_stuck;
use crate::pool::{Member, MemberSet, Step, View, claims};
use crate::raft_cluster::RaftClusters;

const ALL_VOTE: GroupSpec = GroupSpec {
    number: 1,
    voters: Voters::All,
    salvage_hint: "",
    rebuild_loss: Ok("writes"),
    other_data: None,
};

/// The same voters, in a kind that has data outside the Raft log.
const WITH_OTHER_DATA: GroupSpec = GroupSpec {
    voters: Voters::First(MAX_MEMBERS as i32),
    other_data: Some("records"),
    ..ALL_VOTE
};

fn fixture() -> Fixture {
    let spec = json!({ "storage": { "retention": { "whenScaled": "Delete" } } });
    let desired = desired::<RaftClusters>(spec);
    Fixture::new(&desired.pools[0], &desired.env)
}

fn formed(view: View<'_>, spec: GroupSpec) -> Group<'_> {
    let record = GroupBootstrap {
        id: 1,
        incarnation: "id-0".into(),
        asked: true,
        formed: true,
    };
    Group::of(view, spec, Some(record))
}

/// Every pool with no leader, and with each leader that the order of the members does not cover.
fn groups() -> impl Iterator<Item = (Vec<State>, Option<usize>)> {
    pools().flat_map(|states| {
        let last = states.len() - 1;
        let is_first = |at: usize| at == last || !states[..at].contains(&states[at]);
        let leaders = (0..=last).filter(|at| matches!(states[*at], Healthy | Unready));
        let leaders = leaders.filter(|at| is_first(*at)).map(Some).chain([None]);
        Vec::from_iter(leaders.map(|leader| (states.clone(), leader)))
    })
}

/// A leader counts only while a majority says that it follows.
fn is_led(states: &[State], leader: Option<usize>) -> bool {
    leader.is_some() && 2 * count(states, &[Healthy, Unready, Stale]) > states.len()
}

/// Whether the last member is a follower, and the healthy others are a majority of `size`.
fn can_spare_last(states: &[State], leader: Option<usize>, size: usize) -> bool {
    let last = states.len() - 1;
    is_led(states, leader) && leader != Some(last) && 2 * count(&states[..last], &[Healthy]) > size
}

/// What a step does that cannot be undone.
fn losses(step: &Step) -> Vec<String> {
    let losses = step.actions.iter().filter_map(|action| match action {
        Action::DeleteClaim { name, .. } => Some(format!("delete {name}")),
        Action::AdminRequest { request, .. } => {
            match GroupRequest::parse(&request.path, &request.body)? {
                GroupRequest::Remove { id, .. } => Some(format!("remove {id}")),
                GroupRequest::Quarantine(it) => Some(format!("quarantine {}", it.incarnation)),
                _ => None,
            }
        }
        _ => None,
    });
    losses.collect()
}

#[test]
fn a_voter_restarts_or_leaves_only_if_a_healthy_majority_remains() {
    let fixture = fixture();
    for (states, leader) in groups() {
        let (size, last) = (states.len(), states.len() - 1);
        let statuses = fixture.statuses(&states, size, leader);
        let group =
            |wanted, rollout| formed(fixture.view(wanted, rollout, &states, &statuses), ALL_VOTE);
        // A sole voter keeps its disk, and nothing else could upgrade it.
        let may_restart = size == 1 || can_spare_last(&states, leader, size);
        let upgrades = roll(&group(size, Rollout::Upgrade)).is_ok();
        assert_eq!(upgrades, may_restart, "{states:?} {leader:?}");

        let reverted = group(size, Rollout::Rollback);
        assert_eq!(
            roll(&reverted).is_ok(),
            may_restart,
            "{states:?} {leader:?}"
        );
        let is_replaced = match states[last] {
            Restarting => true,
            Terminating => false,
            Healthy if is_led(&states, leader) => false,
            _ => may_restart,
        };
        let step = replace_if_stuck(&reverted, &reverted.view().member(last as i32));
        assert_eq!(
            !step.actions.is_empty(),
            is_replaced,
            "{states:?} {leader:?}"
        );

        let step = group(last, Rollout::Settled).scale();
        let removal = can_spare_last(&states, leader, last).then(|| format!("remove id-{last}"));
        assert_eq!(
            losses(&step),
            Vec::from_iter(removal),
            "{states:?} {leader:?}"
        );
        assert!(step.sets.is_empty(), "a voter's pod stays: {states:?}");
    }
}

#[test]
fn a_repair_discards_only_what_a_member_reports_as_lost_and_a_healthy_majority_has() {
    let fixture = fixture();
    let all = groups().filter(|(states, _)| states[..].is_sorted_by_key(|it| *it as usize));
    for (states, leader) in all {
        let size = states.len();
        let healthy = count(&states, &[Healthy]);
        let first = |state, majority_of| {
            let found = states.iter().position(|it| *it == state);
            found.filter(|_| is_led(&states, leader) && 2 * healthy > majority_of)
        };
        for (spec, can_quarantine) in [
            (ALL_VOTE, false),
            (ALL_VOTE, true),
            (WITH_OTHER_DATA, false),
        ] {
            let mut statuses = fixture.statuses(&states, size, leader);
            for status in statuses.iter_mut().flatten() {
                status.can_quarantine = can_quarantine;
            }
            let view = fixture.view(size, Rollout::Settled, &states, &statuses);
            let expected = match first(Damaged, size) {
                Some(at) if can_quarantine => Some(format!("quarantine id-{at}")),
                Some(at) if spec.other_data.is_none() => {
                    Some(format!("delete data-{}", fixture.pod_name(at)))
                }
                _ => first(Empty, size - 1).map(|at| format!("remove id-{at}")),
            };
            assert_eq!(
                losses(&formed(view, spec).repair()),
                Vec::from_iter(expected),
                "{states:?} {leader:?} {spec:?} {can_quarantine}"
            );
        }
    }
}

#[test]
fn a_group_is_bootstrapped_only_if_every_member_says_that_it_is_empty() {
    let fixture = fixture();
    for states in (1..=MAX_MEMBERS).flat_map(multisets) {
        let size = states.len();
        let statuses = fixture.statuses(&states, size, None);
        for claims_know_group in [true, false] {
            let mut view = fixture.view(size, Rollout::Settled, &states, &statuses);
            for member in view.observed_members.members.values_mut() {
                member.claim = member.claim.filter(|_| claims_know_group);
            }
            let step = Group::of(view, ALL_VOTE, None).ensure_bootstrapped();
            assert_eq!(
                step.group.is_some_and(|record| !record.formed),
                !claims_know_group && count(&states, &[Empty]) == size,
                "{states:?} {claims_know_group}"
            );
        }
    }
}

#[test]
fn a_pod_or_a_claim_with_other_data_goes_only_once_the_leader_reports_it_drained() {
    let fixture = fixture();
    for staying in (1..MAX_MEMBERS).flat_map(multisets) {
        let wanted = staying.len();
        let leader = staying.iter().position(|it| *it == Healthy);
        let drain = Drain {
            group: 1,
            generation: 2,
            members: wanted as i32,
            request: quorate_wire::MemberRequest::new("Resize", "size", &json!({})),
            progress: |leader| {
                let (generation, needed) = leader.kind_status()?;
                Some(DrainProgress {
                    generation,
                    needed,
                    remaining: 0,
                })
            },
            members_noun: "",
            units_noun: "",
        };
        let all = [&staying[..], &[SilentUnready]].concat();
        for (generation, needed) in [(1, wanted), (2, wanted + 1), (2, wanted)] {
            let is_drained = is_led(&staying, leader) && (generation, needed) == (2, wanted);
            let mut statuses = fixture.statuses(&all, wanted, leader);
            for status in statuses.iter_mut().flatten() {
                status.kind_status = Some(json!([generation, needed]));
            }
            let view = fixture.view(wanted, Rollout::Settled, &all, &statuses);
            let kept = drain.pool(view.pool, &view).members;
            assert_eq!(
                kept == drain.members,
                is_drained,
                "{staying:?} {generation} {needed}"
            );

            // The StatefulSet was scaled in by hand.
            let mut view = fixture.view(wanted, Rollout::Settled, &staying, &statuses);
            let pool = drain.pool(view.pool, &view);
            let left = Member {
                ordinal: drain.members,
                claim: Some(&fixture.claims[wanted]),
                ..Member::default()
            };
            view.observed_members.members.insert(left.ordinal, left);
            view.pool = &pool;
            let step = claims::release(&formed(view, WITH_OTHER_DATA));
            assert_eq!(
                !step.actions.is_empty(),
                is_drained,
                "{staying:?} {generation} {needed}"
            );
        }
    }
}

#[test]
fn a_recreated_stateful_set_keeps_the_pods_that_are_not_drained_yet() {
    let fixture = fixture();
    for (last, replicas) in [(Healthy, 3), (SilentUnready, 3), (Terminating, 2)] {
        let states = [Healthy, Healthy, last];
        let statuses = fixture.statuses(&states, 0, None);
        let mut view = fixture.view(2, Rollout::Settled, &states, &statuses);
        view.set = None;
        assert_eq!(view.base_stage(0).replicas, replicas, "{last:?}");
    }
}

/// Checks the restart rules of a kind whose other data is on its volumes. `requires` is the status
/// in which the leader says that it needs a pod, if the kind has one.
pub(crate) fn check_restart_rules(
    fixture: &Fixture,
    rules: impl Fn(&View<'_>) -> RestartRules,
    requires: Option<fn(&str) -> Value>,
) {
    for states in pools() {
        let (size, last) = (states.len(), states.len() - 1);
        // The rule for the Raft log, which is tested above, refuses the other groups.
        let Some(leader) = states[..last].iter().position(|it| *it == Healthy) else {
            continue;
        };
        // Until a silent member's pod is unready, the others may count it as an in-sync copy.
        let is_uncertain =
            states[last] == Silent || states[last].answers() && states.contains(&Silent);
        let mut statuses = fixture.statuses(&states, size, Some(leader));
        for requires in [None].into_iter().chain(requires.map(Some)) {
            let report = requires.map(|requires| requires(&fixture.pod_name(last)));
            statuses[leader].as_mut().unwrap().kind_status = report;
            let view = fixture.view(size, Rollout::Upgrade, &states, &statuses);
            let rules = rules(&view);
            assert_eq!(
                roll(&formed(view, WITH_OTHER_DATA).with_restart_rules(rules)).is_ok(),
                can_spare_last(&states, Some(leader), size) && !is_uncertain && requires.is_none(),
                "{states:?} {}",
                requires.is_some()
            );
        }
    }
}

/// The rules of a CommitLog and a RateLimiter.
#[test]
fn no_member_with_other_data_restarts_while_a_ready_one_is_silent() {
    check_restart_rules(&fixture(), RestartRules::wait_for_silent_members, None);
}
