//! Retention: a backup is deleted only in favour of newer ones that are at least as trustworthy.

use anyhow::{Context, Result};
use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use quorate_wire::is_suspect_backup;

use crate::store::BackupStore;

impl BackupStore {
    /// Deletes the backups before `latest` whose names end in `suffix`, and that are incomplete or have `keep` successors.
    /// A suspect backup succeeds only suspect ones, and one that failed verification succeeds none. A backup that cannot
    /// be read is neither counted nor deleted, and neither is one in `held`.
    pub fn prune(&self, suffix: &str, keep: usize, latest: &str, held: &[String]) -> Result<()> {
        let (mut good, mut intact, mut result) = (0, 0, Ok(()));
        let names = self.names()?.into_iter().rev();
        let names = names.filter(|name| !held.contains(name));
        for name in names.filter(|name| name.ends_with(suffix) && name.as_str() <= latest) {
            let Ok(backup) = self.inspect(&name) else {
                continue;
            };
            let is_suspect = is_suspect_backup(&name);
            let successors = if is_suspect { intact } else { good };
            if name != latest && (backup.is_err() || successors >= keep) {
                // A backup that is still locked must not keep the older ones from being deleted.
                let deleted = self.delete(&name);
                result = result
                    .and(deleted.with_context(|| format!("cannot delete the old backup {name}")));
            } else if backup
                .and_then(|it| it.summary())
                .is_ok_and(|it| !it.failed_verification)
            {
                intact += 1;
                good += usize::from(!is_suspect);
            }
        }
        result
            .and(self.prune_chunks(suffix, latest))
            .and(self.prune_folders(suffix, latest))
    }

    /// Deletes the empty folders of backups before `latest`. A later backup may be about to fill its own.
    fn prune_folders(&self, suffix: &str, latest: &str) -> Result<()> {
        if !self.may_keep_folders {
            return Ok(());
        }
        for name in self.folders()?.difference(&self.names()?) {
            if name.ends_with(suffix) && name.as_str() < latest {
                self.find(self.objects.delete(&self.folder(name)?))
                    .with_context(|| format!("cannot delete the empty folder {name}"))?;
            }
        }
        Ok(())
    }

    /// Deletes the manifests first, so that an interrupted deletion leaves an incomplete backup.
    fn delete(&self, name: &str) -> Result<()> {
        let listed = self.find(
            self.objects
                .list(Some(&self.folder(name)?))
                .try_collect::<Vec<_>>(),
        )?;
        let mut objects = listed.unwrap_or_default();
        objects.sort_by_key(|object| object.location.extension() != Some("json"));
        for object in objects {
            self.find(self.objects.delete(&object.location))?;
        }
        // A killed upload leaves a staging file on a volume, which no listing shows.
        if let Some(volume) = &self.volume {
            let _ = std::fs::remove_dir_all(volume.join(self.folder(name)?.as_ref()));
        }
        Ok(())
    }
}
