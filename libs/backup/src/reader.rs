//! Reads the blocks of one part in order, across its segments.

use anyhow::{Context, Result, ensure};
use aws_lc_rs::digest::{self, SHA256};
use bytes::{Bytes, BytesMut};

use crate::blocks;
use crate::download::Download;
use crate::manifest::Manifest;
use crate::part::hex;
use crate::store::BackupStore;

/// The records of one block, whose checksum is verified.
pub struct Block {
    /// Its position in the part, at which another reader can start.
    pub offset: u64,
    /// The keys and values.
    pub records: Vec<(Bytes, Bytes)>,
}

/// A reader of one part. If it has started at offset 0, it verifies the part's digest at the end.
pub struct PartReader<'a> {
    store: &'a BackupStore,
    name: &'a str,
    manifest: &'a Manifest,
    download: Option<Download<'a>>,
    /// The bytes that are downloaded and not yet decoded.
    input: BytesMut,
    /// The position in the part at which `input` ends.
    downloaded: u64,
    digest: Option<digest::Context>,
}

impl<'a> PartReader<'a> {
    pub(crate) fn new(
        store: &'a BackupStore,
        name: &'a str,
        manifest: &'a Manifest,
        offset: u64,
    ) -> Self {
        Self {
            store,
            name,
            manifest,
            download: None,
            input: BytesMut::new(),
            downloaded: offset,
            digest: (offset == 0).then(|| digest::Context::new(&SHA256)),
        }
    }

    /// `None` at the end of the part.
    pub fn next_block(&mut self) -> Result<Option<Block>> {
        let index = self.manifest.part.index;
        loop {
            let offset = self.downloaded - self.input.len() as u64;
            let decoded = blocks::decode(&mut self.input);
            if let Some(records) = decoded.with_context(|| format!("part {index} is corrupt"))? {
                return Ok(Some(Block { offset, records }));
            }
            let Some(chunk) = self.next_chunk()? else {
                break;
            };
            self.downloaded += chunk.len() as u64;
            self.input.extend_from_slice(&chunk);
            if let Some(digest) = &mut self.digest {
                digest.update(&chunk);
            }
        }
        let digest = self.digest.take().map(hex);
        ensure!(
            self.input.is_empty() && digest.is_none_or(|it| it == self.manifest.sha256),
            "part {index} is corrupt: its SHA-256 differs from the manifest"
        );
        Ok(None)
    }

    fn next_chunk(&mut self) -> Result<Option<Bytes>> {
        if let Some(download) = &mut self.download
            && let Some(chunk) = download.next_chunk()?
        {
            return Ok(Some(chunk));
        }
        self.download = self.open_segment()?;
        let Some(download) = &mut self.download else {
            return Ok(None);
        };
        let index = self.manifest.part.index;
        let chunk = download.next_chunk()?;
        ensure!(chunk.is_some(), "part {index} is truncated");
        Ok(chunk)
    }

    /// Starts the download at the next byte. `None` if there is none.
    fn open_segment(&self) -> Result<Option<Download<'a>>> {
        let index = self.manifest.part.index;
        let mut offset = self.downloaded;
        for (segment, &expected) in self.manifest.segments.iter().enumerate() {
            if offset >= expected {
                offset -= expected;
                continue;
            }
            let path = self.store.segment(self.name, index, segment)?;
            let download = Download::start_at(self.store, path, offset)?.with_context(|| {
                format!("it is incomplete: the data of part {index} is missing")
            })?;
            let size = download.size;
            ensure!(
                size >= expected,
                "part {index} is truncated: it has {size} of {expected} bytes"
            );
            ensure!(
                size == expected,
                "part {index} is corrupt: it has {size} bytes instead of {expected}"
            );
            return Ok(Some(download));
        }
        Ok(None)
    }
}
