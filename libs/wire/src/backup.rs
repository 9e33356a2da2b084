//! Backup settings, requests and results that the operator and the members exchange.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::location::BackupLocation;

/// The name of the request `POST /admin/backup`.
pub const BACKUP_REQUEST: &str = "Backup";
/// The [`crate::MemberProblem::code`] of a member that could not restore its backup.
pub const RESTORE_FAILED: &str = "RestoreFailed";
/// Precedes [`BackupDestination::suffix`] in the name of a backup whose source may lack data. The operator chooses the
/// name, so members of every release store this mark.
pub const SUSPECT_MARK: &str = "-suspect";
/// The stored size of a part without records.
pub const EMPTY_PART_BYTES: usize = 13;

/// The members' backup file, which they reload at run time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupConfig {
    /// Where new backups go.
    pub destination: Option<BackupDestination>,
    /// When the last good backup started, in Unix seconds.
    pub last_success: Option<i64>,
    /// When the next scheduled backup is due, in Unix seconds.
    pub due: Option<i64>,
    /// The backup to start from. It is absent once the resource has been Ready.
    pub restore: Option<RestoreSource>,
    /// A backup stores them, and a restore compares them with the stored ones.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: DataSettings,
}

/// The settings that a resource's data depends on, by their path in its spec.
pub type DataSettings = BTreeMap<String, DataSetting>;

/// A setting under which data would expire, be dropped or become unreachable if it were reduced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DataSetting {
    /// A larger `amount` keeps more. `text` is the value as the spec has it.
    Limit { amount: u64, text: String },
    /// Things that the data refers to.
    Names(BTreeSet<String>),
}

/// A location with its retention rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupDestination {
    pub location: BackupLocation,
    /// The end of the names of this resource's backups. Retention deletes no others.
    pub suffix: String,
    /// How many good backups are kept.
    pub keep: usize,
}

/// One backup to restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreSource {
    /// Where it is.
    pub location: BackupLocation,
    pub name: String,
    /// The [`DataSettings`] that may keep less than the backup's.
    #[serde(rename = "acceptChanges")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept_changes: Vec<String>,
}

/// `POST /admin/backup`: starts an operation, whose result appears in [`BackupProgress`]. A repeated ID has no effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRequest {
    /// Identifies the operation.
    pub id: String,
    /// The member waits until its own file has this destination. It never uses another.
    pub destination: BackupDestination,
    pub name: String,
    /// The part to write. Without it, the backup is only verified.
    pub part: Option<BackupPart>,
    /// The backups that retention must not delete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<String>,
}

/// One member's share of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPart {
    /// From 0.
    pub index: usize,
    /// The number of parts.
    pub count: usize,
}

/// A member's latest backup operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupProgress {
    /// The ID of the last request; empty before the first.
    pub request: String,
    /// Whether that request, or a restore, is in progress.
    pub running: bool,
    /// Why the request failed.
    pub error: Option<String>,
    /// Why old backups could not be deleted after the request.
    pub retention_error: Option<String>,
    /// The resource's complete backups after the request, oldest first.
    pub backups: Vec<BackupSummary>,
    /// The backup that this process has restored.
    pub restored: Option<String>,
    /// Whether that backup had [`DataSettings`], and the member compared them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub compared_settings: bool,
}

/// A complete backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BackupSummary {
    pub name: String,
    /// When it started, in Unix seconds.
    pub time: i64,
    /// Its stored size.
    pub bytes: u64,
    /// Whether its last verification failed.
    #[serde(rename = "failedVerification", default)]
    pub failed_verification: bool,
}

/// Whether a backup's name has the [`SUSPECT_MARK`].
pub fn is_suspect_backup(name: &str) -> bool {
    name.rsplit_once('-')
        .is_some_and(|(stem, _)| stem.ends_with(SUSPECT_MARK))
}

/// Whether the text can be a backup's name, which is one segment of a path.
pub fn is_backup_name(name: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    (1..=100).contains(&name.len()) && name.bytes().all(is_allowed)
}
