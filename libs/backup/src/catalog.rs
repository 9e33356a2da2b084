//! Whole backups: opening, listing and verification.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

use anyhow::{Result, anyhow, bail, ensure};
use bytes::Bytes;
use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use quorate_wire::{BackupSummary, DataSettings, is_backup_name};

use crate::manifest::Manifest;
use crate::reader::PartReader;
use crate::store::{BackupStore, StoreError};

/// The file that marks a backup whose last verification failed.
const DAMAGED: &str = "damaged.txt";

/// A backup that has all its manifests.
#[derive(Clone)]
pub struct Backup {
    pub(crate) store: BackupStore,
    name: String,
    manifests: Vec<Manifest>,
    attachment: Option<Manifest>,
}

impl Backup {
    /// The kind of the resource that it came from.
    pub fn kind(&self) -> &str {
        &self.manifests[0].contents.kind
    }

    /// The settings of that resource that the data depends on.
    pub fn settings(&self) -> &DataSettings {
        &self.manifests[0].contents.settings
    }

    /// Its name, time, size and state.
    pub fn summary(&self) -> Result<BackupSummary> {
        let parts = || self.manifests.iter().chain(&self.attachment);
        Ok(BackupSummary {
            name: self.name.clone(),
            time: parts()
                .map(|part| part.contents.time)
                .min()
                .unwrap_or_default(),
            bytes: self.stored_bytes(),
            failed_verification: self.is_marked_damaged()?,
        })
    }

    /// Its name with a digest of its data, which tells it from another backup of that name.
    pub fn identity(&self) -> String {
        format!("{} (SHA-256 {:.16})", self.name, self.manifests[0].sha256)
    }

    /// Its size in the store.
    pub fn stored_bytes(&self) -> u64 {
        (self.manifests.iter().chain(&self.attachment))
            .flat_map(|part| [part.bytes, part.chunk_bytes.unwrap_or(0)])
            .fold(0, u64::saturating_add)
    }

    /// How much has been read or skipped through its [`BackupStore`].
    pub fn bytes_read(&self) -> u64 {
        self.store.bytes_read.load(Relaxed)
    }

    /// Reads a backup of one part, from 0 or from a [`crate::Block::offset`].
    pub fn read_from(&self, offset: u64) -> Result<PartReader<'_>> {
        let [manifest] = &self.manifests[..] else {
            bail!("it has several parts");
        };
        self.store.bytes_read.store(offset, Relaxed);
        Ok(PartReader::new(&self.store, &self.name, manifest, offset))
    }

    /// Passes all records to `visit`, a block at a time. They are verified only when this returns `Ok`.
    pub fn read(&self, mut visit: impl FnMut(Vec<(Bytes, Bytes)>) -> Result<()>) -> Result<()> {
        self.manifests
            .iter()
            .try_for_each(|manifest| self.store.read_part(&self.name, manifest, &mut visit))
    }

    /// Like [`Self::read`], for the records of the attachment, if there is one.
    pub fn read_attachment(
        &self,
        mut visit: impl FnMut(Vec<(Bytes, Bytes)>) -> Result<()>,
    ) -> Result<()> {
        self.attachment
            .iter()
            .try_for_each(|manifest| self.store.read_part(&self.name, manifest, &mut visit))
    }

    /// Reads all data and checks it. The result is recorded in the store, for listings and retention.
    pub fn verify(&self) -> Result<()> {
        let (store, mark) = (&self.store, self.store.folder(&self.name)?.join(DAMAGED));
        match self.read_all() {
            Ok(()) => {
                if self.is_marked_damaged().unwrap_or(false) {
                    // With read-only access the mark stays, which only makes retention keep more.
                    let _ = store.wait(store.objects.delete(&mark));
                }
                Ok(())
            }
            Err(error) if error.is::<StoreError>() => Err(error),
            Err(error) => match store.put(&mark, format!("{error:#}\n").into()) {
                Ok(()) => Err(error),
                Err(cause) => Err(anyhow!(
                    "{error:#}; it cannot be marked, so retention still counts it: {cause}"
                )),
            },
        }
    }

    fn read_all(&self) -> Result<()> {
        self.read_attachment(|_| Ok(()))?;
        if self.manifests[0].chunk_bytes.is_none() {
            return self.read(|_| Ok(()));
        }
        self.index()?
            .chunks
            .iter()
            .try_for_each(|chunk| self.store.read_chunk(chunk).map(drop))
    }

    /// Lists the folder, because S3 may answer a request for a missing object with 403.
    fn is_marked_damaged(&self) -> Result<bool> {
        let (store, folder) = (&self.store, self.store.folder(&self.name)?);
        let listed = store.wait(store.objects.list_with_delimiter(Some(&folder)))?;
        Ok(listed
            .objects
            .iter()
            .any(|it| it.location.filename() == Some(DAMAGED)))
    }
}

impl BackupStore {
    /// Opens a complete backup.
    pub fn open(&self, name: &str) -> Result<Backup> {
        self.inspect(name)?
    }

    /// The inner error means that the backup is certainly incomplete.
    pub(crate) fn inspect(&self, name: &str) -> Result<Result<Backup>> {
        let Some(first) = self.manifest(name, 0)? else {
            return Ok(Err(anyhow!(
                "it does not exist at this location, or was never completed"
            )));
        };
        let (count, partition_count) = (first.part.count, first.contents.partition_count);
        let mut attachment = None;
        if first.contents.has_attachment {
            attachment = self.manifest(name, count)?;
            if attachment.is_none() {
                return Ok(Err(anyhow!("it is incomplete: part {count} is missing")));
            }
        }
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
                    attachment,
                }),
            },
        )
    }

    /// The names of all backups, complete or not. Those of one resource sort by time.
    pub fn names(&self) -> Result<BTreeSet<String>> {
        if !self.may_keep_folders {
            return self.folders();
        }
        // A flat listing has no empty folders, each of which would cost further requests.
        let mut listing = self.objects.list(Some(&self.prefix));
        let mut names = BTreeSet::new();
        while let Some(object) = self.wait(listing.try_next())? {
            let mut parts = object
                .location
                .prefix_match(&self.prefix)
                .into_iter()
                .flatten();
            if let (Some(folder), Some(_)) = (parts.next(), parts.next())
                && is_backup_name(folder.as_ref())
            {
                names.insert(folder.as_ref().to_owned());
            }
        }
        Ok(names)
    }

    /// The folders that are named like a backup, empty or not.
    pub(crate) fn folders(&self) -> Result<BTreeSet<String>> {
        let folders = self
            .wait(self.objects.list_with_delimiter(Some(&self.prefix)))?
            .common_prefixes;
        let names = folders.iter().filter_map(|folder| folder.filename());
        Ok(names
            .filter(|name| is_backup_name(name))
            .map(str::to_owned)
            .collect())
    }

    /// The complete backups whose names end in `suffix`, oldest first. It fails rather than omit one that the store
    /// did not return.
    pub fn summaries(&self, suffix: &str) -> Result<Vec<BackupSummary>> {
        let names = self
            .names()?
            .into_iter()
            .filter(|name| name.ends_with(suffix));
        let mut summaries = Vec::new();
        for name in names {
            match self.open(&name).and_then(|backup| backup.summary()) {
                Ok(summary) => summaries.push(summary),
                Err(error) if error.is::<StoreError>() => {
                    return Err(error.context(format!("cannot read backup {name}")));
                }
                Err(_) => {}
            }
        }
        Ok(summaries)
    }
}
