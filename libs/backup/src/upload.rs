//! Uploads the data of one part. It continues in a new object, a segment, whenever one is full.

use anyhow::Result;
use bytes::Bytes;
use object_store::WriteMultipart;

use crate::store::{BackupStore, TIMEOUT};

const CHUNK_BYTES: usize = 16 << 20;
/// S3 and Google Cloud Storage accept 10,000 chunks per object, and Azure more. The last ten leave
/// room for the block that fills a segment.
pub(crate) const S3_SEGMENT_BYTES: u64 = 9_990 * CHUNK_BYTES as u64;
/// A volume does not limit the chunks, and small members have little memory to spare.
const VOLUME_CHUNK_BYTES: usize = 1 << 20;
/// A store assembles or syncs an object without a sign of progress, so it gets a further timeout
/// for each this many bytes.
const BYTES_PER_TIMEOUT: u64 = 4 << 30;

/// An upload in progress.
pub(crate) struct Upload<'a> {
    store: &'a BackupStore,
    name: &'a str,
    part: usize,
    /// The sizes of the finished segments.
    segments: Vec<u64>,
    /// The open segment and its size.
    open: Option<(WriteMultipart, u64)>,
}

impl<'a> Upload<'a> {
    /// Opens the first segment, so that an unusable store fails before any data is exported.
    pub fn start(store: &'a BackupStore, name: &'a str, part: usize) -> Result<Self> {
        let mut upload = Self {
            store,
            name,
            part,
            segments: Vec::new(),
            open: None,
        };
        upload.open = Some((upload.open_segment()?, 0));
        Ok(upload)
    }

    pub fn put(&mut self, block: Bytes) -> Result<()> {
        if self.open.is_none() {
            self.open = Some((self.open_segment()?, 0));
        }
        let (writer, bytes) = self.open.as_mut().expect("a segment is open");
        *bytes += block.len() as u64;
        writer.put(block);
        self.store.wait(writer.wait_for_capacity(2))?;
        if *bytes >= self.store.segment_bytes {
            self.finish_segment()?;
        }
        Ok(())
    }

    /// Returns the sizes of all segments.
    pub fn finish(mut self) -> Result<Vec<u64>> {
        self.finish_segment()?;
        Ok(self.segments)
    }

    /// Discards the open segment. Retention deletes the finished ones, which have no manifest.
    pub fn abort(self) {
        if let Some((writer, _)) = self.open {
            let _ = self.store.wait(writer.abort());
        }
    }

    fn open_segment(&self) -> Result<WriteMultipart> {
        let store = self.store;
        let path = store.segment(self.name, self.part, self.segments.len())?;
        let upload = store.put_multipart(&path)?;
        let chunk_bytes = if store.volume.is_some() {
            VOLUME_CHUNK_BYTES
        } else {
            CHUNK_BYTES
        };
        Ok(WriteMultipart::new_with_chunk_size(upload, chunk_bytes))
    }

    fn finish_segment(&mut self) -> Result<()> {
        if let Some((writer, bytes)) = self.open.take() {
            let timeout = TIMEOUT * (1 + (bytes / BYTES_PER_TIMEOUT) as u32);
            self.store.wait_up_to(timeout, writer.finish())?;
            self.segments.push(bytes);
        }
        Ok(())
    }
}
