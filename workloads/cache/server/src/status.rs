//! The Cache server's `/status` and `/readyz` responses.

use std::sync::Arc;

use quorate_cache_core::cluster::Role;
use quorate_member_runtime::Member;
use quorate_multi_raft::GroupStatusSource;
use quorate_server_base::health::StatusSource;
use quorate_server_base::member_info::MemberInfo;
use quorate_wire::cache::{CacheMemberStatus, RECOVERY_BLOCKED, ShardAssignment};
use quorate_wire::{
    LeadershipDeficit, MemberProblem, MemberStatus, RecoveryProgress, RestartBlocker,
    ShardLossReport, SummaryPair,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cluster::{Cluster, LossyFailovers, NodeStatus, layout_status};
use crate::data::Report;
use crate::persistence::Persistence;
use crate::progress::StartupProgress;
use crate::staging::UploadStatus;
use crate::startup::Startup;

/// Supplies the health listener with the member's status.
pub struct CacheStatusSource {
    about: MemberInfo,
    /// Random per process.
    incarnation: String,
    data_id: Option<String>,
    reports: watch::Receiver<Report>,
    cluster: Option<ClusterStatus>,
    persistence: Option<Arc<Persistence>>,
    is_loading: watch::Receiver<bool>,
    progress: StartupProgress,
    upload: Option<watch::Receiver<UploadStatus>>,
    stop: CancellationToken,
}

/// The status sources of a cluster member.
struct ClusterStatus {
    group: GroupStatusSource,
    node_status: watch::Receiver<NodeStatus>,
    lossy_failovers: watch::Receiver<LossyFailovers>,
    /// Whether it is a Raft voter.
    is_voter: bool,
}

impl CacheStatusSource {
    /// Creates the status source, with a new incarnation.
    pub fn new(
        member: &Member,
        reports: watch::Receiver<Report>,
        metadata: Option<&Cluster>,
        persistence: Option<Arc<Persistence>>,
        startup: &Startup,
    ) -> Self {
        let (about, stop) = (member.info.clone(), member.stop.clone());
        let cluster = metadata.map(|metadata| ClusterStatus {
            group: metadata.group.status_source(stop.clone()),
            node_status: metadata.node_status.clone(),
            lossy_failovers: metadata.lossy_failovers.clone(),
            is_voter: metadata.is_voter,
        });
        Self {
            about,
            incarnation: format!("{:016x}", fastrand::u64(1..)),
            reports,
            cluster,
            data_id: persistence.as_deref().and_then(Persistence::data_id),
            persistence,
            is_loading: startup.is_loading.subscribe(),
            progress: startup.progress.clone(),
            upload: startup.upload.as_ref().map(watch::Sender::subscribe),
            stop,
        }
    }
}

impl StatusSource for CacheStatusSource {
    fn status(&self) -> MemberStatus {
        let ready = self.readiness().is_ok();
        let mut own = self.reports.borrow().status();
        own.data_id.clone_from(&self.data_id);
        let mut status = match &self.cluster {
            Some(cluster) => {
                own.assignment = Some(cluster.assignment());
                own.role = own.assignment.map(|it| it.to_string());
                own.layout = Some(layout_status(&cluster.node_status.borrow().map));
                // Read after the role, so that a new primary is never reported without its loss.
                own.shard_losses = cluster.shard_losses();
                own.lossy_failovers = cluster.lossy_failovers();
                let mut status = cluster.group.status();
                status.problems.extend(cluster.recovery_problem());
                let copied_bytes = self.reports.borrow().copied_bytes;
                status
                    .recovery
                    .extend(copied_bytes.map(|bytes| cluster.copy_progress(bytes)));
                status.restart_blockers.extend(cluster.blocker());
                status.leadership_deficit = cluster.leadership_deficit();
                status
            }
            None => self.about.status(self.incarnation.clone(), ready),
        };
        if let Some(problem) = self.persistence.as_ref().and_then(|it| it.problem()) {
            // The Raft member reports a full disk too.
            status.problems.retain(|other| other.code != problem.code);
            status.problems.push(problem);
        }
        status.recovery.extend(self.progress.current());
        status.ready = ready;
        status.summary = summary(&own);
        status.kind_status = serde_json::to_value(&own).ok();
        if let (Some(kind_status), Some(cluster)) = (&mut status.kind_status, &self.cluster) {
            let followed = quorate_wire::FollowedMetadata {
                version: cluster.node_status.borrow().map.version,
                has_data: own.keys > 0 || *self.is_loading.borrow(),
            };
            kind_status[quorate_wire::FollowedMetadata::KEY] = serde_json::json!(followed);
        }
        // Also while it loads: it takes writes right afterwards, so the operator must not skip it.
        if let (Some(own), Some(upload)) = (&mut status.kind_status, &self.upload) {
            own["staging"] = serde_json::json!(*upload.borrow());
        }
        status
    }

    fn readiness(&self) -> Result<(), String> {
        if self.stop.is_cancelled() {
            return Err("the member is stopping".into());
        }
        if *self.is_loading.borrow() {
            return Err("it is loading its keys".into());
        }
        self.cluster
            .as_ref()
            .map_or(Ok(()), ClusterStatus::readiness)
    }
}

impl ClusterStatus {
    fn readiness(&self) -> Result<(), String> {
        if self.is_voter {
            self.group.readiness()?;
        }
        // `assignment` borrows too. A nested borrow deadlocks with the data thread if that waits to publish.
        let is_ready = self.node_status.borrow().is_ready;
        match is_ready {
            true => Ok(()),
            false => Err(format!(
                "it is not ready to serve its shard: {}",
                self.assignment()
            )),
        }
    }

    fn assignment(&self) -> ShardAssignment {
        match self.node_status.borrow().role {
            Role::Idle => ShardAssignment::default(),
            Role::Primary { shard, .. } => ShardAssignment::primary(shard),
            Role::Replica { shard, .. } => ShardAssignment::replica(shard),
        }
    }

    /// Why this member gets no representative traffic: clients use primaries, and errors just after a failover say nothing about
    /// its pod revision.
    fn leadership_deficit(&self) -> Option<LeadershipDeficit> {
        let node_status = self.node_status.borrow();
        match node_status.role {
            Role::Replica { shard, .. } => {
                let primary = node_status.map.shard(shard)?.primary.as_ref();
                Some(LeadershipDeficit {
                    message: format!("it is not the primary of shard {shard}"),
                    held_by: primary.map(|id| id.name.to_string()),
                })
            }
            Role::Primary { shard, .. } if !node_status.is_ready || node_status.is_only_copy => {
                Some(LeadershipDeficit {
                    message: format!("it is still taking over shard {shard}"),
                    held_by: None,
                })
            }
            Role::Primary { .. } | Role::Idle => None,
        }
    }

    fn copy_progress(&self, bytes: u64) -> RecoveryProgress {
        let activity = match self.node_status.borrow().role {
            Role::Primary { .. } => "importing slots",
            Role::Replica { .. } | Role::Idle => "copying its primary's keys",
        };
        RecoveryProgress::new(activity, RecoveryProgress::BYTES, bytes, None)
    }

    fn shard_losses(&self) -> Vec<ShardLossReport> {
        let node_status = self.node_status.borrow();
        let losses = node_status.map.losses.iter();
        losses
            .map(|(shard, loss)| ShardLossReport {
                shard: *shard,
                epoch: loss.epoch,
                members: loss.members.iter().map(ToString::to_string).collect(),
                source: loss.source.as_ref().map(ToString::to_string),
            })
            .collect()
    }

    fn lossy_failovers(&self) -> Vec<ShardLossReport> {
        let failovers = self.lossy_failovers.borrow();
        failovers
            .iter()
            .map(|(shard, failover)| ShardLossReport {
                shard: *shard,
                epoch: failover.epoch,
                members: vec![failover.from.to_string()],
                source: Some(failover.to.name.to_string()),
            })
            .collect()
    }

    fn recovery_problem(&self) -> Option<MemberProblem> {
        let node_status = self.node_status.borrow();
        let shard = node_status.role.shard_number()?;
        let silent = node_status.recovery_blockers.join(", ");
        (!silent.is_empty()).then(|| MemberProblem {
            code: RECOVERY_BLOCKED.into(),
            message: format!(
                "shard {shard} has no in-sync member left, and its keys may be on {silent}, from \
                 which there is no response. If a member's machine is gone for good, delete its \
                 claim and its pod"
            ),
        })
    }

    /// A restart would lose the shard's keys.
    fn blocker(&self) -> Option<RestartBlocker> {
        self.node_status
            .borrow()
            .is_only_copy
            .then(|| RestartBlocker {
                code: "OnlyCopy".into(),
                message: "no replica that responds has all of its keys".into(),
                blocks_rollback: true,
            })
    }
}

fn summary(own: &CacheMemberStatus) -> Vec<SummaryPair> {
    let percent = |percent: Option<u64>| percent.map_or_else(String::new, |p| format!("{p} %"));
    let used = (own.used_bytes * 100).checked_div(own.budget_bytes);
    let role = own
        .role
        .iter()
        .map(|role| SummaryPair::steady("role", role));
    let figures = [
        SummaryPair::volatile("keys", own.keys),
        SummaryPair::volatile("used", percent(used)),
        SummaryPair::volatile("hits", percent(own.hit_percent())),
        SummaryPair::volatile("clients", own.clients),
    ];
    role.chain(figures).collect()
}
