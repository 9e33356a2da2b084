//! Leases: grant, renewal, and the keys attached to them.

use bytes::Bytes;
use quorate_etcd_proto::{EtcdError, LeaseTimeToLiveResponse};
use quorate_store::StateError;

use crate::error::KvError;
use crate::layout::{DEADLINES, LEASE_KEYS, LEASES, numbered_key, prefix_end};
use crate::lessor::{Lessor, TICK_INTERVAL_MS};
use crate::planted::planted;
use crate::store::Store;
use crate::table::{Rows, corrupt, load, save};

/// The longest TTL, as in etcd.
pub const MAX_TTL_SECONDS: u64 = 9_000_000_000;
/// Under a new leader, a lease lasts at least for its TTL or this time, whichever is shorter.
const MAX_GRACE_MS: u64 = 30_000;

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Lease {
    #[prost(sfixed64, tag = "1")]
    pub id: i64,
    /// The granted TTL in seconds. With 0, the lease has ended, and ticks delete its keys.
    #[prost(uint64, tag = "2")]
    pub ttl: u64,
    /// On the lease clock.
    #[prost(uint64, tag = "3")]
    pub deadline_ms: u64,
    /// Its time in the deadline index. A renewal leaves that entry, and a tick moves it when due.
    #[prost(uint64, tag = "4")]
    pub due_ms: u64,
    /// Whether a `/kv` write made it for its TTL. It then ends with its last key.
    #[prost(bool, tag = "5")]
    pub is_implicit: bool,
}

impl Lease {
    pub(crate) fn read(rows: &dyn Rows, id: i64) -> Result<Option<Self>, StateError> {
        load(rows, &row_key(id))
    }

    /// A lease that has not ended.
    pub(crate) fn live(rows: &dyn Rows, id: i64) -> Result<Option<Self>, StateError> {
        Ok(Self::read(rows, id)?.filter(|lease| lease.ttl > 0))
    }

    /// A lease that another row refers to.
    pub(crate) fn referenced(rows: &dyn Rows, id: i64) -> Result<Self, StateError> {
        Self::read(rows, id)?.ok_or_else(|| corrupt(format!("lease {id:x} is missing")))
    }

    pub(crate) fn insert(mut self, store: &mut Store<'_>, deadline_ms: u64) {
        (self.deadline_ms, self.due_ms) = (deadline_ms, deadline_ms);
        save(store.table, &row_key(self.id), &self);
        store.table.put(&self.index_key(), Bytes::new());
        store.header.leases += 1;
    }

    pub(crate) fn remove(&self, store: &mut Store<'_>) {
        store.table.delete(&row_key(self.id));
        store.table.delete(&self.index_key());
        store.header.leases -= 1;
    }

    pub(crate) fn reschedule(self, store: &mut Store<'_>, deadline_ms: u64) {
        self.remove(store);
        self.insert(store, deadline_ms);
    }

    /// The deadline, with time for the client to find a new leader.
    pub(crate) fn expires_ms(&self, lessor: &Lessor) -> u64 {
        if planted!(NoLeaseGrace) {
            return self.deadline_ms;
        }
        let deadline_ms = if planted!(ExpiryIgnoresRenewal) {
            self.due_ms
        } else {
            self.deadline_ms
        };
        deadline_ms.max(lessor.grace_start_ms + MAX_GRACE_MS.min(self.ttl * 1000))
    }

    fn index_key(&self) -> Vec<u8> {
        numbered_key(DEADLINES, self.due_ms, &self.id.to_be_bytes())
    }
}

fn row_key(id: i64) -> Vec<u8> {
    numbered_key(LEASES, id.cast_unsigned(), &[])
}

fn attachment_key(id: i64, key: &[u8]) -> Vec<u8> {
    numbered_key(LEASE_KEYS, id.cast_unsigned(), key)
}

