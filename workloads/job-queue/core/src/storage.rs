//! The layout of the replicated store. Numbers in keys are 16 hexadecimal digits.
//!
//! | Key | Value | Read |
//! |---|---|---|
//! | `row/TYPE/ID` | a job, workflow, cron job, worker or tenant, as JSON | by a new leader |
//! | `archive/...` | older finished jobs and workflows with their indexes | on request |
//! | `log/JOB/END` | the chunk of a job's log that ends at this offset | on request |
//! | `log/JOB/END/index` | that chunk's attempt, rank and streams | on request |
//! | `usage/TENANT/N`, `audit/TENANT/N` | one record, as JSON | on request |

use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use prost::Message;
use quorate_multi_raft_core::metadata::{GROUP, Machine};
use quorate_multi_raft_core::{machine_prefix, read_state};
use quorate_store::{MapStore, Read, StateError};
use serde_json::Value;

use crate::log_buffer::skip_bytes;
use crate::machine::JobMachine;
use crate::proto::write::Operation;
use crate::proto::{LogIndex, LogSpan, Stream, Write};
use crate::scheduler::JobId;

const LOG_INDEX_SUFFIX: &str = "/index";

/// Why a leader could not read its store.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The store has another leader's writes, or is being replaced by a snapshot.
    #[error("another scheduler has taken over")]
    Deposed,
    /// The host must report it to the Raft member.
    #[error(transparent)]
    Store(#[from] StateError),
}

type OpenView = dyn Fn() -> Result<Option<Box<dyn Read>>, StateError> + Send + Sync;

/// The local Raft member's store, as the host provides it. The default one cannot be read.
#[derive(Clone)]
pub struct Store(Arc<OpenView>);

impl Store {
    /// `open` returns a consistent view, or `None` while a snapshot is installed.
    pub fn new(
        open: impl Fn() -> Result<Option<Box<dyn Read>>, StateError> + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(open))
    }

    /// A view that only the leader of this epoch has written to since it took over.
    pub(crate) fn view(&self, epoch: u64) -> Result<Box<dyn Read>, ReadError> {
        let view = self.0()?.ok_or(ReadError::Deposed)?;
        let version = JobMachine::read(&|key| view.get(&stored_key(key)))?;
        (version.epoch == epoch)
            .then_some(view)
            .ok_or(ReadError::Deposed)
    }
}

impl Default for Store {
    fn default() -> Self {
        Self::new(|| Ok(None))
    }
}

impl From<MapStore> for Store {
    fn from(store: MapStore) -> Self {
        Self::new(move || read_state(&store, GROUP))
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Store")
    }
}

/// An append-only list of each tenant's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Journal {
    /// One record for each attempt.
    Usage,
    /// One record for each change through the API.
    Audit,
}

pub(crate) fn log_key(job: JobId, end: u64) -> String {
    format!("log/{job:016x}/{end:016x}")
}

/// Sorts directly after its chunk, so that one range covers both.
pub(crate) fn log_index_key(job: JobId, end: u64) -> String {
    log_key(job, end) + LOG_INDEX_SUFFIX
}

pub(crate) fn record_key(journal: Journal, tenant: &str, sequence: u64) -> String {
    format!("{journal}/{tenant}/{sequence:016x}")
}

pub(crate) fn put(key: String, value: Vec<u8>) -> Write {
    Write {
        key,
        operation: Some(Operation::Put(value.into())),
    }
}

pub(crate) fn delete_range(key: String, until: String) -> Write {
    Write {
        key,
        operation: Some(Operation::DeleteUntil(until)),
    }
}

pub(crate) fn stored_key(key: &[u8]) -> Vec<u8> {
    [&machine_prefix(GROUP), key].concat()
}

/// Visits a range of keys until `visit` returns false or fails.
pub(crate) fn scan(
    view: &dyn Read,
    keys: Range<&str>,
    mut visit: impl FnMut(&str, &[u8]) -> Result<bool, String>,
) -> Result<(), StateError> {
    let mut result = Ok(());
    view.scan(
        &stored_key(keys.start.as_bytes()),
        &stored_key(keys.end.as_bytes()),
        &mut |key, value| {
            let key = String::from_utf8_lossy(&key[machine_prefix(GROUP).len()..]);
            visit(&key, value).unwrap_or_else(|error| {
                result = Err(quorate_multi_raft_core::undecodable(&key, error));
                false
            })
        },
    )?;
    result
}

