//! When the operator may restart a member of a Cache, or delete its volume: only while its keys are
//! on that volume, or on another member that responds and is in sync.
//!
//! The members' own restart blockers are not enough. A silent member reports none, a replica does
//! not know that its primary is gone, and earlier releases count a silent replica as a copy.

use std::collections::BTreeMap;

use quorate_api::{Acknowledge, Cache, CacheSpec};
use quorate_wire::MemberStatus;
use quorate_wire::cache::{CacheMemberStatus, SNAPSHOT_FAILED};

use super::staging::UploadStatus;
use crate::Refusal;
use crate::group::RestartRules;
use crate::pool::{DataRisks, Member, ProcessState, RefusalMessage, View};
use crate::reason::Reason;

/// Every shard has a slot, so this bounds a reported shard count.
const SLOTS: u32 = 16384;

/// Which members must not restart now, and what clients notice of a restart.
pub(super) fn rules(resource: &Cache, view: &View<'_>) -> RestartRules {
    let spec = &resource.spec;
    let impact = match (spec.replicas(), spec.acknowledge()) {
        (0, _) if spec.persistence().is_some() => {
            Some("its shard has no replica and is unavailable until the pod is back")
        }
        (0, _) => Some("its shard has no replica and loses its keys"),
        (1, Acknowledge::Replica) => Some(
            "its shard refuses writes (NOREPLICAS) until the pod is back and has resynced; replicas: 2 avoids this",
        ),
        _ => None,
    };
    RestartRules {
        risks: risks(spec, view),
        impact: impact.map(str::to_owned),
        ..RestartRules::default()
    }
}

fn risks(spec: &CacheSpec, view: &View<'_>) -> DataRisks {
    let mut risks = DataRisks::default();
    let is_persistent = spec.persistence().is_some();
    let has_replicas = spec.replicas() > 0;
    // Such a spec asks for keys that last only as long as the process.
    if !is_persistent && !has_replicas {
        return risks;
    }
    let copies = Copies::of(spec, view);
    for member in view.members.values() {
        let pod = || view.pod_name(member.ordinal);
        let in_memory = match member.process() {
            ProcessState::NotRunning | ProcessState::Deleted => None,
            ProcessState::Silent { why, .. } => copies.risk_of_unknown(member, why),
            ProcessState::Responding(status) => match copies.reports.get(&member.ordinal) {
                None => copies.risk_of_unknown(member, "its status has no key count"),
                Some(own) if spec.mode.has_controller() && has_keys_of_unknown_shard(own) => {
                    copies.risk_of_unknown(member, "its status names no shard")
                }
                Some(own) if spec.mode.has_controller() => {
                    if !loses_keys(status, own) {
                        risks.survive_restart.insert(member.ordinal);
                    }
                    copies.risk_in_cluster(member, status, own, has_replicas)
                }
                Some(own) => {
                    let saves =
                        UploadStatus::of(member).is_none() && !has_problem(status, SNAPSHOT_FAILED);
                    (own.keys > 0 && !saves).then(|| {
                        blocked(format!(
                            "{} has keys that it cannot save before a restart",
                            pod()
                        ))
                    })
                }
            },
        };
        risks
            .in_memory
            .extend(in_memory.map(|it| (member.ordinal, it)));
        if is_persistent && !copies.cover_all_shards_without(member) {
            let message = format!(
                "the volume of {} is kept, because it may have the only copy of a shard",
                pod()
            );
            risks.on_volume.insert(member.ordinal, blocked(message));
        }
    }
    risks
}

/// The complete copies of each shard.
struct Copies<'v, 'a> {
    view: &'v View<'a>,
    /// The kind-specific status of the members that respond, by ordinal.
    reports: BTreeMap<i32, CacheMemberStatus>,
    /// The ordinals by shard. `None` for standalone members, and if no member reports the shards.
    holders: Option<Vec<Vec<i32>>>,
}

