//! Incremental backups. Their data is in immutable chunks, which the backups of one resource share.
//! The single part holds only the kind's index and the names of all chunks that the backup needs,
//! so no backup depends on another.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail, ensure};
use aws_lc_rs::digest::{self, SHA256};
use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use quorate_wire::BackupPart;

use crate::blocks::BLOCK_BYTES;
use crate::catalog::Backup;
use crate::download::Download;
use crate::manifest::Contents;
use crate::part::hex;
use crate::store::{BackupStore, StoreError};

const DATA_KEY: &[u8] = b"index";
const CHUNK_KEY: &[u8] = b"chunk";

/// The contents of an incremental backup's part.
#[derive(Default)]
pub struct Index {
    /// The kind's description of its chunks.
    pub data: Vec<u8>,
    /// The names of those chunks.
    pub chunks: BTreeSet<String>,
}

/// Stores a chunk, verifies it, and returns its name.
pub type ChunkSink<'a> = &'a dyn Fn(&[u8]) -> Result<String>;

impl Backup {
    /// The index of an incremental backup.
    pub fn index(&self) -> Result<Index> {
        let mut index = Index::default();
        self.read(|records| {
            for (key, value) in records {
                match &key[..] {
                    DATA_KEY => index.data.extend_from_slice(&value),
                    CHUNK_KEY => drop(index.chunks.insert(String::from_utf8(value.into())?)),
                    _ => bail!("it is not an incremental backup"),
                }
            }
            Ok(())
        })?;
        Ok(index)
    }

    /// The verified contents of a chunk.
    pub fn chunk(&self, name: &str) -> Result<Vec<u8>> {
        Ok(lz4_flex::block::decompress_size_prepended(
            &self.store.read_chunk(name)?,
        )?)
    }
}

