//! `spec.backup`, `spec.restoreFrom` and `status.backup` of the kinds that have backups.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::location::{
    AzureLocation, EXACTLY_ONE_LOCATION, GcsLocation, S3Location, StoreLocation, VolumeLocation,
};
use crate::rules::{Rule, attach};

/// A restore never replaces existing data.
pub const RESTORE_ONLY_AT_CREATION: Rule = (
    "!has(self.restoreFrom) || has(oldSelf.restoreFrom)",
    "restoreFrom cannot be added to an existing resource: create a new one from the backup",
);
const ONE_DESTINATION: Rule = (
    EXACTLY_ONE_LOCATION,
    "backup needs exactly one of s3, gcs, azure and volume",
);
const ONE_SOURCE: Rule = (
    EXACTLY_ONE_LOCATION,
    "restoreFrom needs exactly one of s3, gcs, azure and volume",
);

/// Scheduled and on-demand backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = backup_rules)]
pub struct Backup {
    /// A cron expression in UTC, such as `0 3 * * *`. Without it, backups are taken only on demand.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub schedule: Option<String>,
    /// How many good backups of this resource are kept. Suspect ones and those that failed verification do not count.
    #[serde(default = "default_keep")]
    #[schemars(range(min = 1, max = 200))]
    pub keep: i32,
    /// An S3-compatible store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Location>,
    /// Google Cloud Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsLocation>,
    /// Azure Blob Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureLocation>,
    /// A volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeLocation>,
}

/// The backup that a new resource starts from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = restore_rules)]
pub struct RestoreFrom {
    /// The backup's name, from `quorate backup list`.
    #[schemars(length(min = 1, max = 100))]
    pub name: String,
    /// The spec fields that may keep less data than they did in the backup's resource. A refused
    /// restore names them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 64)))]
    pub accept_changes: Vec<String>,
    /// An S3-compatible store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Location>,
    /// Google Cloud Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsLocation>,
    /// Azure Blob Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureLocation>,
    /// A volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeLocation>,
}

impl Backup {
    /// The block that is set.
    #[must_use]
    pub fn location(&self) -> Option<StoreLocation<'_>> {
        StoreLocation::first(&self.s3, &self.gcs, &self.azure, &self.volume)
    }
}

impl RestoreFrom {
    /// The block that is set.
    #[must_use]
    pub fn location(&self) -> Option<StoreLocation<'_>> {
        StoreLocation::first(&self.s3, &self.gcs, &self.azure, &self.volume)
    }
}

/// The state of a resource's backups.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// When the last good backup started. `kubectl get -o wide` shows its age.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success_time: Option<Time>,
    /// The complete backups after the last successful operation, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<BackupEntry>,
    /// Why old backups could not be deleted after the last backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_error: Option<String>,
    /// The latest scheduled backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled: Option<BackupOperation>,
    /// Why the attempt before `scheduled` failed, until a backup succeeds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_error: Option<String>,
    /// The latest operation that the annotation `quorate.dev/backup` requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested: Option<BackupOperation>,
    /// The backup that the resource started from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_from: Option<String>,
    /// What the restore could not check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_warning: Option<String>,
    /// Why a later change of `spec.restoreFrom` was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_refusal: Option<String>,
}

/// A complete backup.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupEntry {
    /// Its name.
    pub name: String,
    /// When it started.
    pub time: Time,
    /// Its stored size.
    pub bytes: i64,
    /// Whether its source may have lacked data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspect: bool,
    /// Whether its last verification failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failed_verification: bool,
}

/// The creation or the verification of a backup.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupOperation {
    /// The request, in the form of the annotation.
    pub request: String,
    /// The backup's name.
    pub name: String,
    /// The pods that do the work.
    #[serde(default)]
    pub members: Vec<String>,
    /// When it started.
    pub start_time: Time,
    /// When it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completion_time: Option<Time>,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Why the backup is suspect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

fn default_keep() -> i32 {
    7
}

fn backup_rules(schema: &mut schemars::Schema) {
    attach(schema, &[ONE_DESTINATION]);
}

fn restore_rules(schema: &mut schemars::Schema) {
    attach(schema, &[ONE_SOURCE]);
}
