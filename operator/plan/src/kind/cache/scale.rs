//! The status fields of Cache's scale subresource. The spec counts shards, so the status counts shards too, and the selector
//! matches one pod per shard: an autoscaler multiplies its usage ratio by the number of selected pods.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_api::{CacheMember, CacheMode, CacheStatus};
use quorate_wire::cache::ShardAssignment;

/// The label that the StatefulSet controller puts on every pod. Selecting by it needs no change to any pod.
const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";

/// Sets `shards` and `shardSelector` from `members`. Without a shard there is no selector, and an autoscaler does nothing.
/// `assignments` are in the order of `members`.
pub(super) fn report(
    mode: CacheMode,
    assignments: &[Option<ShardAssignment>],
    status: &mut CacheStatus,
) {
    let pods: Vec<&str> = match mode {
        CacheMode::Standalone => status
            .members
            .iter()
            .map(|it| it.common.name.as_str())
            .collect(),
        CacheMode::Replicated | CacheMode::Cluster => one_per_shard(&status.members, assignments),
    };
    status.shards = i32::try_from(pods.len()).unwrap_or(i32::MAX);
    status.shard_selector =
        (!pods.is_empty()).then(|| format!("{POD_NAME} in ({})", pods.join(",")));
}

/// Each shard's primary, which carries its load. During a failover a replica takes its place.
fn one_per_shard<'a>(
    members: &'a [CacheMember],
    assignments: &[Option<ShardAssignment>],
) -> Vec<&'a str> {
    let mut shards: BTreeMap<u32, Vec<_>> = BTreeMap::new();
    for (member, assignment) in members.iter().zip(assignments) {
        if let Some(ShardAssignment {
            shard: Some(shard),
            is_primary,
        }) = *assignment
        {
            let rank = Reverse((member.common.ready, is_primary));
            let holders = shards.entry(shard).or_default();
            holders.push((rank, member.common.name.as_str()));
        }
    }
    let best = shards.into_values().filter_map(|it| it.into_iter().min());
    best.map(|(_, pod)| pod).collect()
}

#[cfg(test)]
mod tests {
    use quorate_api::MemberSummary;

    use super::*;

    /// The count and the selector for pods `c-0`, `c-1`, ... with these roles. `None` is a silent member.
    fn scale(mode: CacheMode, roles: &[Option<ShardAssignment>]) -> (i32, Option<String>) {
        let members = roles.iter().enumerate().map(|(ordinal, role)| CacheMember {
            common: MemberSummary {
                name: format!("c-{ordinal}"),
                version: None,
                ready: role.is_some(),
            },
            ..CacheMember::default()
        });
        let mut status = CacheStatus {
            members: members.collect(),
            ..CacheStatus::default()
        };
        report(mode, roles, &mut status);
        (status.shards, status.shard_selector)
    }

    #[test]
    fn the_scale_status_counts_shards_and_selects_one_pod_of_each() {
        let selects = |pods: &str| Some(format!("statefulset.kubernetes.io/pod-name in ({pods})"));
        let idle = Some(ShardAssignment::default());
        let mut roles = [
            Some(ShardAssignment::replica(0)),
            Some(ShardAssignment::primary(1)),
            Some(ShardAssignment::primary(0)),
            Some(ShardAssignment::replica(1)),
            idle,
        ];
        assert_eq!(scale(CacheMode::Cluster, &roles), (2, selects("c-2,c-1")));
        roles[2] = None;
        assert_eq!(scale(CacheMode::Cluster, &roles), (2, selects("c-0,c-1")));
        assert_eq!(scale(CacheMode::Cluster, &[idle, None]), (0, None));
        assert_eq!(
            scale(CacheMode::Standalone, &[None, None]),
            (2, selects("c-0,c-1"))
        );
    }
}
