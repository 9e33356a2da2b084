//! The status document that every cluster member serves at `GET /status`, and that the operator polls.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{BackupProgress, GroupStatus, LeadershipDeficit, RecoveryProgress, SummaryPair};

/// The version of [`MemberStatus`] that this code writes.
pub const STATUS_VERSION: &str = "quorate.dev/member-status/v1";

/// The status that a member reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Always [`STATUS_VERSION`].
    pub schema: String,
    /// The kind of resource that this member belongs to, such as `RaftCluster`.
    pub kind: String,
    /// The member's name, which is its pod's name.
    pub name: String,
    /// The version of the running binary.
    pub version: String,
    /// The highest feature level that the binary can write.
    pub feature_level: u32,
    /// The cluster that the member is configured for: the UID of its resource.
    pub cluster: String,
    /// The identity on this member's disk: 16 hexadecimal digits, drawn when an empty disk was first opened.
    pub incarnation: String,
    /// The member's lifecycle state.
    pub state: MemberState,
    /// Why, when `state` is not [`MemberState::Running`]; what to do next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Whether `POST /admin/quarantine` can move away a damaged member's data, so that it rejoins with a new identity on the same
    /// disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "canSetAside")]
    pub can_quarantine: bool,
    /// For a damaged Raft member: whether the damage is in its log. Absent in release 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_log_damaged: Option<bool>,
    /// Whether it can serve: `/readyz` answers the same.
    pub ready: bool,
    /// True when any listener that should be protected is not (no certificates were given).
    pub insecure: bool,
    /// Problems of a running member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<MemberProblem>,
    /// The peers that it has failed to connect to for several seconds. Absent before release 0.6.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub connection_errors: Vec<ConnectionError>,
    /// Reasons not to restart this member now. If empty, it knows of none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restart_blockers: Vec<RestartBlocker>,
    /// The names of the members that this member's failure detector, or its active controller, considers dead. A Raft leader's
    /// view of its followers is in `groups` instead. Absent before release 0.6.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_peers: Vec<String>,
    /// In kinds with many leaders: the leadership that this member should have but lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "lackingShare")]
    pub leadership_deficit: Option<LeadershipDeficit>,
    /// The latest backup operation. Absent if the member has no backup settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupProgress>,
    /// Recovery work in progress, such as a snapshot transfer. Absent before release 0.6.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recovery: Vec<RecoveryProgress>,
    /// Whether recovery work is advancing, or ended moments ago. The operator's start timeout does not run meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovering: bool,
    /// The revision of the loaded [`Overlap`](crate::Overlap). Absent before release 0.5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlap_revision: Option<i64>,
    /// Kind-specific values to show to users, most important first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub summary: Vec<SummaryPair>,
    /// The groups that the member takes part in, by number: the first [`MAX_LISTED_GROUPS`] of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupStatus>,
    /// Kind-specific status, defined in the kind's module of this crate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "own")]
    pub kind_status: Option<Value>,
}

/// Maximum number of groups in a [`MemberStatus`]. The operator needs only the first ones, and the document is built and read
/// several times per second.
pub const MAX_LISTED_GROUPS: usize = 16;

/// A member's lifecycle state.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum MemberState {
    /// It has an identity and belongs to no group yet: it waits to be bootstrapped or to be added.
    Empty,
    /// It takes part in its groups.
    Running,
    /// Its log, vote or state failed verification: it neither votes, acknowledges nor leads, and must be replaced.
    Damaged,
    /// It was removed from the group, or told to quarantine its damaged data. The next start quarantines the data on its disk.
    Removed,
}

/// Something that is wrong with a member that runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberProblem {
    /// A stable name, as [`DISK_FULL`].
    pub code: String,
    /// The cause and the next step, for users.
    pub message: String,
}

/// The [`MemberProblem::code`] of a member that refuses client writes since its disk has less free space than the
/// reserve.
pub const DISK_FULL: &str = "DiskFull";
/// Why a member refuses `/status` while it has no room to open its data.
pub const WAITING_FOR_SPACE: &str = "its disk is full, and it starts once 24 MiB are free; enlarge the volume or remove other files from it";

/// The [`MemberProblem::code`] of a member whose disk has completed no pending write for seconds. The member is not ready if the
/// others can continue without it.
pub const DISK_STALLED: &str = "DiskStalled";

/// The [`MemberProblem::code`] of a member whose writes take many times as long as its peers'.
pub const DISK_SLOW: &str = "DiskSlow";

/// The [`MemberProblem::code`] of a serving member whose certificates expire soon or failed to reload. After a failed reload it
/// keeps the old ones, but could not restart.
pub const BAD_CERTIFICATES: &str = "BadCertificates";

/// The [`MemberProblem::code`] of a member whose certificates have expired, so that peers and clients reject it.
pub const EXPIRED_CERTIFICATES: &str = "ExpiredCertificates";

/// The [`MemberProblem::code`] of a member that cannot delete old log segments or checkpoint files.
pub const RETENTION_FAILING: &str = "RetentionFailing";

/// Why the latest attempt to connect to a peer failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionError {
    /// The peer's `HOST:PORT`.
    pub address: String,
    /// The error, such as a name that does not resolve or a timeout.
    pub message: String,
}

/// One reason not to restart a member now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestartBlocker {
    /// A stable name, such as `Leader`, `CatchingUp`, `SendingSnapshot`, `JointConfiguration`.
    pub code: String,
    /// Human-readable description.
    pub message: String,
    /// Whether the member has the only copy of some data, or the others cannot continue without it. Such a blocker also holds
    /// during a rollback; other blockers delay a rollback by at most a minute.
    #[serde(rename = "isNeeded")]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub blocks_rollback: bool,
}
