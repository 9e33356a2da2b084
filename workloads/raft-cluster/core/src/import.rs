//! Imports another store's keys and leases with their revisions. Until the last step, the revision
//! and the lease clock stand still, no history is kept, and other writes are refused.

use quorate_etcd_proto::event::EventType;
use quorate_etcd_proto::{EtcdError, Event, ImportRequest, ImportedLease};
use quorate_store::StateError;

use crate::change::Change;
use crate::error::KvError;
use crate::history;
use crate::layout::{DEADLINES, HASH_CHECK, IMPORT, RECORDS, record_key};
use crate::lease::{Lease, MAX_TTL_SECONDS};
use crate::lessor::Lessor;
use crate::record::Record;
use crate::staged::write_records;
use crate::store::Store;
use crate::table::{load, save};

/// Leaves the revision counter room to grow.
const MAX_REVISION: i64 = 1 << 62;

/// The progress of the latest import.
#[derive(Clone, PartialEq, prost::Message)]
struct Progress {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    next_sequence: u64,
    /// The lowest revision at which the import can finish.
    #[prost(uint64, tag = "3")]
    revision: u64,
}

pub(crate) fn apply(store: &mut Store<'_>, step: ImportRequest) -> Result<(), KvError> {
    if !is_valid(&step) {
        return Err(EtcdError::InvalidImport.into());
    }
    let latest = load::<Progress>(store.table, IMPORT)?;
    let mut progress = match latest.filter(|latest| latest.id == step.id) {
        Some(progress) if step.sequence < progress.next_sequence => return Ok(()),
        Some(progress) if step.sequence == progress.next_sequence && store.header.is_importing => {
            progress
        }
        None if step.sequence == 0 => begin(store, step.id)?,
        _ => return Err(EtcdError::ImportSuperseded.into()),
    };
    let now_ms = Lessor::read(store.table)?.ticked_ms;
    for ImportedLease {
        id,
        granted_ttl,
        remaining_ttl,
    } in step.leases
    {
        if let Some(earlier) = Lease::read(store.table, id)? {
            earlier.remove(store);
        }
        // The source has rounded the remaining time down.
        let remaining = remaining_ttl
            .saturating_add(1)
            .clamp(0, granted_ttl)
            .cast_unsigned();
        let lease = Lease {
            id,
            ttl: granted_ttl.cast_unsigned(),
            ..Lease::default()
        };
        lease.insert(store, now_ms + remaining * 1000);
    }
    for event in step.events {
        progress.revision = progress.revision.max(write(store, event, now_ms)?);
    }
    if step.finish_revision > 0 {
        let revision = progress.revision.max(step.finish_revision.cast_unsigned());
        store.header = store.header.without_history(revision);
        store.header.is_importing = false;
        Lessor::resume(store)?;
    }
    progress.next_sequence += 1;
    save(store.table, IMPORT, &progress);
    Ok(())
}

fn is_valid(step: &ImportRequest) -> bool {
    let is_valid_lease = |lease: &ImportedLease| {
        lease.id != 0 && lease.granted_ttl.cast_unsigned() <= MAX_TTL_SECONDS
    };
    let is_valid_event = |event: &Event| {
        event.kv.as_ref().is_some_and(|kv| {
            let is_record = (1..=kv.mod_revision).contains(&kv.create_revision)
                && (1..MAX_REVISION).contains(&kv.version);
            !kv.key.is_empty()
                && (0..MAX_REVISION).contains(&kv.mod_revision)
                && (is_record || event.r#type() == EventType::Delete)
        })
    };
    step.id != 0
        && (0..MAX_REVISION).contains(&step.finish_revision)
        && step.leases.iter().all(is_valid_lease)
        && step.events.iter().all(is_valid_event)
}

fn begin(store: &mut Store<'_>, id: u64) -> Result<Progress, KvError> {
    if store.header.is_importing {
        store.table.delete_range(&[RECORDS], &[DEADLINES + 1]);
        store.header.leases = 0;
    } else {
        let is_empty = store
            .table
            .try_scan(&[RECORDS], &[RECORDS + 1], &mut |_, _| Ok(false))?;
        if !is_empty || store.header.leases > 0 {
            return Err(EtcdError::ImportNotEmpty.into());
        }
    }
    // Records now change within one revision, so members would hash different ones.
    store.table.delete(HASH_CHECK);
    let revision = store.header.revision.max(1);
    history::reset(store, revision);
    store.header.is_importing = true;
    Ok(Progress {
        id,
        next_sequence: 0,
        revision: revision + 1,
    })
}

/// Applies an event, and returns its revision.
fn write(store: &mut Store<'_>, event: Event, now_ms: u64) -> Result<u64, StateError> {
    let is_put = event.r#type() == EventType::Put;
    let kv = event.kv.expect("the step is valid");
    // The lease has ended in the source, unless a later step describes it.
    if is_put && kv.lease != 0 && Lease::read(store.table, kv.lease)?.is_none() {
        Lease {
            id: kv.lease,
            ..Lease::default()
        }
        .insert(store, now_ms);
    }
    let record = Record {
        create_revision: kv.create_revision.cast_unsigned(),
        mod_revision: kv.mod_revision.cast_unsigned(),
        version: kv.version.cast_unsigned(),
        value: kv.value,
        lease: kv.lease,
    };
    let change = Change {
        revision: record.mod_revision,
        stored: is_put.then(|| record.to_bytes()),
        previous: store.table.get(&record_key(&kv.key))?,
        key: kv.key,
    };
    write_records(store, &[change])?;
    Ok(record.mod_revision)
}
