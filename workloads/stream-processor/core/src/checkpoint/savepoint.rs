//! Savepoints: a checkpoint as key-value records for a backup, in ascending key order.
//!
//! The first record is the metadata. Each further one is a file, keyed by its segment and number.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use super::files::{self, Reader};
use super::store::CheckpointStore;
use crate::config::Config;
use crate::metadata::{Assignment, FEATURE_LEVEL, Metadata, STATE_KEY, Segment};

/// The key of the metadata, by feature level from 1. A version refuses a key that it does not know,
/// instead of ignoring a part of the state.
const METADATA_KEYS: [&[u8]; FEATURE_LEVEL as usize] = [
    b"checkpoint",
    b"checkpoint/2",
    b"checkpoint/3",
    b"checkpoint/4",
];

/// Receives the key and the value of a record.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> io::Result<()>;

fn file_key(segment: usize, file: u32) -> Vec<u8> {
    format!("file/{segment:08}/{file:08}").into_bytes()
}

fn invalid(cause: impl std::fmt::Display) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the savepoint is invalid: {cause}"),
    )
}

/// A completed checkpoint. No member deletes files while this value exists.
#[derive(Debug)]
pub struct Savepoint {
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) preferred_holders: Vec<String>,
    pub(crate) _pin: Arc<()>,
}

impl Savepoint {
    /// The checkpoint's number.
    pub fn epoch(&self) -> u64 {
        self.metadata.checkpoint.epoch
    }

    /// Reads and verifies all files, and passes the records to `visit`. Blocks.
    pub fn export(&self, store: &dyn CheckpointStore, visit: Visit<'_>) -> io::Result<()> {
        let level = self.metadata.assignment.level.max(1);
        visit(
            METADATA_KEYS[level as usize - 1],
            &self.metadata.encode_to_vec(),
        )?;
        let mut reader = Reader::new(store, self.preferred_holders.clone());
        for (index, segment) in self.metadata.segments.iter().enumerate() {
            for file in 0..segment.files {
                let records = reader
                    .read(segment, file)
                    .map_err(|error| io::Error::other(error.message))?;
                visit(&file_key(index, file), &records)?;
            }
        }
        Ok(())
    }
}

/// Writes a savepoint's files to this member's store. The workers replicate them once the job runs.
pub struct Import {
    cluster_id: u64,
    holder: String,
    exported: Option<Metadata>,
    segments: Vec<Segment>,
}

impl Import {
    /// Starts an import on the member with this configuration.
    pub fn new(config: &Config) -> Self {
        let holder = if config.shared_checkpoints {
            ""
        } else {
            &config.name
        };
        Self {
            cluster_id: config.incarnation,
            holder: holder.into(),
            exported: None,
            segments: Vec::new(),
        }
    }

    /// Adds the next record. Blocks.
    pub fn add(&mut self, store: &dyn CheckpointStore, key: &[u8], value: &[u8]) -> io::Result<()> {
        if self.exported.is_none() && METADATA_KEYS.contains(&key) {
            let exported = Metadata::parse(value).map_err(invalid)?;
            for (index, segment) in exported.segments.iter().enumerate() {
                self.segments.push(Segment {
                    groups: segment.groups,
                    is_base: segment.is_base,
                    holders: vec![self.holder.clone()],
                    ..Segment::new(self.cluster_id, 0, segment.epoch, &format!("s{index}"))
                });
            }
            self.exported = Some(exported);
            return Ok(());
        }
        let index = self
            .incomplete_segment()
            .filter(|index| key == file_key(*index, self.segments[*index].files));
        let index = index.ok_or_else(|| invalid("a record is out of order"))?;
        files::append(store, &mut self.segments[index], value)
            .map_err(|error| io::Error::other(error.message))
    }

    fn incomplete_segment(&self) -> Option<usize> {
        let mut pairs = self.segments.iter().zip(&self.exported.as_ref()?.segments);
        pairs.position(|(imported, exported)| imported.files < exported.files)
    }

    /// The keys and values with which the metadata group starts.
    pub fn finish(self) -> io::Result<Vec<(Bytes, Bytes)>> {
        let (None, Some(exported)) = (self.incomplete_segment(), self.exported) else {
            return Err(invalid("it is incomplete"));
        };
        let mut checkpoint = exported.checkpoint;
        checkpoint.attempt = 0;
        let metadata = Metadata {
            version: 1,
            cluster_id: self.cluster_id,
            job: exported.job,
            slots: exported.slots,
            edit_history: exported.edit_history,
            last_slot: exported.last_slot,
            obsolete_before: exported.obsolete_before,
            assignment: Assignment {
                owners: Vec::new(),
                level: exported.assignment.level.min(FEATURE_LEVEL),
            },
            checkpoint,
            segments: self.segments,
            ..Metadata::default()
        };
        Ok(vec![(STATE_KEY.into(), metadata.encode_to_vec().into())])
    }
}
