//! Reads an object in chunks, and resumes after a broken connection.

use std::io::{Read, Seek, SeekFrom};
use std::sync::atomic::Ordering::Relaxed;

use anyhow::Result;
use bytes::Bytes;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{GetOptions, GetRange, GetResultPayload};

use crate::blocks::BLOCK_BYTES;
use crate::store::BackupStore;

/// A download in progress. The caller's digest detects an object that changes between two requests.
pub(crate) struct Download<'a> {
    pub size: u64,
    store: &'a BackupStore,
    path: Path,
    payload: GetResultPayload,
    offset: u64,
    /// The offset at which the current request began.
    request_offset: u64,
}

impl<'a> Download<'a> {
    /// `None` if the object does not exist.
    pub fn start(store: &'a BackupStore, path: Path) -> Result<Option<Self>> {
        Self::start_at(store, path, 0)
    }

    /// Like [`Self::start`], from an offset below the object's size.
    pub fn start_at(store: &'a BackupStore, path: Path, offset: u64) -> Result<Option<Self>> {
        let object = store.find(store.objects.get_opts(&path, from(offset)))?;
        Ok(object.map(|object| Self {
            size: object.meta.size,
            store,
            path,
            payload: object.payload,
            offset,
            request_offset: offset,
        }))
    }

    pub fn next_chunk(&mut self) -> Result<Option<Bytes>> {
        let chunk = match self.read() {
            // `object_store` counts its retry time from the start of a request, so it gives up at once late in a download.
            Err(_) if self.offset > self.request_offset => {
                let rest = self.store.objects.get_opts(&self.path, from(self.offset));
                self.payload = self.store.wait(rest)?.payload;
                self.request_offset = self.offset;
                self.read()?
            }
            result => result?,
        };
        let bytes = chunk.as_ref().map_or(0, |chunk| chunk.len() as u64);
        self.offset += bytes;
        self.store.bytes_read.fetch_add(bytes, Relaxed);
        Ok(chunk)
    }

    fn read(&mut self) -> Result<Option<Bytes>> {
        match &mut self.payload {
            GetResultPayload::Stream(stream) => self.store.wait(stream.try_next()),
            // A file's stream would hand every 8 KiB to another thread.
            GetResultPayload::File(file, _) => {
                let mut chunk = Vec::with_capacity(BLOCK_BYTES);
                file.seek(SeekFrom::Start(self.offset))?;
                file.take(BLOCK_BYTES as u64).read_to_end(&mut chunk)?;
                self.store
                    .wait(async { Ok((!chunk.is_empty()).then(|| chunk.into())) })
            }
        }
    }
}

fn from(offset: u64) -> GetOptions {
    GetOptions {
        range: (offset > 0).then_some(GetRange::Offset(offset)),
        ..GetOptions::default()
    }
}
