//! A member whose log or snapshot is damaged. It stays up, reports the damage, and changes no file
//! until its shard is served from an intact copy, or the user consents to cut the log.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_cache_core::aof::{DamagedLog, LogFile};
use quorate_cache_core::cluster::member::Damage;
use quorate_wire::cache::{TRUNCATE_LOG, TRUNCATE_LOG_FILE};

use super::Persistence;
use super::folder::SnapshotFolder;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The status until the controller has found no intact copy. It advises no step that loses keys.
const AWAITS_INTACT_COPY: &str = "its log or snapshot is damaged. It waits for the other members of its shard, \
    and copies its keys from one that has an intact in-sync copy. If a member's machine is gone for good, delete \
    that member's claim and pod";
const REPLACED_IF_POSSIBLE: &str =
    "It copies its keys from another member if one has an intact in-sync copy. If none has";

/// The file with the user's consent: beside the configuration file, or else in the data directory.
pub(super) fn consent_file(data_dir: &Path) -> PathBuf {
    match std::env::var_os("QUORATE_CONFIG") {
        Some(config) => PathBuf::from(config).with_file_name(TRUNCATE_LOG_FILE),
        None => data_dir.join(TRUNCATE_LOG_FILE),
    }
}

impl Persistence {
    /// Returns the log after it was cut, or `None` after the folder was emptied. It blocks.
    pub(super) fn repair_log(
        &self,
        folder: &SnapshotFolder,
        log: DamagedLog,
    ) -> Result<Option<LogFile>> {
        // The checksum keeps a forgotten annotation from cutting the log at a later damage.
        let checksum = format!("{:08x}", log.checksum());
        let id = format!("{}-{checksum}", self.name);
        let aside = format!("damaged-log-{checksum}");
        let condition = match self.membership {
            Some(_) => format!("{REPLACED_IF_POSSIBLE}, it"),
            None => "It".to_owned(),
        };
        let message = format!(
            "its log is damaged. {condition} can start with the {} keys from before the damage, and lose all later \
             writes (at least {} bytes of the log, which are moved to {aside}). To accept that loss, set the \
             annotation {TRUNCATE_LOG}: \"{id}\". The cause: {}",
            self.data.count_keys()?,
            log.tail_bytes(),
            log.cause,
        );
        if !self.await_repair(folder, message, Some(&id))? {
            return Ok(None);
        }
        tracing::warn!(
            id,
            aside,
            "cutting the damaged log, as the user has allowed"
        );
        Ok(Some(log.cut(aside.as_ref())?))
    }

    /// Returns after the folder was emptied. It blocks.
    pub(super) fn replace_snapshot(
        &self,
        folder: &SnapshotFolder,
        cause: &anyhow::Error,
    ) -> Result<()> {
        let message = format!(
            "its snapshot cannot be read. {REPLACED_IF_POSSIBLE}, restore a backup, or delete its claim and its pod \
             to continue without its keys. The cause: {cause:#}"
        );
        self.await_repair(folder, message, None).map(drop)
    }

    /// Reports the damage. Returns true once the user has named `id`, and false after it has emptied the folder.
    fn await_repair(
        &self,
        folder: &SnapshotFolder,
        message: String,
        id: Option<&str>,
    ) -> Result<bool> {
        tracing::error!(problem = message, "cannot load the keys");
        self.data.report_damage(self.read_final_position())?;
        let has_consent = loop {
            ensure!(!self.stop.is_cancelled(), "the member is stopping");
            let damage = self
                .membership
                .as_ref()
                .and_then(|it| it.status.borrow().damage);
            let needs_user = self.membership.is_none() || damage == Some(Damage::NeedsRepair);
            let status = if needs_user {
                message.as_str()
            } else {
                AWAITS_INTACT_COPY
            };
            self.damage.send_replace(Some(status.to_owned()));
            if damage == Some(Damage::Dispensable) {
                tracing::warn!(
                    "deleting the damaged files, because the shard's primary has the keys"
                );
                folder.clear()?;
                break false;
            }
            if let Some(id) = id
                && self.read_consent()?.split(',').any(|it| it.trim() == id)
            {
                break true;
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        self.damage.send_replace(None);
        self.metrics.repairs.inc();
        Ok(has_consent)
    }

    fn read_consent(&self) -> std::io::Result<String> {
        match std::fs::read_to_string(&self.consent_file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
            read => read,
        }
    }
}
