//! The CommitLog broker's `/status` and `/readyz` responses.

use std::sync::{Arc, OnceLock};

use quorate_member_runtime::volume::FreeSpace;
use quorate_multi_raft::GroupStatusSource;
use quorate_server_base::health::StatusSource;
use quorate_server_base::member_info::MemberInfo;
use quorate_wire::commit_log::{
    CommitLogMemberStatus, DATA_OFFLINE, ISSUER_UNREACHABLE, PARTITIONS_UNREAD,
    PRODUCER_MEMORY_FULL, RECORDS_LOST, SCHEMAS_SKIPPED,
};
use quorate_wire::{
    DISK_FULL, LeadershipDeficit, MemberProblem, MemberState, MemberStatus, RETENTION_FAILING,
    RecoveryProgress, RestartBlocker, SummaryPair,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::data::Report;
use crate::declarations;
use crate::oauth::Issuer;

/// The status of a process, which may restore a backup before its broker starts.
pub struct BrokerStatus {
    about: MemberInfo,
    /// The progress of the restore, and then of opening the logs.
    pub starting: watch::Sender<Option<RecoveryProgress>>,
    pub started: OnceLock<StatusReporter>,
}

impl BrokerStatus {
    pub fn new(about: MemberInfo) -> Self {
        Self {
            about,
            starting: watch::Sender::new(None),
            started: OnceLock::new(),
        }
    }
}

impl StatusSource for BrokerStatus {
    fn status(&self) -> MemberStatus {
        self.started.get().map_or_else(
            || MemberStatus {
                recovery: Vec::from_iter(self.starting.borrow().clone()),
                ..self.about.status(String::new(), false)
            },
            StatusReporter::status,
        )
    }

    fn readiness(&self) -> Result<(), String> {
        self.started
            .get()
            .ok_or("the broker is restoring a backup")?
            .readiness()
    }
}

/// The sources of the broker's status.
pub struct StatusReporter {
    /// The broker's identity and version.
    pub about: MemberInfo,
    /// The id of its disk.
    pub incarnation: String,
    /// Whether the broker needs an external address.
    pub has_external_listener: bool,
    /// The metadata group, in a cluster.
    pub group: Option<GroupStatusSource>,
    /// The data thread's latest report.
    pub reports: watch::Receiver<Report>,
    /// Describes the records that the schema registry cannot decode.
    pub skipped_schemas: watch::Receiver<Option<String>>,
    pub declarations: watch::Receiver<declarations::Report>,
    pub issuer: Option<Arc<Issuer>>,
    pub free_space: watch::Receiver<FreeSpace>,
    /// Cancelled when the member is to stop.
    pub stop: CancellationToken,
}

impl StatusSource for StatusReporter {
    fn status(&self) -> MemberStatus {
        let report = self.reports.borrow().clone();
        let own = CommitLogMemberStatus {
            topics: report.topics as u64,
            partitions: report.partitions as u64,
            offline_partitions: report.offline.len() as u64,
            lagging_partitions: report.under_replicated as u64,
            clients: report.clients as u64,
            salvaged_at: report.salvaged_at,
            size: self.group.as_ref().map(|_| report.size),
        };
        let ready = self.readiness().is_ok();
        let mut status = match &self.group {
            Some(group) => group.status(),
            None => self.about.status(self.incarnation.clone(), ready),
        };
        status.ready = ready;
        if self.free_space.borrow().is_full {
            status.problems.retain(|it| it.code != DISK_FULL);
            status.problems.push(MemberProblem {
                code: DISK_FULL.into(),
                message: "free space has reached the reserve, at which produced records are rejected: delete records or topics, shorten their retention, or enlarge the volume".into(),
            });
        }
        status
            .problems
            .extend(first_of(DATA_OFFLINE, &report.offline));
        status
            .problems
            .extend(first_of(RETENTION_FAILING, &report.failing_retention));
        status
            .problems
            .extend(first_of(RECORDS_LOST, &report.losses));
        if let Some(message) = self.skipped_schemas.borrow().clone() {
            let code = SCHEMAS_SKIPPED.into();
            status.problems.push(MemberProblem { code, message });
        }
        if let Some(message) = self.issuer.as_ref().and_then(|it| it.problem()) {
            let code = ISSUER_UNREACHABLE.into();
            status.problems.push(MemberProblem { code, message });
        }
        status.problems.extend(unassigned(&report));
        if report.refuses_producers {
            status.problems.push(MemberProblem {
                code: PRODUCER_MEMORY_FULL.into(),
                message: "new idempotent producers are refused, because those of the last 15 minutes fill their share of memory: raise resources.requests.memory, or reuse producers".into(),
            });
        }
        status.recovery.extend(report.recovery);
        if self.has_external_listener && !report.has_external_address {
            status.problems.push(MemberProblem {
                code: "NoExternalAddress".into(),
                message: "the broker has no external address yet: check that its Service has a node port or a load balancer".into(),
            });
        }
        status.restart_blockers.extend(blocker(report.at_min_isr));
        status.leadership_deficit = leadership_deficit(report.non_preferred_leader);
        status.summary = vec![
            SummaryPair::volatile("topics", own.topics),
            SummaryPair::volatile("partitions", own.partitions),
            SummaryPair::volatile("clients", own.clients),
        ];
        let declarations = self.declarations.borrow().clone();
        let mut own = serde_json::json!(own);
        own["declarations"] = serde_json::json!(declarations);
        let followed = quorate_wire::FollowedMetadata {
            version: report.metadata_version,
            has_data: report.partitions > 0,
        };
        own[quorate_wire::FollowedMetadata::KEY] = serde_json::json!(followed);
        status.kind_status = Some(own);
        if let Some(message) = declarations.error {
            let code = "DeclarationFailed".into();
            status.problems.push(MemberProblem { code, message });
        }
        status
    }

    fn readiness(&self) -> Result<(), String> {
        if self.stop.is_cancelled() {
            return Err("the member is stopping".into());
        }
        if let Some(group) = &self.group {
            let groups = group.groups.borrow();
            if matches!(groups.state, MemberState::Damaged | MemberState::Removed) {
                let reason = groups.reason.clone();
                return Err(reason
                    .unwrap_or_else(|| "the member was removed from the metadata group".into()));
            }
        }
        let report = self.reports.borrow();
        if !report.is_registered {
            return Err("this broker is not registered yet".into());
        }
        if report.has_cluster_id_mismatch {
            return Err(
                "the cluster metadata was lost: the topics on this disk are kept, but the cluster does not know them".into(),
            );
        }
        // A Ready broker must be in sync, because the PodDisruptionBudget relies on readiness.
        match report.under_replicated {
            0 => Ok(()),
            lag => Err(format!(
                "{lag} partitions are under-replicated on this broker"
            )),
        }
    }
}

/// Blocks a restart that would take partitions below `min.insync.replicas`.
fn blocker(needed_by: usize) -> Option<RestartBlocker> {
    (needed_by > 0).then(|| RestartBlocker {
        code: "FewInSync".into(),
        message: format!(
            "{needed_by} partitions would fall below min.insync.replicas without this broker"
        ),
        blocks_rollback: true,
    })
}

/// Reports leadership that has not returned yet. Preferred leader election restores it automatically.
fn leadership_deficit(non_preferred: usize) -> Option<LeadershipDeficit> {
    (non_preferred > 0).then(|| LeadershipDeficit {
        message: format!("{non_preferred} partitions that prefer this broker are led by others"),
        held_by: None,
    })
}

/// Reports the first unassigned partition and the number of others.
fn unassigned(report: &Report) -> Option<MemberProblem> {
    let first = report.first_unassigned.as_ref()?;
    let more = match report.unassigned {
        ..=1 => String::new(),
        all => format!(", and {} more", all - 1),
    };
    Some(MemberProblem {
        code: PARTITIONS_UNREAD.into(),
        message: format!("{first}{more}: run `quorate kafka groups` to inspect the groups"),
    })
}

/// Reports the first partition's error and the number of others: a failed disk can have a thousand.
fn first_of(code: &str, errors: &[String]) -> Option<MemberProblem> {
    let first = errors.first()?;
    let message = match errors.len() {
        1 => first.clone(),
        all => format!("{first}; and {} more partitions", all - 1),
    };
    Some(MemberProblem {
        code: code.into(),
        message,
    })
}
