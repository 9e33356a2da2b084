//! The blob rows and each tenant's limit.
//!
//! A row is created before its object is written, and deleted before its object is. So an object
//! without a row is garbage.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_store::{Read, StateError};

use crate::error::{Error, Result};
use crate::files::{ArchivedReferences, Blob, BlobRow, FileReply, Object, Upload, UploadClass};
use crate::scheduler::Millis;
use crate::state::State;
use crate::state::archive::BLOB_PREFIX;
use crate::state::rows::{RowKey, Rows};
use crate::storage::scan;

/// How long an upload may take.
const UPLOAD_TTL: Millis = 6 * 3_600_000;
/// How long an input archive waits for its submission.
const INPUT_TTL: Millis = 900_000;
/// The least that a blob counts for. It bounds the number of rows.
const MIN_CHARGE: u64 = 4096;
const MAX_SMALL_INPUT_RESERVE: u64 = 64 << 20;
const PAGE_SIZE: usize = 2000;

impl BlobRow {
    /// An unfinished upload counts as empty, so that a broken one does not hold its tenant's space.
    pub(in crate::state) fn charge(&self) -> u64 {
        self.size.map_or(MIN_CHARGE, |size| size.max(MIN_CHARGE))
    }

    pub(in crate::state) fn may_be_archived(&self, now: Millis) -> bool {
        self.archived.logs + self.archived.results > 0 && self.pinned_until <= now
    }

    fn object_name(&self, key: &str) -> String {
        format!(
            "{}{}.{}",
            self.prefix,
            key.replace('/', "."),
            self.generation
        )
    }
}

impl Rows {
    /// Visits the stored objects whose upload is complete, until `visit` returns false.
    pub fn scan_objects(
        view: &dyn Read,
        mut visit: impl FnMut(Object) -> bool,
    ) -> std::result::Result<(), StateError> {
        let mut goes_on = true;
        for prefix in ["row/blob/", BLOB_PREFIX] {
            scan(view, prefix..&format!("{prefix}\x7f"), |key, json| {
                let row: BlobRow = serde_json::from_slice(json).map_err(|it| it.to_string())?;
                let name = row.object_name(&key[prefix.len()..]);
                let object = row.size.and_then(|size| Object::parse(&name, size));
                goes_on = goes_on && object.is_none_or(&mut visit);
                Ok(goes_on)
            })?;
        }
        Ok(())
    }
}

/// The tenant and the digest.
pub(in crate::state) fn split_key(key: &str) -> (&str, &str) {
    key.split_once('/').expect("a blob's key is TENANT/SHA256")
}

impl State {
    pub(in crate::state) fn index_files(&mut self) {
        let archives = self.rows.archives.iter();
        self.files.bytes = archives
            .map(|(tenant, row)| (tenant.clone(), row.file_bytes()))
            .collect();
        for (key, row) in &self.rows.blobs {
            *self.files.bytes.entry(split_key(key).0.into()).or_default() += row.charge();
        }
    }

    /// Deletes a tenant's files, before another tenant gets its name.
    pub(in crate::state) fn retire_files(&mut self, tenant: &str) {
        let keys = self
            .rows
            .blobs
            .keys()
            .filter(|key| split_key(key).0 == tenant);
        let mut keys = Vec::from_iter(keys.cloned());
        self.scan_archived_blobs(&format!("{tenant}/"), |key, _| {
            let is_own = split_key(key).0 == tenant;
            keys.extend(is_own.then(|| key.to_owned()));
            is_own
        });
        for key in keys {
            self.set_blob(key, None);
        }
    }

    pub(super) fn set_blob(&mut self, key: String, row: Option<BlobRow>) {
        self.recall_blob(&key);
        let bytes = self
            .files
            .bytes
            .entry(split_key(&key).0.into())
            .or_default();
        *bytes -= self.rows.blobs.remove(&key).map_or(0, |old| old.charge());
        if let Some(row) = row {
            *bytes += row.charge();
            self.rows.blobs.insert(key.clone(), row);
        }
        self.changed_rows.insert(RowKey::Blob(key));
    }

