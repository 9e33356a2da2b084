//! The validated backup and restore settings of a resource.

use chrono::DateTime;
use croner::parser::CronParser;
use jiff::{SignedDuration, Timestamp};
use kube::core::ObjectMeta;
use quorate_api::{Backup, BackupStatus, RestoreFrom, S3Location, VolumeLocation};
use quorate_wire::{
    BackupConfig, BackupDestination, BackupLocation, DataSettings, RestoreSource, S3Bucket,
    is_backup_name,
};
use sha2::{Digest, Sha256};

use super::check::{ValidationErrors, is_dns_subdomain, is_label_value};
use crate::digest::short;

/// What a pod mounts to reach a location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BackupMount {
    Claim(String),
    Credentials(String),
}

/// The default is a resource without backups.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct BackupPlan {
    /// The members' backup file.
    pub config: BackupConfig,
    pub destination: Option<BackupMount>,
    pub source: Option<BackupMount>,
    pub is_scheduled: bool,
    /// Whether member 0 restores before it starts. Its Raft group then bootstraps as usual.
    pub restores_at_startup: bool,
    /// This is no validation error, because an invalid spec would stop repairs.
    pub restore_refusal: Option<String>,
}

impl BackupPlan {
    pub fn checked(
        backup: Option<&Backup>,
        restore: Option<&RestoreFrom>,
        settings: DataSettings,
        meta: &ObjectMeta,
        status: Option<&BackupStatus>,
        errors: &mut ValidationErrors,
    ) -> Self {
        let mut plan = Self::default();
        if let Some(backup) = backup
            && let Some((location, mount)) = locate(
                "spec.backup",
                backup.s3.as_ref(),
                backup.volume.as_ref(),
                errors,
            )
        {
            let owner = short(Sha256::new_with_prefix(
                meta.uid.as_deref().unwrap_or_default(),
            ));
            let last = status.and_then(|status| status.last_success_time.as_ref());
            let keep = backup.keep.unsigned_abs() as usize;
            let doubtful = status.map_or(0, |status| count_doubtful(status, keep));
            plan.destination = Some(mount);
            plan.config.destination = Some(BackupDestination {
                location,
                suffix: format!("-{}", &owner[..8]),
                keep: keep + doubtful,
                keep_good: (doubtful > 0).then_some(keep),
            });
            plan.config.last_success = last.map(|time| time.0.as_second());
            if let Some(schedule) = &backup.schedule {
                let since = last
                    .or(meta.creation_timestamp.as_ref())
                    .map_or(Timestamp::UNIX_EPOCH, |time| time.0);
                (plan.is_scheduled, plan.config.due) = (true, next_after(schedule, since));
                if plan.config.due.is_none() {
                    errors.add(
                        "spec.backup.schedule",
                        "must be a cron expression that recurs, such as \"0 3 * * *\"",
                    );
                }
            }
        }
        if let Some(RestoreFrom {
            name,
            accept_changes,
            s3,
            volume,
        }) = restore
            && let Some((location, mount)) =
                locate("spec.restoreFrom", s3.as_ref(), volume.as_ref(), errors)
        {
            plan.source = Some(mount);
            for field in accept_changes
                .iter()
                .filter(|it| !settings.contains_key(*it))
            {
                errors.add(
                    "spec.restoreFrom.acceptChanges",
                    format!("a restore does not compare {field}: list only fields that its refusal names"),
                );
            }
            let field = "spec.restoreFrom.name";
            match status.and_then(|status| status.restored_from.as_ref()) {
                _ if !is_backup_name(name) => errors.add(
                    field,
                    "must be a name from the output of the `backup list` command",
                ),
                None => {
                    plan.config.restore = Some(RestoreSource {
                        location,
                        name: name.clone(),
                        accept_changes: accept_changes.clone(),
                    })
                }
                Some(restored) if restored == name => {}
                Some(restored) => {
                    plan.restore_refusal = Some(format!(
                        "{restored} is already restored: restore {name} into a new resource"
                    ))
                }
            }
        }
        if plan.is_enabled() {
            plan.config.settings = settings;
        }
        plan
    }

    pub fn is_enabled(&self) -> bool {
        self.destination.is_some() || self.source.is_some()
    }

    /// The URLs of the buckets in use. A restore's bucket is in use until the restore is complete.
    pub fn s3_urls(&self) -> impl Iterator<Item = String> {
        let destination = self.config.destination.iter().map(|it| &it.location);
        let source = self.config.restore.iter().map(|it| &it.location);
        (destination.chain(source)).filter_map(|location| location.s3.as_ref()?.url())
    }
}