impl<'v, 'a> Copies<'v, 'a> {
    fn of(spec: &CacheSpec, view: &'v View<'a>) -> Self {
        let members = view.members.values();
        let reports: BTreeMap<i32, CacheMemberStatus> = members
            .filter_map(|member| Some((member.ordinal, member.kind_status()?)))
            .collect();
        let layouts = reports.values().filter_map(|own| own.layout.as_ref());
        let shards = layouts.map(|layout| layout.shards).max();
        let holders = shards.filter(|_| spec.mode.has_controller()).map(|shards| {
            let mut holders = vec![Vec::new(); shards.min(SLOTS) as usize];
            for (ordinal, own) in &reports {
                // A replica is ready only while it is in sync, and a primary while it has its lease.
                if view.member(*ordinal).status.is_some_and(|it| it.ready)
                    && let Some(ordinals) = shard_of(own).and_then(|shard| holders.get_mut(shard))
                {
                    ordinals.push(*ordinal);
                }
            }
            holders
        });
        Self {
            view,
            reports,
            holders,
        }
    }

    fn cover_all_shards_without(&self, member: &Member<'_>) -> bool {
        let holders = self.holders.as_ref();
        holders.is_some_and(|holders| holders.iter().all(|it| has_other(it, member)))
    }

    /// The member may hold any shard, so each of them needs a copy elsewhere.
    fn risk_of_unknown(&self, member: &Member<'_>, why: &str) -> Option<RefusalMessage> {
        (!self.cover_all_shards_without(member)).then(|| {
            let pod = self.view.pod_name(member.ordinal);
            let message = format!("cannot tell whether {pod} would lose keys: {why}");
            (Refusal::MemberSilent, message)
        })
    }

    fn risk_in_cluster(
        &self,
        member: &Member<'_>,
        status: &MemberStatus,
        own: &CacheMemberStatus,
        has_replicas: bool,
    ) -> Option<RefusalMessage> {
        let shard = shard_of(own)?;
        let holders = self.holders.as_ref().and_then(|it| it.get(shard));
        let is_needed = status.restart_blockers.iter().any(|it| it.blocks_rollback);
        if !is_needed && holders.is_some_and(|it| has_other(it, member)) {
            return None;
        }
        let view = self.view;
        let absent: Vec<_> = (0..view.replicas().unwrap_or(0))
            .filter(|ordinal| view.member(*ordinal).status.is_none())
            .map(|ordinal| view.pod_name(ordinal))
            .collect();
        // A shard that should have replicas also keeps its last serving member while they are down.
        let is_last_serving = has_replicas && status.ready && !absent.is_empty();
        (loses_keys(status, own) || is_last_serving).then(|| {
            let mut message = format!(
                "{} has the only reachable copy of shard {shard}, and restarts once another \
                 member is in sync",
                view.pod_name(member.ordinal)
            );
            if !absent.is_empty() {
                message += &format!(" (no response from {})", absent.join(", "));
            }
            blocked(message)
        })
    }
}

/// Whether a restart would empty the member.
fn loses_keys(status: &MemberStatus, own: &CacheMemberStatus) -> bool {
    // The spec may be adding persistence, so only the member can say that it has a log.
    let has_log = own.data_id.is_some() && !has_problem(status, Reason::LOG_FAILED.name());
    own.keys > 0 && !has_log
}

fn has_other(holders: &[i32], member: &Member<'_>) -> bool {
    holders.iter().any(|ordinal| *ordinal != member.ordinal)
}

fn has_keys_of_unknown_shard(own: &CacheMemberStatus) -> bool {
    own.keys > 0 && own.shard_assignment().is_none()
}

fn shard_of(own: &CacheMemberStatus) -> Option<usize> {
    Some(own.shard_assignment()?.shard? as usize)
}

pub(super) fn has_problem(status: &MemberStatus, code: &str) -> bool {
    status.problems.iter().any(|problem| problem.code == code)
}

fn blocked(message: String) -> RefusalMessage {
    (Refusal::RestartBlocked, message)
}
