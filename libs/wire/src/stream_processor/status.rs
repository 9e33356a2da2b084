//! The StreamProcessor section of the status that a member reports to the operator,
//! [`crate::MemberStatus`].

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::MemberProblem;

/// A member's share of the job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StreamProcessorMemberStatus {
    /// Number of key groups that it runs.
    pub key_groups: u32,
    /// Number of key groups of which it keeps a standby copy.
    pub standby_key_groups: u32,
    /// The state of the whole job. Only the coordinator reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<JobStatus>,
}

/// The coordinator's view of the job. Times are Unix milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct JobStatus {
    /// The generation of the latest [`super::Job`] that was stored or refused; 0 before the first.
    pub generation: u64,
    /// What the job is doing.
    pub phase: JobPhase,
    /// Why the job makes no progress, or why an edit was refused.
    pub problems: Vec<MemberProblem>,
    /// Whether its `ConnectorFailed` problem is only that a source topic does not exist. That is no
    /// outage, because a job may be deployed before its topic.
    pub awaits_topic: bool,
    /// The attempt. Each recovery from a checkpoint starts a new one.
    pub attempt: u64,
    /// Number of members still in use. Higher ordinals hold no key group and no checkpoint data.
    pub needed: u32,
    /// Key groups that are not yet on their intended member.
    pub moving_key_groups: u32,
    /// Names of the members with the only reachable copy of some checkpoint data. The operator does
    /// not restart them.
    pub required_members: Vec<String>,
    /// Records in the source partitions that have not been read.
    pub lag_records: u64,
    /// Late records, counted since the members started.
    pub late_records: u64,
    /// Undecodable records, counted since the members started.
    pub undecodable_records: u64,
    /// The newest complete checkpoint.
    pub last_checkpoint: Option<CheckpointStatus>,
    /// The lowest watermark of all sources.
    pub watermark_ms: Option<i64>,
    /// The partition that holds back the watermark, as `TOPIC/PARTITION`.
    pub watermark_held_by: Option<String>,
}

/// A job's lifecycle state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum JobPhase {
    /// It waits for a script or for its members.
    #[default]
    Pending,
    /// The members load a checkpoint.
    Restoring,
    /// It processes records.
    Running,
    /// It waits at a record that it cannot process.
    Paused,
    /// It cannot continue without losing or repeating output.
    Stopped,
    /// All sources are bounded and have ended, and all output is published.
    Finished,
}

/// A complete checkpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CheckpointStatus {
    /// Its number.
    pub epoch: u64,
    /// When it completed.
    pub time_ms: i64,
    /// The time from its barrier to its completion.
    pub duration_ms: u64,
    /// The bytes that it added.
    pub bytes: u64,
}

/// Problem code: a record cannot be decoded or evaluated, and there is no dead-letter topic.
pub const BAD_RECORD: &str = "BadRecord";
/// Problem code: published output is ahead of the newest readable checkpoint.
pub const OUTPUT_AHEAD: &str = "OutputAheadOfCheckpoint";
/// Problem code: checkpoint files cannot be written or read.
pub const CHECKPOINT_FAILED: &str = "CheckpointFailed";
/// Problem code: the edited script cannot use the existing state, so the previous one still runs.
pub const INCOMPATIBLE_SQL: &str = "IncompatibleSql";
/// Problem code: a broker, a topic or a schema registry is unavailable, or refuses a request.
pub const CONNECTOR_FAILED: &str = "ConnectorFailed";
/// Problem code: a record has moved its partition's watermark far ahead of the clock.
pub const WATERMARK_AHEAD: &str = "WatermarkAhead";
/// Problem code: every recent row of an operator's input was late.
pub const ALL_INPUT_LATE: &str = "AllInputLate";
/// Problem code: a high share of the rows was recently dropped as late.
pub const MANY_RECORDS_LATE: &str = "ManyRecordsLate";
/// Problem code: a high share of the records was recently skipped as undecodable.
pub const MANY_RECORDS_UNDECODABLE: &str = "ManyRecordsUndecodable";
/// Problem code: the topic of an `upsert-kafka` sink is not compacted, so retention deletes rows.
pub const SINK_NOT_COMPACTED: &str = "SinkNotCompacted";
