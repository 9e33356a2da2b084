//! The blob rows that archived work refers to. Each job that prints has one, so they leave the
//! leader's memory with their jobs. A row is recalled for every change.
//!
//! | Key | Value |
//! |---|---|
//! | `archive/blob/TENANT/SHA256` | the row, as JSON |
//! | `archive/eviction/TENANT/CLASS/REVISION/SHA256` | its charge; the order of eviction |

use std::borrow::Cow;

use super::store::{Order, to_json};
use crate::files::{BlobReference, BlobRow};
use crate::state::State;
use crate::state::files::split_key;
use crate::state::graph::Change;
use crate::state::rows::RowKey;

pub(in crate::state) const BLOB_PREFIX: &str = "archive/blob/";

/// An entry of the eviction index.
pub(in crate::state) struct EvictionEntry {
    pub key: String,
    pub revision: u64,
    pub bytes: u64,
}

fn eviction_prefix(tenant: &str, is_result: bool) -> String {
    let class = if is_result { "result" } else { "log" };
    format!("archive/eviction/{tenant}/{class}")
}

impl State {
    /// A blob's row from memory or from the archive.
    pub(in crate::state) fn find_blob_row(&self, key: &str) -> Option<Cow<'_, BlobRow>> {
        match self.rows.blobs.get(key) {
            Some(row) => Some(Cow::Borrowed(row)),
            None => self.archived_blob(key).map(Cow::Owned),
        }
    }

    fn archived_blob(&self, key: &str) -> Option<BlobRow> {
        let archive = self.rows.archives.get(split_key(key).0);
        archive.filter(|it| it.file_bytes() > 0)?;
        self.archive.get_json(&format!("{BLOB_PREFIX}{key}"))
    }

    /// Moves a row into memory, if it is archived.
    pub(in crate::state) fn recall_blob(&mut self, key: &str) {
        if !self.rows.blobs.contains_key(key)
            && let Some(row) = self.archived_blob(key)
        {
            self.update_archived_blob(key, &row, Change::Remove);
            self.rows.blobs.insert(key.into(), row);
        }
    }

    /// Moves a row into the archive, if archived work refers to it and no upload pins it.
    pub(in crate::state) fn archive_blob(&mut self, key: &str) {
        let row = self.rows.blobs.get(key);
        if row.is_some_and(|row| row.may_be_archived(self.now))
            && let Some(row) = self.rows.blobs.remove(key)
        {
            self.update_archived_blob(key, &row, Change::Add);
        }
    }

    fn update_archived_blob(&mut self, key: &str, row: &BlobRow, change: Change) {
        let (tenant, sha256) = split_key(key);
        let is_result = row.archived.results > 0;
        let totals = self.archive_row(tenant);
        let bytes = if is_result {
            &mut totals.result_file_bytes
        } else {
            &mut totals.log_file_bytes
        };
        change.sum(bytes, row.charge() as usize);
        self.changed_rows.insert(RowKey::Blob(key.into()));
        self.archive
            .write(format!("{BLOB_PREFIX}{key}"), change.value(|| to_json(row)));
        let prefix = eviction_prefix(tenant, is_result);
        self.archive.write(
            format!("{prefix}/{:016x}/{sha256}", row.archived.revision),
            change.value(|| to_json(&row.charge())),
        );
    }

    /// Those of the references whose blobs are stored.
    pub(super) fn stored_references<'a>(
        &self,
        tenant: &str,
        references: impl Iterator<Item = (&'a str, bool)>,
    ) -> Vec<BlobReference> {
        let stored = references.filter_map(|(sha256, is_result)| {
            let row = self.find_blob_row(&format!("{tenant}/{sha256}"))?;
            row.size.map(|_| BlobReference {
                sha256: sha256.into(),
                generation: row.generation,
                is_result,
            })
        });
        stored.collect()
    }

    /// Counts the references of a record that enters or leaves the archive.
    pub(super) fn count_archived_references(
        &mut self,
        tenant: &str,
        references: &[BlobReference],
        revision: u64,
        change: Change,
    ) {
        for reference in references {
            let key = format!("{tenant}/{}", reference.sha256);
            self.recall_blob(&key);
            let row = self.rows.blobs.get_mut(&key);
            if let Some(row) = row.filter(|row| row.generation == reference.generation) {
                let archived = &mut row.archived;
                let count = if reference.is_result {
                    &mut archived.results
                } else {
                    &mut archived.logs
                };
                change.sum(count, 1);
                archived.revision = archived.revision.max(revision);
                self.files.released_references += usize::from(change == Change::Remove);
                self.changed_rows.insert(RowKey::Blob(key.clone()));
            }
            self.archive_blob(&key);
        }
    }

    /// Visits the archived rows from this key on, until `visit` returns false.
    pub(in crate::state) fn scan_archived_blobs(
        &self,
        from: &str,
        mut visit: impl FnMut(&str, BlobRow) -> bool,
    ) {
        if self.rows.archives.values().all(|it| it.file_bytes() == 0) {
            return;
        }
        let keys = format!("{BLOB_PREFIX}{from}")..format!("{BLOB_PREFIX}\x7f");
        self.archive.scan(keys, Order::Ascending, |key, json| {
            let row = self.archive.decode(key, json);
            row.is_some_and(|row| visit(&key[BLOB_PREFIX.len()..], row))
        });
    }

    /// Visits a tenant's archived results or logs, oldest first, until `visit` returns false.
    pub(in crate::state) fn scan_eviction_index(
        &self,
        tenant: &str,
        is_result: bool,
        mut visit: impl FnMut(EvictionEntry) -> bool,
    ) {
        let prefix = eviction_prefix(tenant, is_result);
        let keys = format!("{prefix}/")..format!("{prefix}0");
        self.archive.scan(keys, Order::Ascending, |key, json| {
            let entry = key.rsplit_once('/').and_then(|(rest, sha256)| {
                Some(EvictionEntry {
                    key: format!("{tenant}/{sha256}"),
                    revision: self.archive.last_number(rest)?,
                    bytes: self.archive.decode(key, json)?,
                })
            });
            entry.is_some_and(&mut visit)
        });
    }
}
