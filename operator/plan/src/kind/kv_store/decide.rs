//! The operator's decisions for a KvStore. It manages the metadata group and the pods. The members
//! place the ranges, and report which pods may restart or leave.

use jiff::Timestamp;
use quorate_api::{KvStore, KvStoreStatus};
use quorate_wire::kv_store::{KvStoreMemberStatus, Resize};

use super::constants::{GROUP, KvStores, VOTERS};
use super::status::placement;
use crate::common::owner::spec_version;
use crate::group::{self, Drain, DrainProgress, Group, GroupHooks, GroupSpec, RestartRules};
use crate::pool::{MemberSet, Reason, Step, View};
use crate::{Decision, Desired, Observed};

pub(super) fn decide(
    desired: &Desired<KvStores>,
    observed: &Observed,
    now: Timestamp,
) -> Decision<KvStoreStatus> {
    let spec = GroupSpec {
        number: GROUP,
        voters: VOTERS,
        salvage_hint: "GET /kv?consistency=local lists its keys without a leader, at the addresses in status.endpoints",
        rebuild_loss: rebuild_loss(&desired.resource),
        other_data: Some("ranges"),
    };
    let hooks = GroupHooks::<KvStores> {
        pool: |Desired { resource, .. }, pool, view| drain(resource).pool(pool, view),
        after_phases: |Desired { resource, .. }, group, before| {
            drain(resource)
                .step(group, before)
                .and(await_placement(resource, group))
                .and_unless_busy(|| await_restore(group.view()))
        },
        restarts: Some(|it, view| restart_rules(&it.resource, view)),
    };
    group::decide(desired, observed, now, Some(spec), Some(hooks), |status| {
        &mut status.group
    })
}

/// A range without a surviving replica would stay unavailable for good.
fn rebuild_loss(resource: &KvStore) -> Result<&'static str, &'static str> {
    if resource.spec.replicas > resource.spec.replication_factor {
        return Err(
            "with more members than spec.replicationFactor, the survivors may lack whole ranges",
        );
    }
    Ok("the writes that only the lost members had, which may be a part of a transaction")
}

fn drain(resource: &KvStore) -> Drain {
    let status = resource.status.as_ref().map(|status| &status.common);
    let request = Resize {
        generation: spec_version(&resource.metadata, status),
        replicas: resource.spec.replicas.unsigned_abs(),
    };
    Drain {
        group: GROUP,
        generation: request.generation,
        members: resource.spec.replicas,
        request: request.into(),
        progress: |leader| {
            placement(leader).map(|it| DrainProgress {
                generation: it.generation,
                needed: it.needed,
                remaining: it.draining_ranges,
            })
        },
        members_noun: "members",
        units_noun: "ranges",
    }
}

/// Keeps the resource from being Ready until every range has all its replicas, and the leaving
/// members are released.
fn await_placement(resource: &KvStore, group: &Group<'_>) -> Step {
    let Some(lead) = group.leader_view() else {
        return Step::default();
    };
    let placement = placement(&group.view().member(lead.ordinal)).filter(|it| it.ranges > 0);
    match placement.map(|it| it.under_replicated_ranges) {
        None => Step::waits(
            Reason::WAITING,
            "waiting for the members to report their ranges",
        ),
        Some(0) if group.view().wanted() > resource.spec.replicas => Step::waits(
            Reason::SCALING,
            "waiting for the leaving members to be drained",
        ),
        Some(0) => Step::default(),
        Some(count) => Step::waits(
            Reason::WAITING,
            format!("{count} ranges are under-replicated"),
        )
        .with_remaining(count),
    }
}

/// Keeps the resource from being Ready until the members have loaded its backup. They need their
/// backup file to name it until then.
fn await_restore(view: &View<'_>) -> Step {
    let members = view.members.values();
    let mut statuses = members.filter_map(|it| it.kind_status::<KvStoreMemberStatus>());
    if statuses.any(|it| it.restoring) {
        Step::waits(Reason::FORMING, "the members restore the backup")
    } else {
        Step::default()
    }
}

/// A member restarts only if every range keeps its quorum. Only a range's leader knows which voters
/// have caught up, so each member's restart depends on the status of all others.
fn restart_rules(resource: &KvStore, view: &View<'_>) -> RestartRules {
    let mut rules = RestartRules::wait_for_silent_members(view);
    for leader in view.members.values() {
        let status = leader.kind_status::<KvStoreMemberStatus>();
        let required = status.iter().flat_map(|status| &status.required_members);
        for ordinal in required.filter_map(|name| view.ordinal(name)) {
            let leader = view.pod_name(leader.ordinal);
            let reason = format!("a range that {leader} leads would lose its quorum");
            rules.sole_copies.insert(ordinal, reason);
        }
    }
    if resource.spec.replication_factor == 1 {
        rules.impact =
            Some("its ranges have no other replica and are unavailable meanwhile".into());
    }
    rules
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::enumeration::{Fixture, desired};
    use crate::group::tests::check_restart_rules;

    #[test]
    fn a_member_that_a_range_needs_never_restarts() {
        let desired = desired::<KvStores>(json!({}));
        check_restart_rules(
            &Fixture::new(&desired.pools[0], &desired.env),
            |view| restart_rules(&desired.resource, view),
            Some(|pod| json!({ "requiredMembers": [pod] })),
        );
    }
}
