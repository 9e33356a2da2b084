//! The settings of a table that KvStore itself does not act on.
//!
//! Encryption and point-in-time recovery are accepted and reported only while the resource declares
//! that the platform provides them.

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::billing::Scaling;
use crate::config::Config;
use crate::error::{INVALID, Result, require};
use crate::params::Params;

const DEFAULT_RECOVERY_DAYS: u32 = 35;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub scaling: Scaling,
    is_infrequent_access: bool,
    encryption: Option<Encryption>,
    /// The period of point-in-time recovery, if that is on.
    recovery_days: Option<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Encryption {
    kms_key: Option<String>,
}

impl Settings {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Reads their part of `CreateTable` or `UpdateTable`.
    pub fn update(&mut self, params: &mut Params, config: Config) -> Result<()> {
        self.scaling.update(params)?;
        if params.has("TableClass") {
            self.is_infrequent_access = !params.equals("TableClass", "STANDARD")?;
        }
        let Some(mut given) = params.object("SSESpecification")? else {
            return Ok(());
        };
        self.encryption = None;
        if given.optional("Enabled")? == Some(true) {
            require!(
                config.has_encrypted_volumes,
                "KvStore does not encrypt its files. If its volumes are encrypted, \
                 set spec.dynamodb.encryptedVolumes; otherwise remove SSESpecification"
            );
            require!(
                !given.equals("SSEType", "AES256")?,
                "{INVALID} SSEType AES256 is not supported"
            );
            self.encryption = Some(Encryption {
                kms_key: given.optional("KMSMasterKeyId")?,
            });
            given.finish()?;
        }
        Ok(())
    }

    /// Reads a `PointInTimeRecoverySpecification`.
    pub fn update_recovery(&mut self, mut given: Params, config: Config) -> Result<()> {
        let is_enabled: bool = given.required("PointInTimeRecoveryEnabled", Params::optional)?;
        require!(
            !is_enabled || config.has_scheduled_backups,
            "KvStore restores only to the time of a backup. If that is enough, \
             set spec.backup.schedule and spec.dynamodb.backupsAsPointInTimeRecovery"
        );
        let days = given.optional("RecoveryPeriodInDays")?;
        self.recovery_days = is_enabled.then_some(days.unwrap_or(DEFAULT_RECOVERY_DAYS));
        given.finish()
    }

    pub fn describe(&self, config: Config, description: &mut Json) {
        let class = if self.is_infrequent_access {
            "STANDARD_INFREQUENT_ACCESS"
        } else {
            "STANDARD"
        };
        description["TableClassSummary"] = json!({ "TableClass": class });
        if let Some(encryption) = &self.encryption
            && config.has_encrypted_volumes
        {
            description["SSEDescription"] = json!({ "Status": "ENABLED", "SSEType": "KMS" });
            if let Some(key) = &encryption.kms_key {
                description["SSEDescription"]["KMSMasterKeyArn"] = key.as_str().into();
            }
        }
    }

    /// The response of both calls on continuous backups. It claims no restorable period.
    pub fn describe_recovery(&self, config: Config) -> Json {
        let recovery = match self.recovery_days.filter(|_| config.has_scheduled_backups) {
            Some(days) => {
                json!({ "PointInTimeRecoveryStatus": "ENABLED", "RecoveryPeriodInDays": days })
            }
            None => json!({ "PointInTimeRecoveryStatus": "DISABLED" }),
        };
        json!({ "ContinuousBackupsDescription": {
            // AWS reports this for every table.
            "ContinuousBackupsStatus": "ENABLED",
            "PointInTimeRecoveryDescription": recovery,
        } })
    }
}
