//! The status of the StreamProcessor custom resource, which the operator writes.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{BackupStatus, GroupBootstrap, MemberSummary, Status};

/// Observed state of a StreamProcessor.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamProcessorStatus {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: Status,
    /// The metadata Raft group. Recorded before bootstrap and never removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupBootstrap>,
    /// The state of savepoints and of the restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// The member that leads the metadata group, and coordinates the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The job's progress. Absent while there is no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<JobProgress>,
    /// What the coordinator accepted last. Edits are checked against it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<AcceptedJob>,
    /// What the operator last read from the resource that `spec.commitLog` names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit_log: Option<ResolvedCommitLog>,
    /// The status that each member reports.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<StreamProcessorMember>,
}

/// The job's progress.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobProgress {
    /// `Pending`, `Restoring`, `Running`, `Paused`, `Stopped` or `Finished`.
    pub phase: String,
    /// A number that rises with each recovery from a checkpoint.
    pub attempt: i64,
    /// Records in the source partitions that have not been read.
    pub lag_records: i64,
    /// Late records since the members started.
    pub late_records: i64,
    /// Undecodable records since the members started.
    pub undecodable_records: i64,
    /// The newest complete checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_checkpoint: Option<CompletedCheckpoint>,
    /// The lowest watermark of all sources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watermark: Option<Time>,
    /// The partition that holds back the watermark, as `TOPIC/PARTITION`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watermark_held_by: Option<String>,
}

/// A complete checkpoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CompletedCheckpoint {
    /// Its number.
    pub epoch: i64,
    /// When it completed.
    pub time: Time,
}

/// The spec fields that determine what the job's state means.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AcceptedJob {
    /// `spec.sql`.
    pub sql: String,
    /// The last value of `spec.reset`.
    pub reset: String,
    /// `spec.commitLog.name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit_log: Option<String>,
}

/// The client settings of a CommitLog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResolvedCommitLog {
    /// Its name.
    pub name: String,
    /// Whether the operator has ever found it.
    pub found: bool,
    /// The Secret with its CA, if it has TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret_name: Option<String>,
    /// Its `auth.usersSecretName`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users_secret_name: Option<String>,
    /// Its first super user that can have a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub super_user: Option<String>,
    /// The same, if the job has logged in as that user since before 0.7.0, and `spec.commitLog` has
    /// only a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_user: Option<String>,
    /// Whether it accepts client certificates.
    pub accepts_certificates: bool,
}

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StreamProcessorMember {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: MemberSummary,
    /// The identity on its disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// Number of key groups that it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_groups: Option<i64>,
    /// Number of key groups of which it keeps a standby copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby_key_groups: Option<i64>,
}
