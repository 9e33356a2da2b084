//! How the operator reshards a Cache: it creates new pods first, sends the new shard count, and removes a pod only once its slots
//! have migrated away. Each request carries the resource's generation, so a delayed one is ignored and an old acknowledgement is
//! recognized.

use std::collections::BTreeMap;

use quorate_api::{Cache, Eviction};
use quorate_wire::cache::{CacheLayout, CacheMemberStatus, Reshard};
use serde_json::Value;

use super::constants::GROUP;
use crate::Action;
use crate::common::memory::MIB;
use crate::common::owner::spec_version;
use crate::group::{Group, LeaderView};
use crate::plural::counted;
use crate::pool::{MemberSet, ObservedMembers, Pool, Reason, Step, View};

/// A member that cannot evict every key refuses writes while less than 1/N of its memory is free.
const HEADROOM_DIVISOR: u64 = 16;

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
            false => Step::waits(reason, progress_message(&layout))
                .with_remaining(layout.misplaced_slots),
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
    let reports = (0..i32::try_from(layout.needed).unwrap_or(i32::MAX)).map(|ordinal| {
        let member = view.member(ordinal);
        // A member that is still loading its keys reports too little memory.
        member.status.filter(|status| !status.is_recovering)?;
        member.kind_status::<CacheMemberStatus>()
    });
    let eviction = resource.spec.eviction;
    if let Some(message) = scale_in_blocker(eviction, layout.shards, wanted.shards, reports) {
        return Step::waits(reason, message);
    }
    let pod = view.pod_name(lead.ordinal);
    let action = Action::admin_request(&pod, &view.member(lead.ordinal), wanted.into());
    if is_unchanged {
        // Usually another part of the spec changed.
        return Step::with_actions(action);
    }
    let message = format!("assigning the slots to {}", counted(wanted.shards, "shard"));
    Step::attempt(reason, Ok(()), message, action)
}

/// Why a scale-in must not start. A member imports slots even beyond its memory limit, so it can be
/// OOM-killed unless it may evict any key. `reports` has an entry for each member in use.
///
/// The highest shards are removed, and their keys are assumed to spread evenly over the others.
/// The estimate is high by the removed primaries' overhead, which the status does not separate.
fn scale_in_blocker(
    eviction: Eviction,
    from: u32,
    to: u32,
    reports: impl IntoIterator<Item = Option<CacheMemberStatus>>,
) -> Option<String> {
    if to >= from || eviction.protection() == 0 {
        return None;
    }
    let reports = Vec::from_iter(reports);
    // An empty cluster always fits. This covers fake members, which report no role and no memory.
    if reports
        .iter()
        .all(|it| it.as_ref().is_some_and(|own| own.keys == 0))
    {
        return None;
    }
    let primaries: BTreeMap<u32, &CacheMemberStatus> = reports
        .iter()
        .flatten()
        .filter(|own| own.budget_bytes > 0)
        .filter_map(|own| {
            let primary = own.shard_assignment().filter(|it| it.is_primary)?;
            Some((primary.shard?, own))
        })
        .collect();
    if let Some(shard) = (0..from).find(|shard| !primaries.contains_key(shard)) {
        return Some(format!(
            "scaling in waits for the primary of shard {shard} to report its memory use"
        ));
    }
    let removed = primaries.range(to..).filter(|(_, own)| own.keys > 0);
    let moved_bytes: u128 = removed.map(|(_, own)| u128::from(own.used_bytes)).sum();
    if moved_bytes == 0 {
        return None;
    }
    primaries.range(..to).find_map(|(shard, own)| {
        let needed = u128::from(own.used_bytes) + moved_bytes.div_ceil(u128::from(to));
        let usable = u128::from(own.budget_bytes - own.budget_bytes / HEADROOM_DIVISOR);
        (needed > usable).then(|| {
            format!(
                "scaling in is postponed: shard {shard} would need about {} MiB and can hold {} MiB; \
                 raise spec.memory, delete keys, or restore spec.shards to {from}",
                needed.div_ceil(MIB),
                usable / MIB
            )
        })
    })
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

#[cfg(test)]
mod tests {
    use quorate_wire::cache::ShardAssignment;

    use super::*;

    /// Primaries of shards 0, 1, ... that use these MiB of 160, of which 150 are usable.
    fn primaries(used: [Option<u64>; 3]) -> impl Iterator<Item = Option<CacheMemberStatus>> {
        used.into_iter().zip(0..).map(|(used, shard)| {
            used.map(|mebibytes| CacheMemberStatus {
                assignment: Some(ShardAssignment::primary(shard)),
                keys: mebibytes,
                used_bytes: mebibytes << 20,
                budget_bytes: 160 << 20,
                ..CacheMemberStatus::default()
            })
        })
    }

    #[test]
    fn a_scale_in_starts_only_if_the_keys_are_known_to_fit() {
        use Eviction::{Lru, NoEviction, VolatileLru};

        let too_full = "scaling in is postponed: shard 0 would need about 180 MiB and can hold 150 MiB; \
                        raise spec.memory, delete keys, or restore spec.shards to 3";
        let full = [Some(120); 3];
        let cases = [
            (NoEviction, 2, [Some(100); 3], None),
            (NoEviction, 2, full, Some(too_full)),
            (VolatileLru, 2, full, Some(too_full)),
            (Lru, 2, full, None),
            (NoEviction, 3, full, None),
            (NoEviction, 4, [None; 3], None),
            (NoEviction, 1, [Some(60); 3], Some(too_full)),
            (
                NoEviction,
                2,
                [Some(10), Some(140), Some(40)],
                Some("shard 1 would need about 160 MiB"),
            ),
            (NoEviction, 2, [Some(155), Some(155), Some(0)], None),
            (
                NoEviction,
                2,
                [Some(0), Some(0), None],
                Some("primary of shard 2"),
            ),
        ];
        for (eviction, to, used, expected) in cases {
            let blocker = scale_in_blocker(eviction, 3, to, primaries(used));
            let case = format!("{eviction:?}, {used:?} to {to} shards: {blocker:?}");
            match expected {
                None => assert!(blocker.is_none(), "{case}"),
                Some(text) => assert!(blocker.is_some_and(|it| it.contains(text)), "{case}"),
            }
        }
    }

    #[test]
    fn fake_members_scale_in() {
        let fake: CacheMemberStatus = serde_json::from_value(fake_status(None).unwrap()).unwrap();
        let reports = vec![Some(fake); 3];
        assert_eq!(scale_in_blocker(Eviction::NoEviction, 3, 2, reports), None);
    }
}
