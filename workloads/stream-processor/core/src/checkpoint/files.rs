//! Writes and reads the files of a [`Segment`].
//!
//! A file is a format version, a slice of the segment's records, and a CRC-32C of its name and of
//! both.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;

use super::store::CheckpointStore;
use crate::metadata::Segment;
use crate::planted::planted;

const FORMAT_VERSION: u8 = 1;

/// Where a new segment is written.
#[derive(Clone, Debug)]
pub struct Placement {
    /// The possible holders, best first.
    pub candidates: Vec<String>,
    pub copies: usize,
    pub file_bytes: usize,
}

/// A holder could not store a file.
pub struct PutError {
    holder: String,
    pub message: String,
}

impl Placement {
    /// Calls `write` on a copy of `empty` with holders. Starts again without each holder that fails.
    pub fn write(
        &self,
        empty: &Segment,
        write: &mut dyn FnMut(&mut Segment) -> Result<(), PutError>,
    ) -> Result<Segment, String> {
        let mut candidates = self.candidates.clone();
        let mut message = format!("a checkpoint needs {} reachable members", self.copies);
        while let Some(holders) = candidates.get(..self.copies) {
            let mut segment = Segment {
                holders: holders.to_vec(),
                ..empty.clone()
            };
            let Err(error) = write(&mut segment) else {
                return Ok(segment);
            };
            candidates.retain(|candidate| *candidate != error.holder);
            message = error.message;
        }
        Err(message)
    }

    /// Moves as many whole files from the start of `buffer` to `segment` as it has.
    pub fn append_full(
        &self,
        store: &dyn CheckpointStore,
        segment: &mut Segment,
        buffer: &mut Vec<u8>,
    ) -> Result<(), PutError> {
        while buffer.len() >= self.file_bytes {
            append(store, segment, buffer.drain(..self.file_bytes).as_slice())?;
        }
        Ok(())
    }
}

fn checksum(name: &str, content: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(name.as_bytes()), content).to_le_bytes()
}

fn location(holder: &str) -> &str {
    if holder.is_empty() {
        "the checkpoint store"
    } else {
        holder
    }
}

/// Adds one file to `segment`, on all of its holders.
pub fn append(
    store: &dyn CheckpointStore,
    segment: &mut Segment,
    records: &[u8],
) -> Result<(), PutError> {
    let name = segment.file_name(segment.files);
    let mut content = Vec::with_capacity(records.len() + 5);
    content.push(FORMAT_VERSION);
    content.extend_from_slice(records);
    content.extend(checksum(&name, &content));
    let content = Bytes::from(content);
    for holder in &segment.holders {
        store
            .put(holder, &name, content.clone())
            .map_err(|error| PutError {
                holder: holder.clone(),
                message: format!("cannot write a checkpoint to {}: {error}", location(holder)),
            })?;
    }
    segment.files += 1;
    segment.bytes += records.len() as u64;
    Ok(())
}

/// No copy of a file could be read.
#[derive(Clone, Debug)]
pub struct ReadError {
    /// Whether every copy is missing or corrupt, not merely unreachable.
    pub is_lost: bool,
    pub message: String,
}

impl ReadError {
    /// The files are intact, but their records are not.
    pub fn malformed(segment: &Segment, cause: &str) -> Self {
        Self {
            is_lost: true,
            message: format!("checkpoint segment {} {cause}", segment.name),
        }
    }
}

/// How far a task has read. Only status and metrics look at it, so the core stays deterministic.
#[derive(Default)]
pub struct ReadProgress {
    pub bytes: AtomicU64,
    pub total_bytes: AtomicU64,
    /// The key groups that were loaded from their base on.
    pub whole_groups: AtomicU64,
}

/// Reads files from whichever holder has an intact copy.
pub struct Reader<'a> {
    store: &'a dyn CheckpointStore,
    /// The holders to try first, in order.
    preferred: Vec<String>,
    /// The names of the segments that had a missing or corrupt copy.
    pub damaged: Vec<String>,
    pub progress: Arc<ReadProgress>,
}

impl<'a> Reader<'a> {
    pub fn new(store: &'a dyn CheckpointStore, preferred: Vec<String>) -> Self {
        Self {
            store,
            preferred,
            damaged: Vec::new(),
            progress: Arc::default(),
        }
    }

    /// The records in one file of `segment`. The first and the last may be incomplete.
    pub fn read(&mut self, segment: &Segment, file: u32) -> Result<Bytes, ReadError> {
        let name = segment.file_name(file);
        let mut holders: Vec<_> = segment.holders.iter().collect();
        holders.sort_by_key(|holder| self.preferred.iter().take_while(|it| it != holder).count());
        let (mut is_lost, mut causes) = (true, Vec::new());
        for holder in holders {
            let damage = match self.store.get(holder, &name) {
                Ok(content) => match verify(&name, &content) {
                    Ok(records) => {
                        self.progress.bytes.fetch_add(records.len() as u64, Relaxed);
                        return Ok(records);
                    }
                    Err(damage) => damage,
                },
                Err(error) if error.kind() == ErrorKind::NotFound => "missing",
                Err(error) => {
                    // Otherwise each further file would wait for the same timeout.
                    self.preferred.retain(|it| it != holder);
                    is_lost = false;
                    causes.push(format!("{}: {error}", location(holder)));
                    continue;
                }
            };
            self.damaged.push(segment.name.clone());
            causes.push(format!("{}: {damage}", location(holder)));
        }
        let message = format!(
            "checkpoint file {name} cannot be read ({})",
            causes.join("; ")
        );
        Err(ReadError { is_lost, message })
    }
}

fn verify(name: &str, content: &Bytes) -> Result<Bytes, &'static str> {
    let Some((body @ [version, ..], stored)) = content.split_last_chunk() else {
        return Err("truncated");
    };
    if planted!(ChecksumIgnored) {
        return Ok(content.slice(1..body.len()));
    }
    if checksum(name, body) != *stored {
        return Err("checksum mismatch");
    }
    if *version != FORMAT_VERSION {
        return Err("written by a newer version");
    }
    Ok(content.slice(1..body.len()))
}