    pub(super) fn stored_object(&self, tenant: &str, sha256: &str) -> Option<Object> {
        let key = format!("{tenant}/{sha256}");
        let row = self.find_blob_row(&key)?;
        Some(Object {
            blob: Blob {
                sha256: sha256.into(),
                size: row.size?,
            },
            name: row.object_name(&key),
        })
    }

    pub(super) fn begin_blob(
        &mut self,
        tenant: &str,
        blob: Blob,
        class: UploadClass,
        prefix: String,
    ) -> FileReply {
        let key = format!("{tenant}/{}", blob.sha256);
        let row = match self.find_blob_row(&key).map(Cow::into_owned) {
            Some(row) if row.size.is_some() => row,
            unfinished => {
                if let Some(refusal) = self.make_room_for_blob(tenant, blob.size, class) {
                    return refusal;
                }
                self.rows.counters.revision += 1;
                self.changed_rows.insert(RowKey::Counters);
                let row = BlobRow {
                    size: None,
                    prefix,
                    generation: unfinished
                        .map_or(self.rows.counters.revision, |row| row.generation),
                    pinned_until: self.now + UPLOAD_TTL,
                    archived: ArchivedReferences::default(),
                };
                self.set_blob(key.clone(), Some(row.clone()));
                row
            }
        };
        FileReply::Admitted(
            Object {
                name: row.object_name(&key),
                blob,
            },
            class,
        )
    }

    pub(super) fn commit_blob(
        &mut self,
        tenant: &str,
        upload: &Upload,
        name: &str,
        class: UploadClass,
    ) -> Result<FileReply> {
        let key = format!("{tenant}/{}", upload.blob.sha256);
        let row = self
            .find_blob_row(&key)
            .filter(|row| row.object_name(&key) == name);
        let mut row = row.map(Cow::into_owned).ok_or_else(|| {
            Error::LimitReached("the file was evicted during its upload; send it again".into())
        })?;
        if row.size.is_none() {
            // Concurrent uploads may have taken the space.
            self.set_blob(key.clone(), None);
            if let Some(refusal) = self.make_room_for_blob(tenant, upload.blob.size, class) {
                return Ok(refusal);
            }
            (row.size, row.pinned_until) = (Some(upload.blob.size), 0);
        }
        if upload.kind.is_none() {
            row.pinned_until = self.now + INPUT_TTL;
        }
        self.set_blob(key, Some(row));
        Ok(FileReply::Done)
    }

    /// Evicts old blobs until one of this size fits the tenant's limit, or returns the refusal.
    fn make_room_for_blob(
        &mut self,
        tenant: &str,
        size: u64,
        class: UploadClass,
    ) -> Option<FileReply> {
        let limit = self.policy.max_file_bytes;
        let usable = match class {
            UploadClass::SmallInput => limit,
            _ => limit - (limit / 16).min(MAX_SMALL_INPUT_RESERVE),
        };
        let used = self.files.bytes.get(tenant).copied().unwrap_or(0);
        let excess = used
            .saturating_add(size.max(MIN_CHARGE))
            .saturating_sub(usable);
        let fits =
            excess == 0 || size <= usable && self.evict_blobs(Some(tenant), excess, size, class);
        (!fits).then(|| FileReply::Full(format!(
            "{size} bytes do not fit: tenant {tenant} stores {used} of {usable} bytes; raise limits.maxFileBytes"
        )))
    }

    pub(super) fn list_objects(&self, from: String) -> FileReply {
        let mut rows = BTreeMap::new();
        self.scan_archived_blobs(&from, |key, row| {
            rows.insert(key.to_owned(), (row.object_name(key), row.size));
            rows.len() <= PAGE_SIZE
        });
        for (key, row) in self.rows.blobs.range(from..).take(PAGE_SIZE + 1) {
            rows.insert(key.clone(), (row.object_name(key), row.size));
        }
        FileReply::Objects {
            next: rows.keys().nth(PAGE_SIZE).cloned(),
            objects: rows.into_values().take(PAGE_SIZE).collect(),
        }
    }
}
