//! The layout of the replicated store. Numbers in keys are 16 hexadecimal digits.
//!
//! | Key | Value | Read |
//! |---|---|---|
//! | `row/TYPE/ID` | a job, workflow, cron job, worker or tenant, as JSON | by a new leader |
//! | `log/JOB/END` | the chunk of a job's log that ends at this offset | on request |
//! | `usage/TENANT/N`, `audit/TENANT/N` | one record, as JSON | on request |

use std::ops::Range;

use quorate_multi_raft_core::machine_prefix;
use quorate_multi_raft_core::metadata::GROUP;
use quorate_store::{Read, StateError};
use serde_json::Value;

use crate::proto::Write;
use crate::proto::write::Operation;
use crate::scheduler::JobId;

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

/// Reads a job's log from an offset. Returns the bytes that are still stored, and the offset after them.
pub fn read_log(
    view: &dyn Read,
    job: JobId,
    mut offset: u64,
) -> Result<(Vec<u8>, u64), StateError> {
    let mut log = Vec::new();
    scan(
        view,
        &log_key(job, offset.saturating_add(1))..&log_key(job, u64::MAX),
        |key, chunk| {
            let end = u64::from_str_radix(key.rsplit('/').next().unwrap_or_default(), 16)
                .map_err(|error| error.to_string())?;
            log.extend(&chunk[chunk.len().saturating_sub((end - offset) as usize)..]);
            offset = end;
            Ok(true)
        },
    )?;
    Ok((log, offset))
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