/// Consecutive bytes that one process wrote to one stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFrame {
    /// 0 if a release before 0.4.0 stored the bytes. They are then merged output of any rank.
    pub attempt: u32,
    /// The rank within the attempt.
    pub rank: u32,
    /// The stream. All output of a Pod counts as standard output.
    pub stream: Stream,
    /// The offset of `data` in its stream.
    pub offset: u64,
    /// The bytes.
    pub data: Vec<u8>,
    /// The offset after `data` in the job's merged log, at which a reader resumes.
    pub end: u64,
}

struct LogChunk {
    bytes: Vec<u8>,
    end: u64,
    index: Option<LogIndex>,
}

/// Reads the stored chunks without the bytes before `offset`, and returns the offset after them.
fn read_chunks(
    view: &dyn Read,
    job: JobId,
    mut offset: u64,
) -> Result<(Vec<LogChunk>, u64), StateError> {
    let mut chunks: Vec<LogChunk> = Vec::new();
    scan(
        view,
        &log_key(job, offset.saturating_add(1))..&log_key(job, u64::MAX),
        |key, value| {
            if key.ends_with(LOG_INDEX_SUFFIX) {
                let chunk = chunks.last_mut().ok_or("the index has no chunk")?;
                chunk.index = Some(LogIndex::decode(value).map_err(|error| error.to_string())?);
                return Ok(true);
            }
            let end = u64::from_str_radix(key.rsplit('/').next().unwrap_or_default(), 16)
                .map_err(|error| error.to_string())?;
            let bytes = value[value.len().saturating_sub((end - offset) as usize)..].to_vec();
            chunks.push(LogChunk {
                bytes,
                end,
                index: None,
            });
            offset = end;
            Ok(true)
        },
    )?;
    Ok((chunks, offset))
}

/// Reads a job's log from an offset. Returns the bytes that are still stored, and the offset after them.
pub fn read_log(view: &dyn Read, job: JobId, offset: u64) -> Result<(Vec<u8>, u64), StateError> {
    let (chunks, end) = read_chunks(view, job, offset)?;
    let parts: Vec<_> = chunks.into_iter().map(|chunk| chunk.bytes).collect();
    Ok((parts.concat(), end))
}

/// Like [`read_log`], but divided by origin. Dropped output shows as a gap in a stream's offsets.
pub fn read_log_frames(
    view: &dyn Read,
    job: JobId,
    offset: u64,
) -> Result<(Vec<LogFrame>, u64), StateError> {
    let (chunks, next) = read_chunks(view, job, offset)?;
    let mut frames = Vec::new();
    for LogChunk { bytes, end, index } in chunks {
        let length = bytes.len() as u64;
        let index = index.unwrap_or_else(|| LogIndex {
            spans: vec![LogSpan {
                stream: Stream::Stdout.into(),
                offset: end - length,
                length,
            }],
            ..LogIndex::default()
        });
        let covered: u64 = index.spans.iter().map(|span| span.length).sum();
        let mut spans = VecDeque::from(index.spans);
        skip_bytes(&mut spans, covered.saturating_sub(length));
        // The note about dropped output precedes the spans.
        let mut rest = &bytes[length.saturating_sub(covered) as usize..];
        for span in spans {
            let (data, after) = rest.split_at(span.length as usize);
            rest = after;
            frames.push(LogFrame {
                attempt: index.attempt,
                rank: index.rank,
                stream: span.stream(),
                offset: span.offset,
                data: data.to_vec(),
                end: end - rest.len() as u64,
            });
        }
    }
    Ok((frames, next))
}

/// Reads up to `limit` of a tenant's records with a sequence number above `after`.
pub fn read_records(
    view: &dyn Read,
    journal: Journal,
    tenant: &str,
    after: u64,
    limit: usize,
) -> Result<Vec<Value>, StateError> {
    let mut records = Vec::new();
    scan(
        view,
        &record_key(journal, tenant, after.saturating_add(1))
            ..&record_key(journal, tenant, u64::MAX),
        |_, json| {
            records.push(serde_json::from_slice(json).map_err(|error| error.to_string())?);
            Ok(records.len() < limit)
        },
    )?;
    Ok(records)
}
