//! The streams by table and label. A stream stays here for a day after its table has dropped it.

use bytes::Bytes;
use quorate_kv_store_core::api::{Operation, ReadLevel};
use quorate_kv_store_core::keys::successor;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result, reject};
use crate::layout;
use crate::store::Store;
use crate::table::description::ARN_PREFIX;
use crate::table::stream::{RETENTION_MS, Shard, Stream};
use crate::table::{KeySchema, Table};

/// A stream, with what its readers need to know of its table.
#[derive(Serialize, Deserialize)]
pub struct Registered {
    pub table: String,
    pub key: KeySchema,
    pub stream: Stream,
}

impl Registered {
    pub fn arn(&self) -> String {
        format!("{ARN_PREFIX}{}/stream/{}", self.table, self.stream.label())
    }

    /// The shards that may still have records, in the order of their IDs.
    pub fn shards(&self, now_ms: u64) -> Vec<(String, Shard)> {
        let is_retained = |shard: &Shard| {
            self.stream
                .closed_at_ms(*shard)
                .is_none_or(|at_ms| now_ms < at_ms + RETENTION_MS)
        };
        let retained = self.stream.shards().filter(is_retained);
        let mut shards: Vec<_> = retained
            .map(|shard| (self.stream.shard_id(shard), shard))
            .collect();
        shards.sort();
        shards
    }

    pub fn shard(&self, id: &str, now_ms: u64) -> Result<Shard> {
        let found = self
            .shards(now_ms)
            .into_iter()
            .find(|(other, _)| other == id);
        Ok(found
            .ok_or_else(|| Error::not_found(format!("Shard: {id}")))?
            .1)
    }
}

/// The operations that must commit with a table's definition, if its open stream was `before`.
pub fn on_change(before: Option<&Stream>, table: &Table, now_ms: u64) -> Vec<Operation> {
    let Some(stream) = table
        .stream
        .as_ref()
        .filter(|_| table.open_stream() != before)
    else {
        return Vec::new();
    };
    let expires_at_ms = Some(now_ms + RETENTION_MS);
    let registered = Registered {
        table: table.name.clone(),
        key: table.key.clone(),
        stream: stream.clone(),
    };
    let save = Operation::write(
        layout::stream(&table.name, &stream.label()),
        Some(layout::encode_record(&registered)),
        expires_at_ms.filter(|_| !stream.is_open()),
    );
    let were_open = before.into_iter().flat_map(Stream::open_shards);
    were_open
        .filter(|shard| stream.closed_at_ms(*shard).is_some())
        .map(|shard| stream.log(shard).seal(expires_at_ms))
        .chain([save])
        .collect()
}

pub async fn get(store: &dyn Store, arn: &str) -> Result<Registered> {
    let record = store.get(key_of(arn)?, ReadLevel::Strong).await?;
    layout::decode_record(
        &record
            .ok_or_else(|| Error::not_found(format!("Stream: {arn}")))?
            .value,
    )
}

/// Up to `limit` streams of one table or of all, in order.
pub async fn list(
    store: &dyn Store,
    table: Option<&str>,
    after_arn: Option<&str>,
    limit: u32,
) -> Result<Vec<Registered>> {
    let prefix = table.map_or_else(layout::streams, |table| layout::stream(table, ""));
    let mut scan = layout::scan(layout::with_prefix(&prefix), limit);
    if let Some(arn) = after_arn {
        scan.start = scan.start.max(successor(&key_of(arn)?));
    }
    let records = store.scan_up_to(scan, ReadLevel::Strong).await?;
    records
        .iter()
        .map(|record| layout::decode_record(&record.value))
        .collect()
}

fn key_of(arn: &str) -> Result<Bytes> {
    let resource = arn
        .strip_prefix("arn:")
        .and_then(|it| it.split_once(":table/"));
    let Some((table, label)) = resource.and_then(|(_, it)| it.split_once("/stream/")) else {
        reject!("Invalid StreamArn: {arn}");
    };
    Ok(layout::stream(table, label))
}
