//! `DescribeStreamSize` and `TrimStream`, which AWS does not have. `quorate kv` calls them.

use bytes::Bytes;
use quorate_kv_store_core::api::{Operation, ReadLevel};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::catalog::Catalog;
use crate::error::Result;
use crate::layout;
use crate::params::Params;
use crate::store::Store;
use crate::stream::registry;
use crate::table::stream::{RETENTION_MS, Shard};

/// The operations whose target begins with `Quorate_20120810`.
pub const OPERATIONS: [&str; 2] = ["DescribeStreamSize", "TrimStream"];
const PAGE_RECORDS: u32 = 1000;

/// Where a trim continues.
#[derive(Serialize, Deserialize)]
struct Cursor {
    /// Records up to this time are deleted. It is fixed, so that a trim ends while clients write.
    until_ms: u64,
    shard: Shard,
    key: Vec<u8>,
}

/// The size of one replica of a stream's records, before compression.
pub async fn describe_stream_size(store: &dyn Store, mut params: Params) -> Result<Json> {
    let arn = params.text("StreamArn")?;
    params.finish()?;
    let stream = registry::get(store, &arn).await?.stream;
    let mut bytes = 0;
    for shard in stream.shards() {
        bytes += store.measure(stream.log(shard).entries()).await?;
    }
    Ok(json!({ "SizeBytes": bytes }))
}

/// Deletes one page of old records. It only deletes, so it works on a full disk.
pub async fn trim_stream(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let store = &*catalog.store;
    let arn = params.text("StreamArn")?;
    let seconds = params.required("OlderThanSeconds", Params::optional::<u64>)?;
    let cursor = params.optional::<Cursor>("Cursor")?;
    params.finish()?;
    let Cursor {
        until_ms,
        shard,
        key,
    } = cursor.unwrap_or_else(|| Cursor {
        until_ms: catalog
            .runtime
            .wall_ms()
            .saturating_sub(seconds.saturating_mul(1000)),
        shard: Shard::ROOT,
        key: Vec::new(),
    });

    let stream = registry::get(store, &arn).await?.stream;
    let mut scan = layout::scan(stream.log(shard).entries(), PAGE_RECORDS);
    scan.start = scan.start.max(Bytes::from(key));
    let page = store.scan(&scan, ReadLevel::Strong).await?;
    let is_old = |expires_at_ms: u64| expires_at_ms.saturating_sub(RETENTION_MS) <= until_ms;
    // Deleting beyond a newer record would leave a gap, which hides that record from readers.
    let old = (page.items.iter()).take_while(|it| it.expires_at_ms.is_some_and(is_old));
    let deletes = Vec::from_iter(old.map(|it| Operation::delete(it.key.clone())));
    let count = deletes.len();
    if count > 0 {
        store.commit(deletes, None).await?;
    }

    let next = match page.resume.filter(|_| count == page.items.len()) {
        Some(key) => Some((shard, key.to_vec())),
        // A parent has a lower number than its children, and older records.
        None => (stream.shards().filter(|it| *it > shard).min()).map(|it| (it, Vec::new())),
    };
    let cursor = next.map(|(shard, key)| Cursor {
        until_ms,
        shard,
        key,
    });
    Ok(json!({ "DeletedRecords": count, "Cursor": cursor }))
}
