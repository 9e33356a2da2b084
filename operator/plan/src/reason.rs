//! The reasons of conditions and events. They are public names, which no release may remove.

use std::fmt;

use quorate_wire as wire;
use serde::Serialize;

use crate::refusal::Refusal;

/// A [`Refusal`], or one of [`Reason::NAMES`]. The field is private, so that the list is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Reason(&'static str);

/// A reason with its message.
pub type ReasonMessage = (Reason, String);

impl Reason {
    pub const fn name(self) -> &'static str {
        self.0
    }
}

impl From<Refusal> for Reason {
    fn from(refusal: Refusal) -> Self {
        Self(refusal.name())
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

macro_rules! reasons {
    ($($visibility:vis $reason:ident = $name:expr,)+) => {
        impl Reason {
            $($visibility const $reason: Self = Self($name);)+
            pub const NAMES: &[&str] = &[$($name),+];
        }
    };
}

// A reason is `pub` only if another crate uses it. The compiler reports any other that is no longer
// used, which would break compatibility.
reasons! {
    pub(crate) ADOPTING = "Adopting",
    pub(crate) ALL_INPUT_LATE = wire::stream_processor::ALL_INPUT_LATE,
    pub(crate) ANALYSING = "Analysing",
    pub(crate) AS_SPECIFIED = "AsSpecified",
    pub(crate) AUTOSCALING_FAILED = "AutoscalingFailed",
    pub(crate) AWAITING_FIRST_COPY = "AwaitingFirstCopy",
    pub(crate) BACKUP_COMPLETED = "BackupCompleted",
    pub(crate) BACKUP_FAILED = "BackupFailed",
    pub(crate) BACKUP_RETENTION_FAILED = "BackupRetentionFailed",
    pub(crate) BACKUP_SUSPECT = "BackupSuspect",
    pub(crate) BACKUP_VERIFICATION_FAILED = "BackupVerificationFailed",
    pub(crate) BACKUP_VERIFIED = "BackupVerified",
    pub(crate) BAD_CERTIFICATES = "BadCertificates",
    pub(crate) BAD_POLICY = "BadPolicy",
    pub(crate) BAD_RECORD = wire::stream_processor::BAD_RECORD,
    pub(crate) BAD_RULES = wire::rate_limiter::BAD_RULES,
    pub(crate) BAD_TOKEN = "BadToken",
    pub(crate) BAD_TOPOLOGY = "BadTopology",
    pub CHANGING_TLS = "ChangingTls",
    pub(crate) CHECKPOINT_FAILED = wire::stream_processor::CHECKPOINT_FAILED,
    pub(crate) CLAIM_DELETED = "ClaimDeleted",
    pub(crate) CLAIM_UNBOUND = "ClaimUnbound",
    pub(crate) CLIENTS_DENIED = wire::rate_limiter::CLIENTS_DENIED,
    pub(crate) CONNECTOR_FAILED = wire::stream_processor::CONNECTOR_FAILED,
    pub CONSENT_REQUIRED = "ConsentRequired",
    pub(crate) CORRUPTION_REPAIRED = "CorruptionRepaired",
    pub(crate) DATA_OFFLINE = wire::commit_log::DATA_OFFLINE,
    pub(crate) DATA_RESET = "DataReset",
    pub(crate) DELETING = "Deleting",
    pub(crate) DECLARATION_FAILED = "DeclarationFailed",
    pub(crate) DEPENDENCY_UNAVAILABLE = "DependencyUnavailable",
    pub(crate) DISK_FULL = "DiskFull",
    pub(crate) DISK_SLOW = "DiskSlow",
    pub(crate) DISK_STALLED = "DiskStalled",
    pub DRIFT_REPAIRED = "DriftRepaired",
    pub(crate) FILE_STORE_FAILING = "FileStoreFailing",
    pub(crate) FILES_LOST = "FilesLost",
    pub(crate) FOREIGN_CLAIM = "ForeignClaim",
    pub FOREIGN_OBJECT = "ForeignObject",
    pub FORMING = "Forming",
    pub(crate) GROWING = "Growing",
    pub(crate) HEALTHY = "Healthy",
    pub(crate) INCOMPATIBLE_SQL = wire::stream_processor::INCOMPATIBLE_SQL,
    pub INVALID_SPEC = "InvalidSpec",
    pub(crate) ISSUER_UNREACHABLE = wire::commit_log::ISSUER_UNREACHABLE,
    pub(crate) JOINING = "Joining",
    pub(crate) KEYS_DAMAGED = wire::cache::KEYS_DAMAGED,
    pub(crate) KUBERNETES_BACKEND_FAILING = "KubernetesBackendFailing",
    pub(crate) LEADER_ELECTED = "LeaderElected",
    pub(crate) LITERAL_WILDCARD = "LiteralWildcard",
    pub LOG_FAILED = "LogFailed",
    pub(crate) LOSSY_FAILOVER = "LossyFailover",
    pub(crate) MAJORITY_IN_ONE_ZONE = "MajorityInOneZone",
    pub(crate) MAJORITY_ON_ONE_NODE = "MajorityOnOneNode",
    pub(crate) MANY_RECORDS_LATE = wire::stream_processor::MANY_RECORDS_LATE,
    pub(crate) MANY_RECORDS_UNDECODABLE = wire::stream_processor::MANY_RECORDS_UNDECODABLE,
    pub(crate) SINK_NOT_COMPACTED = wire::stream_processor::SINK_NOT_COMPACTED,
    pub MEMBER_DAMAGED = "MemberDamaged",
    pub(crate) MEMBER_PROBLEM = "MemberProblem",
    pub MEMBER_REFUSED = "MemberRefused",
    pub(crate) MEMBER_UNAVAILABLE = "MemberUnavailable",
    pub(crate) NO_EXTERNAL_ADDRESS = "NoExternalAddress",
    pub NO_LEADER = "NoLeader",
    pub(crate) OTHER_VERSION = "OtherVersion",
    pub(crate) OUTPUT_AHEAD = wire::stream_processor::OUTPUT_AHEAD,
    pub(crate) OVERLAP_EXPIRED = "OverlapExpired",
    pub(crate) PARTITIONS_UNREAD = wire::commit_log::PARTITIONS_UNREAD,
    pub(crate) PAUSED = "Paused",
    pub(crate) POD_DENIED = "PodDenied",
    pub(crate) POD_NOT_READY = "PodNotReady",
    pub(crate) POD_NOT_STARTING = "PodNotStarting",
    pub(crate) POD_UNSCHEDULABLE = "PodUnschedulable",
    pub(crate) POOL_OVERCOMMITTED = "PoolOvercommitted",
    pub(crate) PRODUCER_MEMORY_FULL = wire::commit_log::PRODUCER_MEMORY_FULL,
    pub(crate) PROGRESS_DEADLINE_EXCEEDED = "ProgressDeadlineExceeded",
    pub(crate) QUORUM_LOST = "QuorumLost",
    pub(crate) RANGES_UNAVAILABLE = wire::kv_store::RANGES_UNAVAILABLE,
    pub(crate) REBUILDING = "Rebuilding",
    pub(crate) RECORDS_LOST = wire::commit_log::RECORDS_LOST,
    pub(crate) RECOVERY_BLOCKED = wire::cache::RECOVERY_BLOCKED,
    pub(crate) RECOVERY_STALLED = wire::RECOVERY_STALLED,
    pub(crate) REGION_UNREACHABLE = "RegionUnreachable",
    pub REPAIRING = "Repairing",
    pub REPEATED_DRIFT = "RepeatedDrift",
    pub REQUEST_DENIED = "RequestDenied",
    pub(crate) REQUESTS_REFUSED = wire::REQUESTS_REFUSED,
    pub REQUEST_FAILED = "RequestFailed",
    pub(crate) RESTORE_FAILED = wire::RESTORE_FAILED,
    pub(crate) RESTORE_REFUSED = "RestoreRefused",
    pub(crate) RESTORE_UNCHECKED = "RestoreUnchecked",
    pub(crate) RETENTION_FAILING = wire::RETENTION_FAILING,
    pub(crate) ROLLED_BACK = "RolledBack",
    pub(crate) ROLLOUT_PAUSED = "RolloutPaused",
    pub(crate) ROUTE_REFUSED = "RouteRefused",
    pub(crate) SCALING = "Scaling",
    pub(crate) SCHEMAS_SKIPPED = wire::commit_log::SCHEMAS_SKIPPED,
    pub(crate) SNAPSHOT_FAILED = wire::cache::SNAPSHOT_FAILED,
    pub(crate) SPREADING = "Spreading",
    pub(crate) SPREAD_VIOLATED = "SpreadViolated",
    pub(crate) STATEFUL_SET_TERMINATING = "StatefulSetTerminating",
    pub(crate) UNSUPPORTED_VERSION = "UnsupportedVersion",
    pub(crate) UNUSABLE_AMOUNT = "UnusableAmount",
    pub(crate) UPDATING_JOB = "UpdatingJob",
    pub(crate) UPGRADE_STOPPED = "UpgradeStopped",
    pub(crate) UPGRADING = "Upgrading",
    pub(crate) VOLUME_EXPANSION_FAILED = "VolumeExpansionFailed",
    pub(crate) WAITING = "Waiting",
    pub(crate) WATERMARK_AHEAD = wire::stream_processor::WATERMARK_AHEAD,
    pub(crate) WEBHOOK_FAILING = "WebhookFailing",
    pub(crate) WORKER_UNHEALTHY = "WorkerUnhealthy",
}
