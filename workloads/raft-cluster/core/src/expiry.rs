//! Ends leases, by revocation or expiry, and deletes their keys.

use bytes::Bytes;
use quorate_etcd_proto::EtcdError;
use quorate_store::StateError;

use crate::change::Change;
use crate::delete_budget::DeleteBudget;
use crate::error::KvError;
use crate::layout::{DEADLINES, numbered_key, record_key, split_numbered_key};
use crate::lease::{self, Lease};
use crate::lessor::Lessor;
use crate::staged::commit;
use crate::store::Store;
use crate::table::corrupt;

/// Bounds how long one tick delays other commands.
const MAX_TICK_BYTES: usize = 4 << 20;

pub(crate) fn revoke(store: &mut Store<'_>, id: i64) -> Result<(), KvError> {
    Lease::live(store.table, id)?.ok_or(EtcdError::LeaseNotFound)?;
    end(store, id, Lessor::read(store.table)?.ticked_ms)?;
    Ok(())
}

/// Advances the lease clock, and ends the leases that are due.
pub(crate) fn tick(store: &mut Store<'_>) -> Result<(), StateError> {
    let mut lessor = Lessor::read(store.table)?;
    lessor.tick(store);
    let (now_ms, mut due, mut bytes) = (lessor.ticked_ms, Vec::new(), 0);
    let max_leases = store.table.limits().max_tick_leases;
    let [from, to] = [lessor.swept_ms, now_ms].map(|time| numbered_key(DEADLINES, time, &[]));
    lessor.has_backlog = !store.table.try_scan(&from, &to, &mut |key, _| {
        let id = split_numbered_key(key)?.1.try_into().map_err(corrupt)?;
        due.push(i64::from_be_bytes(id));
        Ok(due.len() < max_leases)
    })?;
    for id in due {
        let lease = Lease::referenced(store.table, id)?;
        lessor.swept_ms = lease.due_ms;
        match lease.expires_ms(&lessor) {
            later if later >= now_ms => lease.reschedule(store, later),
            _ => bytes += end(store, id, now_ms)?,
        }
        if bytes >= MAX_TICK_BYTES {
            lessor.has_backlog = true;
            break;
        }
    }
    if !lessor.has_backlog {
        lessor.swept_ms = now_ms;
    }
    lessor.write(store);
    Ok(())
}

/// Deletes a lease's keys in one revision, and returns their size. Later ticks delete those beyond
/// the first that exceeds the [`DeleteBudget`].
fn end(store: &mut Store<'_>, id: i64, now_ms: u64) -> Result<usize, StateError> {
    let (mut changes, mut bytes, mut result) = (Vec::new(), 0, Ok(()));
    let (rows, revision) = (&*store.table, store.header.revision + 1);
    let mut budget = DeleteBudget::new(rows.limits(), store.entry.level);
    let mut fits = true;
    lease::keys(rows, id, &mut |key| {
        match rows.get(&record_key(key)) {
            Ok(None) => result = Err(corrupt(format!("a key of lease {id:x} is missing"))),
            Ok(Some(previous)) => {
                fits = budget.charge(key, &previous);
                let change = Change {
                    revision,
                    key: Bytes::copy_from_slice(key),
                    stored: None,
                    previous: Some(previous),
                };
                bytes += change.size();
                changes.push(change);
            }
            Err(error) => result = Err(error),
        }
        result.is_ok() && fits
    })?;
    result?;
    commit(store, changes)?;
    match Lease::read(store.table, id)? {
        Some(lease) if !fits => Lease { ttl: 0, ..lease }.reschedule(store, now_ms),
        Some(lease) => lease.remove(store),
        // An implicit lease has ended with its last key.
        None => {}
    }
    Ok(bytes)
}
