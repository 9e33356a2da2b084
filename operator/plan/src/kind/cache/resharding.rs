//! How the operator reshards a Cache: it creates new pods first, sends the new shard count, and removes a pod only once its slots
//! have migrated away. Each request carries the resource's generation, so a delayed one is ignored and an old acknowledgement is
//! recognized.

use quorate_api::Cache;
use quorate_wire::cache::{CacheLayout, CacheMemberStatus, Reshard};
use serde_json::Value;

use super::constants::GROUP;
use crate::Action;
use crate::common::owner::spec_version;
use crate::group::{Group, LeaderView};
use crate::pool::{MemberSet, ObservedMembers, Pool, Reason, Step, View};

/// The resharding request for the spec.
fn wanted(resource: &Cache) -> Reshard {
    let count = |number: i32| u32::try_from(number).unwrap_or(0);
    let status = resource.status.as_ref().map(|status| &status.common);
    Reshard {
        generation: spec_version(&resource.metadata, status),
        shards: count(resource.spec.shards),
        replicas: count(resource.spec.replicas()),
    }
}

/// The resharding progress, as the metadata group's leader reports it.
fn layout(
    observed_members: &ObservedMembers<'_>,
    lead: Option<&LeaderView<'_>>,
) -> Option<CacheLayout> {
    let leader = observed_members.member(lead?.ordinal);
    leader.kind_status::<CacheMemberStatus>()?.layout
}

/// The pool with the members needed now. All stay until the cluster has acknowledged the spec, and then those that hold slots.
pub(super) fn pool(resource: &Cache, pool: &Pool, view: &View<'_>) -> Pool {
    let lead = LeaderView::of(&view.observed_members, GROUP.number);
    let layout = layout(&view.observed_members, lead.as_ref());
    let acknowledged = layout.filter(|layout| layout.generation == wanted(resource).generation);
    pool.keeping(view.replicas(), acknowledged.map(|layout| layout.needed))
}

/// Sends the desired layout, and waits until the cluster reaches it.
pub(super) fn reshard(resource: &Cache, group: &Group<'_>, before: &Step) -> Step {
    let (view, wanted) = (group.view(), wanted(resource));
    let Some((lead, layout)) = group.leader_view().and_then(|lead| {
        let layout = layout(&view.observed_members, Some(lead))?;
        Some((lead, layout))
    }) else {
        return Step::default();
    };
    let is_new = layout.shards == 0;
    let reason = if is_new {
        Reason::FORMING
    } else {
        Reason::SCALING
    };
    if layout.generation == wanted.generation {
        return match layout.settled {
            true => Step::default(),
            false => Step::waits(reason, progress_message(&layout)),
        };
    }
    // The first layout need not wait until all voters have joined.
    let members = i32::try_from(wanted.shards * (1 + wanted.replicas)).unwrap_or(i32::MAX);
    let all_respond = (0..members).all(|ordinal| view.member(ordinal).status.is_some());
    let is_unchanged = layout.settled
        && layout.shards == wanted.shards
        && i32::try_from(layout.needed) == Ok(members);
    if !all_respond && !is_unchanged && !is_new {
        return Step::waits(reason, "waiting for all members to respond");
    }
    if !all_respond || before.is_busy() && !is_new {
        return Step::default();
    }
    let pod = view.pod_name(lead.ordinal);
    let action = Action::admin_request(&pod, &view.member(lead.ordinal), wanted.into());
    if is_unchanged {
        // Usually another part of the spec changed.
        return Step::with_actions(action);
    }
    let message = format!("assigning the slots to {} shards", wanted.shards);
    Step::attempt(reason, Ok(()), message, action)
}

fn progress_message(layout: &CacheLayout) -> String {
    match layout.misplaced_slots {
        0 => "members are taking over shards from others".to_owned(),
        slots => format!("{slots} of 16384 slots are migrating to other shards"),
    }
}

/// The status of a fake member. Its cluster is empty, so resharding finishes at once.
pub(super) fn fake_status(request: Option<(&str, &Value)>) -> Option<Value> {
    let layout = match request {
        None => CacheLayout::default(),
        Some(("layout", body)) => {
            let request: Reshard = serde_json::from_value(body.clone()).ok()?;
            CacheLayout {
                generation: request.generation,
                shards: request.shards,
                misplaced_slots: 0,
                needed: request.shards * (1 + request.replicas),
                settled: true,
            }
        }
        Some(_) => return None,
    };
    let status = CacheMemberStatus {
        layout: Some(layout),
        ..CacheMemberStatus::default()
    };
    serde_json::to_value(status).ok()
}
