//! The validated backup and restore settings of a resource.

use chrono::DateTime;
use croner::parser::CronParser;
use jiff::{SignedDuration, Timestamp};
use kube::core::ObjectMeta;
use quorate_api::{Backup, BackupStatus, RestoreFrom};
use quorate_wire::{BackupConfig, BackupDestination, DataSettings, RestoreSource, is_backup_name};
use sha2::{Digest, Sha256};

use super::check::ValidationErrors;
use super::location::{Identity, StoreAccess, locate};
use crate::digest::short;

/// The default is a resource without backups.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct BackupPlan {
    /// The members' backup file.
    pub config: BackupConfig,
    pub destination: Option<StoreAccess>,
    pub source: Option<StoreAccess>,
    /// The pods' identity for all stores of the resource, also those of checkpoints and files.
    pub identity: Option<Identity>,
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
            && let Some((location, access)) = locate("spec.backup", backup.location(), errors)
        {
            plan.add_identity("spec.backup", &access, errors);
            let owner = short(Sha256::new_with_prefix(
                meta.uid.as_deref().unwrap_or_default(),
            ));
            let last = status.and_then(|status| status.last_success_time.as_ref());
            plan.destination = Some(access);
            plan.config.destination = Some(BackupDestination {
                location,
                suffix: format!("-{}", &owner[..8]),
                keep: backup.keep.unsigned_abs() as usize,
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
        if let Some(
            restore @ RestoreFrom {
                name,
                accept_changes,
                ..
            },
        ) = restore
            && let Some((location, access)) = locate("spec.restoreFrom", restore.location(), errors)
        {
            plan.add_identity("spec.restoreFrom", &access, errors);
            plan.source = Some(access);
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

    /// Adds the workload identity of the store at `path`, if it uses one.
    pub fn add_identity(
        &mut self,
        path: &str,
        access: &StoreAccess,
        errors: &mut ValidationErrors,
    ) {
        if let Some(identity) = &access.identity {
            self.identity
                .get_or_insert_default()
                .merge(path, identity, errors);
        }
    }

    pub fn is_enabled(&self) -> bool {
        self.destination.is_some() || self.source.is_some()
    }

    /// The URLs of the buckets in use. A restore's bucket is in use until the restore is complete.
    pub fn store_urls(&self) -> impl Iterator<Item = String> {
        let destination = self.config.destination.iter().map(|it| &it.location);
        let source = self.config.restore.iter().map(|it| &it.location);
        (destination.chain(source)).filter_map(|location| location.url())
    }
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