/// Creates a lease and returns its ID. With `id` 0, one is generated.
pub(crate) fn grant(
    store: &mut Store<'_>,
    mut id: i64,
    ttl: u64,
    is_implicit: bool,
) -> Result<i64, KvError> {
    assert!(ttl > 0);
    if ttl > MAX_TTL_SECONDS {
        return Err(EtcdError::LeaseTtlTooLarge.into());
    }
    if id != 0 && Lease::read(store.table, id)?.is_some() {
        return Err(EtcdError::LeaseExist.into());
    }
    let mut lessor = Lessor::read(store.table)?;
    while id == 0 {
        // The log index jumps at a restore, so IDs that were issued after the backup do not recur.
        lessor.last_id = (lessor.last_id + 1).max((1 << 62) + store.entry.index.cast_signed());
        if Lease::read(store.table, lessor.last_id)?.is_none() {
            id = lessor.last_id;
        }
    }
    // Without leases there are no ticks, so the clock has stopped.
    if store.header.leases == 0 {
        lessor.tick(store);
    }
    lessor.write(store);
    let deadline_ms = lessor.now_ms(store) + ttl * 1000;
    Lease {
        id,
        ttl,
        is_implicit,
        ..Lease::default()
    }
    .insert(store, deadline_ms);
    Ok(id)
}

/// Restarts the leases' TTLs and returns them; 0 for a lease that has ended.
pub(crate) fn renew(store: &mut Store<'_>, ids: &[i64]) -> Result<Vec<i64>, StateError> {
    let now_ms = Lessor::read(store.table)?.now_ms(store);
    let renew = |id: &i64| {
        let Some(mut lease) = Lease::live(store.table, *id)? else {
            return Ok(0);
        };
        lease.deadline_ms = now_ms + lease.ttl * 1000;
        save(store.table, &row_key(*id), &lease);
        Ok(lease.ttl.cast_signed())
    };
    ids.iter().map(renew).collect()
}

pub(crate) fn attach(store: &mut Store<'_>, id: i64, key: &[u8]) {
    store.table.put(&attachment_key(id, key), Bytes::new());
}

pub(crate) fn detach(store: &mut Store<'_>, id: i64, key: &[u8]) -> Result<(), StateError> {
    if planted!(PutKeepsOldLease) && store.table.get(&crate::layout::record_key(key))?.is_some() {
        return Ok(());
    }
    store.table.delete(&attachment_key(id, key));
    Ok(())
}

/// Ends an implicit lease that has lost its last key.
pub(crate) fn end_if_unused(store: &mut Store<'_>, id: i64) -> Result<(), StateError> {
    let lease = Lease::referenced(store.table, id)?;
    if lease.is_implicit || planted!(GrantedLeaseEndsWithLastKey) {
        let mut has_keys = false;
        keys(store.table, id, &mut |_| {
            has_keys = true;
            false
        })?;
        if !has_keys {
            lease.remove(store);
        }
    }
    Ok(())
}

/// Visits a lease's keys in order, until `visit` returns false.
pub(crate) fn keys(
    rows: &dyn Rows,
    id: i64,
    visit: &mut dyn FnMut(&[u8]) -> bool,
) -> Result<(), StateError> {
    let start = attachment_key(id, &[]);
    let end = prefix_end(&start).expect("the first byte is below 255");
    rows.scan(&start, &end, &mut |key, _| visit(&key[start.len()..]))
}

/// A lease's remaining seconds, rounded down; -1 if it has ended.
pub(crate) fn time_to_live(
    rows: &dyn Rows,
    id: i64,
    with_keys: bool,
) -> Result<LeaseTimeToLiveResponse, StateError> {
    let mut response = LeaseTimeToLiveResponse {
        id,
        ttl: -1,
        ..Default::default()
    };
    let Some(lease) = Lease::live(rows, id)? else {
        return Ok(response);
    };
    let lessor = Lessor::read(rows)?;
    // A reader knows the clock only as of the last tick, so it assumes that the next is due.
    let remaining_ms = lease
        .expires_ms(&lessor)
        .saturating_sub(lessor.ticked_ms + TICK_INTERVAL_MS);
    response.ttl = (remaining_ms / 1000).min(lease.ttl - 1).cast_signed();
    response.granted_ttl = lease.ttl.cast_signed();
    if with_keys {
        keys(rows, id, &mut |key| {
            response.keys.push(Bytes::copy_from_slice(key));
            true
        })?;
    }
    Ok(response)
}
