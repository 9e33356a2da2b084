//! Writes and reads one part of a backup as a stream, in bounded memory.

use anyhow::{Context, Result, ensure};
use aws_lc_rs::digest::{self, SHA256};
use bytes::Bytes;
use object_store::ObjectStoreExt;
use quorate_wire::BackupPart;

use crate::blocks::{self, BLOCK_BYTES};
use crate::manifest::{Contents, FORMAT, Manifest};
use crate::reader::PartReader;
use crate::store::BackupStore;
use crate::upload::Upload;

const MAX_MANIFEST_BYTES: u64 = 1 << 20;

/// Receives the key and the value of each record.
pub type Sink<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<()>;

impl BackupStore {
    /// Uploads the records that `export` produces, reads them back, and then writes the manifest. A part that has a manifest
    /// is never overwritten.
    pub fn write_part(
        &self,
        name: &str,
        part: BackupPart,
        contents: Contents,
        export: impl FnOnce(Sink<'_>) -> Result<()>,
    ) -> Result<()> {
        self.write_records(name, part, contents, None, export)
    }

    /// Writes a backup of one part, and a second stream of records. That attachment is stored as a
    /// part beyond the count.
    pub fn write_with_attachment(
        &self,
        name: &str,
        mut contents: Contents,
        export: impl FnOnce(Sink<'_>) -> Result<()>,
        attach: impl FnOnce(Sink<'_>) -> Result<()>,
    ) -> Result<()> {
        // Both streams must come from the same snapshot.
        ensure!(
            self.manifest(name, 1)?.is_none() || self.manifest(name, 0)?.is_some(),
            "the member restarted during the backup"
        );
        contents.has_attachment = true;
        let part = |index| BackupPart { index, count: 1 };
        self.write_part(name, part(1), contents.clone(), attach)?;
        self.write_part(name, part(0), contents, export)
    }

    pub(crate) fn write_records(
        &self,
        name: &str,
        part: BackupPart,
        contents: Contents,
        chunk_bytes: Option<u64>,
        export: impl FnOnce(Sink<'_>) -> Result<()>,
    ) -> Result<()> {
        if self.manifest(name, part.index)?.is_some() {
            return Ok(());
        }
        let mut upload = Upload::start(self, name, part.index)?;
        let (bytes, sha256) = match encode_blocks(export, &mut |block| upload.put(block)) {
            Ok(uploaded) => uploaded,
            Err(error) => {
                upload.abort();
                return Err(error);
            }
        };
        let segments = upload.finish()?;
        let manifest = Manifest {
            format: FORMAT,
            chunk_bytes,
            part,
            contents,
            bytes,
            sha256,
            segments,
        };
        self.read_part(name, &manifest, &mut |_| Ok(()))
            .context("the upload failed verification")?;
        let json = serde_json::to_vec_pretty(&manifest)?;
        self.put(&self.file(name, part.index, "json")?, json.into())
    }

    pub(crate) fn manifest(&self, name: &str, part: usize) -> Result<Option<Manifest>> {
        let Some(object) = self.find(self.objects.get(&self.file(name, part, "json")?))? else {
            return Ok(None);
        };
        ensure!(
            object.meta.size <= MAX_MANIFEST_BYTES,
            "its manifest is corrupt: it is too large"
        );
        Manifest::parse(&self.wait(object.bytes())?).map(Some)
    }

    pub(crate) fn read_part(
        &self,
        name: &str,
        manifest: &Manifest,
        visit: &mut dyn FnMut(Vec<(Bytes, Bytes)>) -> Result<()>,
    ) -> Result<()> {
        let mut reader = PartReader::new(self, name, manifest, 0);
        while let Some(block) = reader.next_block()? {
            visit(block.records)?;
        }
        Ok(())
    }
}

pub(crate) fn hex(digest: digest::Context) -> String {
    digest
        .finish()
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Returns the size and the digest.
fn encode_blocks(
    export: impl FnOnce(Sink<'_>) -> Result<()>,
    emit: &mut dyn FnMut(Bytes) -> Result<()>,
) -> Result<(u64, String)> {
    let (mut records, mut bytes, mut digest) = (Vec::new(), 0, digest::Context::new(&SHA256));
    let mut flush = |records: &mut Vec<u8>| {
        let block = blocks::encode(records);
        records.clear();
        bytes += block.len() as u64;
        digest.update(&block);
        emit(block)
    };
    export(&mut |key, value| {
        blocks::put_record(&mut records, key, value);
        if records.len() < BLOCK_BYTES {
            Ok(())
        } else {
            flush(&mut records)
        }
    })?;
    flush(&mut records)?;
    Ok((bytes, hex(digest)))
}

/// Encodes a backup of one part without a store. It emits `part-0.data` and returns `part-0.json`.
pub fn encode_part(
    contents: Contents,
    export: impl FnOnce(Sink<'_>) -> Result<()>,
    emit: &mut dyn FnMut(Bytes) -> Result<()>,
) -> Result<Vec<u8>> {
    let (bytes, sha256) = encode_blocks(export, emit)?;
    let part = BackupPart { index: 0, count: 1 };
    Ok(serde_json::to_vec_pretty(&Manifest {
        format: FORMAT,
        part,
        contents,
        bytes,
        sha256,
        chunk_bytes: None,
        segments: vec![bytes],
    })?)
}