/// The number of suspect or damaged backups that are newer than one of the `keep` newest good ones. A suspect backup in
/// progress counts too, because retention runs as soon as it is written.
fn count_doubtful(status: &BackupStatus, keep: usize) -> usize {
    let operations = status.requested.iter().chain(&status.scheduled);
    // A failed operation may have left a complete backup that the status does not list.
    let unlisted = operations
        .filter(|it| it.warning.is_some() && (it.completion_time.is_none() || it.error.is_some()));
    let (mut seen, mut good, mut doubtful) = (unlisted.count(), 0, 0);
    for backup in status.backups.iter().rev() {
        if backup.suspect || backup.failed_verification {
            seen += 1;
        } else if good < keep {
            (good, doubtful) = (good + 1, seen);
        }
    }
    doubtful
}

fn next_after(schedule: &str, time: Timestamp) -> Option<i64> {
    if let Some(interval) = schedule.strip_prefix("@every ") {
        let interval: SignedDuration = interval.trim().parse().ok()?;
        let seconds = interval.as_secs();
        let is_valid = interval.subsec_nanos() == 0 && (1..=8760 * 3600).contains(&seconds);
        // Multiples of the interval since the epoch, so that the schedule does not drift.
        return is_valid.then(|| (time.as_second() / seconds + 1) * seconds);
    }
    let schedule = if schedule == "@midnight" {
        "@daily"
    } else {
        schedule
    };
    // A seventh field is the year, which would end the schedule.
    let schedule =
        Some(schedule).filter(|it| it.is_ascii() && it.split_whitespace().count() <= 6)?;
    let next = CronParser::builder()
        .sloppy_ranges(true)
        .build()
        .parse(schedule)
        .ok()?
        .find_next_occurrence(&DateTime::from_timestamp(time.as_second(), 0)?, false);
    Some(next.ok()?.timestamp())
}

/// Validates the `s3` or `volume` block at `path`.
pub(crate) fn locate(
    path: &str,
    s3: Option<&S3Location>,
    volume: Option<&VolumeLocation>,
    errors: &mut ValidationErrors,
) -> Option<(BackupLocation, BackupMount)> {
    let block = if s3.is_some() { "s3" } else { "volume" };
    let mut require = |holds: bool, field: &str, what: &str| {
        if !holds {
            errors.add(format!("{path}.{block}.{field}"), format!("must be {what}"));
        }
    };
    let (prefix, bucket, mount) = match s3.cloned() {
        Some(S3Location {
            bucket,
            prefix,
            endpoint,
            region,
            virtual_hosted,
            secret_name,
        }) => {
            require(
                is_label_value(&bucket),
                "bucket",
                "a bucket's name, without s3:// or a path",
            );
            require(
                is_label_value(&region),
                "region",
                "a region's name, such as eu-west-1",
            );
            require(
                endpoint.as_deref().is_none_or(quorate_wire::is_s3_endpoint),
                "endpoint",
                "a URL without credentials, such as https://s3.example.com:9000",
            );
            require(
                is_dns_subdomain(&secret_name),
                "secretName",
                "the name of a Secret",
            );
            let bucket = S3Bucket {
                bucket,
                endpoint,
                region,
                virtual_hosted,
            };
            require(
                bucket.url().is_some(),
                "virtualHosted",
                "false unless the endpoint has a host name and the bucket's name is valid in DNS",
            );
            (prefix, Some(bucket), BackupMount::Credentials(secret_name))
        }
        None => {
            let VolumeLocation { claim_name, prefix } = volume?.clone();
            require(
                is_dns_subdomain(&claim_name),
                "claimName",
                "the name of a PersistentVolumeClaim",
            );
            (prefix, None, BackupMount::Claim(claim_name))
        }
    };
    let prefix = prefix.trim_matches('/').to_owned();
    require(
        prefix.is_empty() || prefix.split('/').all(is_label_value),
        "prefix",
        "folder names of letters, digits, '-', '_' and '.', such as prod/store",
    );
    Some((BackupLocation { prefix, s3: bucket }, mount))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schedule_takes_the_forms_of_a_cron_job() {
        for (schedule, next) in [
            ("0/15 * * * *", Some(900)),
            ("@every 1h30m", Some(5400)),
            ("@midnight", Some(86_400)),
            ("@every 0s", None),
            ("@every 1.5s", None),
        ] {
            let time = Timestamp::from_second(100).unwrap();
            assert_eq!(next_after(schedule, time), next, "{schedule}");
        }
    }
}