impl BackupStore {
    /// Writes a backup of one part. `export` gets the index of the resource's latest backup, if its
    /// chunks can be reused.
    pub fn write_incremental(
        &self,
        name: &str,
        contents: Contents,
        export: impl FnOnce(Option<Index>, ChunkSink<'_>) -> Result<Index>,
    ) -> Result<()> {
        if self.manifest(name, 0)?.is_some() {
            return Ok(());
        }
        let suffix = suffix_of(name);
        let index = export(self.base_index(suffix)?, &|data| {
            self.write_chunk(name, data)
        })?;
        let bytes = stored_bytes(&index, &self.list_chunks(suffix)?)
            .context("a chunk was deleted during the backup")?;
        let part = BackupPart { index: 0, count: 1 };
        self.write_records(name, part, contents, Some(bytes), |sink| {
            index
                .data
                .chunks(BLOCK_BYTES)
                .try_for_each(|piece| sink(DATA_KEY, piece))?;
            index
                .chunks
                .iter()
                .try_for_each(|chunk| sink(CHUNK_KEY, chunk.as_bytes()))
        })
    }

    /// Deletes the chunks that no backup needs. Those of backups after `latest` may be in progress.
    pub(crate) fn prune_chunks(&self, suffix: &str, latest: &str) -> Result<()> {
        let mut unused = self.list_chunks(suffix)?;
        unused.retain(|chunk, _| writer_of(chunk) <= latest);
        for name in self
            .names()?
            .iter()
            .rev()
            .filter(|name| name.ends_with(suffix))
        {
            if unused.is_empty() {
                break;
            }
            let unknown = || format!("cannot tell which chunks the backup {name} needs");
            if let Ok(backup) = self.inspect(name).with_context(unknown)? {
                let needed = backup.index().with_context(unknown)?.chunks;
                unused.retain(|chunk, _| !needed.contains(chunk));
            }
        }
        let deletions = unused
            .keys()
            .map(|chunk| self.find(self.objects.delete(&self.chunk_path(chunk))));
        // A chunk that is still locked must not keep the others from being deleted.
        let errors: Vec<_> = deletions.filter_map(Result::err).collect();
        errors
            .into_iter()
            .next()
            .map_or(Ok(()), Err)
            .context("cannot delete an unused chunk")
    }

    /// The latest index, unless one of its chunks is missing or belongs to a damaged backup.
    fn base_index(&self, suffix: &str) -> Result<Option<Index>> {
        let read = |name: &str| match self.open(name).and_then(|backup| backup.index()) {
            Err(error) if error.is::<StoreError>() => Err(error),
            index => Ok(index.ok()),
        };
        let backups = self.summaries(suffix)?;
        let Some(base) = backups
            .last()
            .map_or(Ok(None), |latest| read(&latest.name))?
        else {
            return Ok(None);
        };
        for damaged in backups.iter().filter(|it| it.failed_verification) {
            if read(&damaged.name)?.is_some_and(|it| !it.chunks.is_disjoint(&base.chunks)) {
                return Ok(None);
            }
        }
        Ok(stored_bytes(&base, &self.list_chunks(suffix)?).map(|_| base))
    }

    fn write_chunk(&self, backup: &str, data: &[u8]) -> Result<String> {
        let stored = lz4_flex::block::compress_prepend_size(data);
        let name = chunk_name(backup, &stored);
        self.put(&self.chunk_path(&name), stored.into())?;
        self.read_chunk(&name)
            .context("the upload failed verification")?;
        Ok(name)
    }

    /// The verified, compressed bytes of a chunk.
    pub(crate) fn read_chunk(&self, name: &str) -> Result<Vec<u8>> {
        let mut object = Download::start(self, self.chunk_path(name))?
            .with_context(|| format!("it is incomplete: chunk {name} is missing"))?;
        ensure!(
            has_size(name, object.size),
            "chunk {name} is truncated or corrupt: it has {} bytes",
            object.size
        );
        let mut stored = Vec::new();
        while let Some(piece) = object.next_chunk()? {
            stored.extend_from_slice(&piece);
        }
        ensure!(
            chunk_name(writer_of(name), &stored) == name,
            "chunk {name} is corrupt: its SHA-256 differs from its name"
        );
        Ok(stored)
    }

    /// The names and sizes of a resource's chunks.
    fn list_chunks(&self, suffix: &str) -> Result<BTreeMap<String, u64>> {
        let mut listing = self.objects.list(Some(&self.chunk_folder(suffix)));
        let mut chunks = BTreeMap::new();
        // The listing grows with the data, so each step has its own timeout.
        while let Some(object) = self.find(listing.try_next())?.flatten() {
            chunks.extend(
                object
                    .location
                    .filename()
                    .map(|it| (it.into(), object.size)),
            );
        }
        Ok(chunks)
    }

    /// The underscore keeps it from being taken for a backup.
    fn chunk_folder(&self, suffix: &str) -> Path {
        self.prefix.clone().join(format!("_chunks{suffix}"))
    }

    fn chunk_path(&self, chunk: &str) -> Path {
        self.chunk_folder(suffix_of(writer_of(chunk))).join(chunk)
    }
}

/// The size of an index's chunks; `None` if one is missing or has another size.
fn stored_bytes(index: &Index, stored: &BTreeMap<String, u64>) -> Option<u64> {
    index
        .chunks
        .iter()
        .map(|chunk| stored.get(chunk).filter(|size| has_size(chunk, **size)))
        .sum()
}

fn chunk_name(backup: &str, stored: &[u8]) -> String {
    let mut digest = digest::Context::new(&SHA256);
    digest.update(stored);
    format!("{backup}.{}.{}", hex(digest), stored.len())
}

fn has_size(chunk: &str, size: u64) -> bool {
    chunk.ends_with(&format!(".{size}"))
}

/// The backup that uploaded a chunk.
fn writer_of(chunk: &str) -> &str {
    chunk.split_once('.').map_or(chunk, |(backup, _)| backup)
}

/// The end of a backup's name, which identifies its resource.
fn suffix_of(backup: &str) -> &str {
    &backup[backup.rfind('-').unwrap_or(0)..]
}
