//! The TTL timers of tables with a stream.
//!
//! A range deletes an expired key on its own, and cannot append to a shard in another range. So
//! these tables' items have a timer instead of an expiry time, and a job deletes them with an
//! ordinary write. A timer can be stale: the item decides whether it has expired.

use std::ops::Range;

use bytes::Bytes;
use quorate_kv_store_core::api::{Operation, ReadLevel};
use quorate_kv_store_core::keys::dynamodb::TIMERS;
use quorate_kv_store_core::keys::{Class, prefix_end};

use crate::error::{Error, Result};
use crate::layout::{self, SpaceId};
use crate::store::Store;
use crate::table::Table;

const SECTION: [u8; 2] = [Class::DynamoDb as u8, TIMERS];

/// A timer's key. Its value is the table's name.
pub struct Timer {
    pub table: SpaceId,
    pub at_ms: u64,
    pub item: Bytes,
}

impl Timer {
    pub fn decode(key: &Bytes) -> Result<Self> {
        let fields = || {
            let (table, rest) = key.strip_prefix(&SECTION)?.split_first_chunk()?;
            let (at_ms, item) = rest.split_first_chunk()?;
            Some(Self {
                table: SpaceId::from_be_bytes(*table),
                at_ms: u64::from_be_bytes(*at_ms),
                item: key.slice_ref(item),
            })
        };
        fields().ok_or_else(|| Error::internal("A TTL timer is corrupt"))
    }
}

/// The prefix of a table's timers.
pub fn prefix(table: SpaceId) -> Vec<u8> {
    [&SECTION[..], &table.to_be_bytes()].concat()
}

fn key(table: SpaceId, at_ms: u64, item: &[u8]) -> Bytes {
    [&prefix(table)[..], &at_ms.to_be_bytes(), item]
        .concat()
        .into()
}

/// The keys of a table's timers that are due.
pub fn due(table: SpaceId, now_ms: u64) -> Range<Bytes> {
    prefix(table).into()..key(table, now_ms + 1, &[])
}

/// The operations that replace an item's timer.
pub fn replace(
    table: &Table,
    item: &[u8],
    old_ms: Option<u64>,
    new_ms: Option<u64>,
) -> impl Iterator<Item = Operation> {
    let key = |at_ms| key(table.key.id, at_ms, item);
    let delete = old_ms
        .filter(|_| old_ms != new_ms)
        .map(|at_ms| Operation::delete(key(at_ms)));
    // An unchanged time is written too, because the item may be older than the stream.
    let put = new_ms.map(|at_ms| Operation::put(key(at_ms), table.name.clone().into()));
    delete.into_iter().chain(put)
}

/// The ID and the name of each table whose first timer is due.
pub async fn due_tables(store: &dyn Store, now_ms: u64) -> Result<Vec<(SpaceId, String)>> {
    let mut scan = layout::scan(layout::with_prefix(&SECTION), 1);
    let mut tables = Vec::new();
    // A local read does not wake an idle range.
    while let Some(first) = store
        .scan_up_to(scan.clone(), ReadLevel::Local)
        .await?
        .pop()
    {
        let timer = Timer::decode(&first.key)?;
        if timer.at_ms <= now_ms {
            let name = str::from_utf8(&first.value).map_err(Error::internal)?;
            tables.push((timer.table, name.to_owned()));
        }
        scan.start = prefix_end(&prefix(timer.table));
    }
    Ok(tables)
}
