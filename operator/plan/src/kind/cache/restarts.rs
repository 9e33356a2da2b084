//! When the operator may restart a member of a Cache cluster. Keys may exist only in memory, so a member restarts only while another
//! copy of its shard responds.
//!
//! The operator checks this itself because members of earlier releases count a silent replica as a copy.

use std::collections::BTreeMap;

use quorate_api::{Acknowledge, Cache};

use crate::group::RestartRules;
use crate::pool::{Member, View};

/// Which members must not restart now, and what clients notice of a restart.
pub(super) fn rules(resource: &Cache, view: &View<'_>) -> RestartRules {
    let spec = &resource.spec;
    let impact = match (spec.replicas, spec.replication.acknowledge) {
        (0, _) if spec.persistence.is_some() => {
            Some("its shard has no replica and is unavailable until the pod is back")
        }
        (0, _) => Some("its shard has no replica and loses its keys"),
        (1, Acknowledge::Replica) => Some(
            "its shard refuses writes (NOREPLICAS) until the pod is back and has resynced; replicas: 2 avoids this",
        ),
        _ => None,
    };
    RestartRules {
        sole_copies: match spec.replicas {
            0 => BTreeMap::new(),
            _ => sole_copies(view),
        },
        impact: impact.map(str::to_owned),
    }
}

/// The members whose shard has no other copy that answers. While all members answer, their own restart blockers are accurate.
fn sole_copies(view: &View<'_>) -> BTreeMap<i32, String> {
    let members = (0..view.replicas().unwrap_or(0)).map(|ordinal| view.member(ordinal));
    let (answering, silent): (Vec<_>, Vec<_>) =
        members.partition(|member| member.status.is_some() && !member.is_terminating());
    if silent.is_empty() {
        return BTreeMap::new();
    }
    let silent: Vec<_> = silent.iter().map(|it| view.pod_name(it.ordinal)).collect();
    let silent = silent.join(", ");
    let mut copies: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for member in &answering {
        if let Some(shard) = shard_held_by(member) {
            copies.entry(shard).or_default().push(member.ordinal);
        }
    }
    let sole = copies.into_iter().filter_map(|(shard, holders)| {
        let [ordinal] = holders[..] else { return None };
        let reason = format!(
            "it has the only reachable copy of shard {shard}, and restarts once another member is in sync (no response from {silent})"
        );
        Some((ordinal, reason))
    });
    sole.collect()
}

/// The shard of which a member has a full copy. A replica is ready only while it is in sync.
fn shard_held_by<'a>(member: &Member<'a>) -> Option<&'a str> {
    let status = member.status?;
    let role = status.kind_status.as_ref()?.get("role")?.as_str()?;
    let replica = || role.strip_prefix("Replica of ").filter(|_| status.ready);
    role.strip_prefix("Primary of ").or_else(replica)
}
