//! Whole backups: opening, listing and retention.

use std::collections::BTreeSet;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use quorate_wire::{BackupSummary, is_backup_name};

use crate::manifest::Manifest;
use crate::store::BackupStore;

/// A backup that has all its manifests.
pub struct Backup {
    store: BackupStore,
    name: String,
    manifests: Vec<Manifest>,
}

impl Backup {
    /// The kind of the resource that it came from.
    pub fn kind(&self) -> &str {
        &self.manifests[0].contents.kind
    }

    /// Its name, time and size.
    pub fn summary(&self) -> BackupSummary {
        let parts = || self.manifests.iter();
        BackupSummary {
            name: self.name.clone(),
            time: parts()
                .map(|part| part.contents.time)
                .min()
                .unwrap_or_default(),
            bytes: parts().map(|part| part.bytes).fold(0, u64::saturating_add),
        }
    }

    /// Passes all records to `visit`, a block at a time. They are verified only when this returns `Ok`.
    pub fn read(&self, mut visit: impl FnMut(Vec<(Bytes, Bytes)>) -> Result<()>) -> Result<()> {
        self.manifests
            .iter()
            .try_for_each(|manifest| self.store.read_part(&self.name, manifest, &mut visit))
    }

    /// Reads all data and checks it.
    pub fn verify(&self) -> Result<()> {
        self.read(|_| Ok(()))
    }
}

impl BackupStore {
    /// Opens a complete backup.
    pub fn open(&self, name: &str) -> Result<Backup> {
        self.inspect(name)?
    }

    /// The inner error means that the backup is certainly incomplete.
    fn inspect(&self, name: &str) -> Result<Result<Backup>> {
        let Some(first) = self.manifest(name, 0)? else {
            return Ok(Err(anyhow!(
                "it does not exist at this location, or was never completed"
            )));
        };
        let (count, partition_count) = (first.part.count, first.contents.partition_count);
        let mut manifests = vec![first];
        for index in 1..count {
            match self.manifest(name, index)? {
                Some(manifest) => manifests.push(manifest),
                None => {
                    return Ok(Err(anyhow!(
                        "it is incomplete: part {index} of {count} is missing"
                    )));
                }
            }
        }
        let are_in_order = manifests
            .iter()
            .enumerate()
            .all(|(index, it)| (it.part.index, it.part.count) == (index, count));
        ensure!(
            are_in_order,
            "its manifests are corrupt: their part numbers disagree"
        );
        let partitions: BTreeSet<_> = manifests
            .iter()
            .flat_map(|it| &it.contents.partitions)
            .collect();
        Ok(
            match (0..partition_count).find(|partition| !partitions.contains(partition)) {
                Some(partition) => Err(anyhow!(
                    "it is incomplete: no part has partition {partition}"
                )),
                None => Ok(Backup {
                    store: self.clone(),
                    name: name.into(),
                    manifests,
                }),
            },
        )
    }

    /// The names of all backups, complete or not. Those of one resource sort by time.
    pub fn names(&self) -> Result<BTreeSet<String>> {
        let folders = self
            .wait(self.objects.list_with_delimiter(Some(&self.prefix)))?
            .common_prefixes;
        let names = folders.iter().filter_map(|folder| folder.filename());
        Ok(names
            .filter(|name| is_backup_name(name))
            .map(str::to_owned)
            .collect())
    }

    /// The complete backups whose names end in `suffix`, oldest first.
    pub fn summaries(&self, suffix: &str) -> Result<Vec<BackupSummary>> {
        let names = self
            .names()?
            .into_iter()
            .filter(|name| name.ends_with(suffix));
        Ok(names
            .filter_map(|name| Some(self.open(&name).ok()?.summary()))
            .collect())
    }

    /// Applies the retention rule to the backups up to `latest` whose names end in `suffix`. It deletes the incomplete ones
    /// before `latest`, and all but the newest `keep` complete ones. A backup that cannot be read is neither counted nor deleted.
    pub fn prune(&self, suffix: &str, keep: usize, latest: &str) -> Result<()> {
        let mut complete = 0;
        for name in self
            .names()?
            .iter()
            .rev()
            .filter(|name| name.ends_with(suffix) && name.as_str() <= latest)
        {
            let Ok(backup) = self.inspect(name) else {
                continue;
            };
            complete += usize::from(backup.is_ok());
            if name != latest && (backup.is_err() || complete > keep) {
                self.delete(name)
                    .with_context(|| format!("cannot delete the old backup {name}"))?;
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
