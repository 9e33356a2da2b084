//! `ListStreams`, `DescribeStream`, `GetShardIterator` and `GetRecords`.

use futures::future::try_join_all;
use quorate_kv_store_core::api::ReadLevel;
use quorate_kv_store_core::changelog::{Changelog, LogPage, Position, Trimmed};
use serde_json::{Value as Json, json};

use crate::body::print_with;
use crate::catalog::Catalog;
use crate::error::{Error, Result, reject};
use crate::layout::PAGE_BYTES;
use crate::params::Params;
use crate::planted::planted;
use crate::store::Store;
use crate::stream::iterator::{self, ShardIterator, sequence_number};
use crate::stream::record::Record;
use crate::stream::registry;
use crate::table::description::key_schema;
use crate::table::stream::{Shard, Stream, StreamStatus};

/// The operations whose target begins with `DynamoDBStreams_20120810`.
pub const OPERATIONS: [&str; 4] = [
    "ListStreams",
    "DescribeStream",
    "GetShardIterator",
    "GetRecords",
];
const MAX_LISTED: u32 = 100;
const MAX_RECORDS: u32 = 1000;
/// Every shard's `StartingSequenceNumber`. No record has this position.
const START: Position = 0;

pub async fn list_streams(store: &dyn Store, mut params: Params) -> Result<Json> {
    let table = params
        .has("TableName")
        .then(|| params.table_name())
        .transpose()?;
    let limit = list_limit(&mut params)?;
    let after = params.optional::<String>("ExclusiveStartStreamArn")?;
    params.finish()?;
    let streams =
        registry::list(store, table.as_deref(), after.as_deref(), limit as u32 + 1).await?;
    let listed = streams.iter().take(limit).map(|it| {
        json!({ "StreamArn": it.arn(), "StreamLabel": it.stream.label(), "TableName": it.table })
    });
    let mut response = json!({ "Streams": Json::from_iter(listed) });
    if streams.len() > limit {
        response["LastEvaluatedStreamArn"] = streams[limit - 1].arn().into();
    }
    Ok(response)
}

pub async fn describe_stream(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let store = &*catalog.store;
    let arn = params.text("StreamArn")?;
    let limit = list_limit(&mut params)?;
    let after = params.optional::<String>("ExclusiveStartShardId")?;
    let parent = params
        .object("ShardFilter")?
        .map(filtered_parent)
        .transpose()?;
    params.finish()?;

    let registered = registry::get(store, &arn).await?;
    let stream = &registered.stream;
    let mut shards = registered.shards(catalog.runtime.wall_ms());
    shards.retain(|(id, shard)| {
        Some(id) > after.as_ref()
            && (parent.is_none() || parent == shard.parent().map(|it| stream.shard_id(it)))
    });
    let listed: Vec<_> = shards
        .iter()
        .take(limit)
        .map(|(_, shard)| describe_shard(store, stream, *shard))
        .collect();
    let listed = try_join_all(listed).await?;
    let status = match stream.status {
        StreamStatus::Enabling => "ENABLING",
        StreamStatus::Enabled => "ENABLED",
        StreamStatus::Disabled { .. } => "DISABLED",
    };
    let mut description = json!({
        "StreamArn": registered.arn(),
        "StreamLabel": stream.label(),
        "StreamStatus": status,
        "StreamViewType": stream.view,
        "CreationRequestDateTime": stream.created_at_ms as f64 / 1000.0,
        "TableName": registered.table,
        "KeySchema": key_schema(&registered.key),
        "Shards": listed,
    });
    if shards.len() > limit {
        description["LastEvaluatedShardId"] = shards[limit - 1].0.as_str().into();
    }
    Ok(json!({ "StreamDescription": description }))
}

async fn describe_shard(store: &dyn Store, stream: &Stream, shard: Shard) -> Result<Json> {
    let mut range = json!({ "StartingSequenceNumber": sequence_number(shard, START) });
    if stream.closed_at_ms(shard).is_some() {
        let last = last_position(store, stream.log(shard)).await?;
        range["EndingSequenceNumber"] = sequence_number(shard, last).into();
    }
    let mut description =
        json!({ "ShardId": stream.shard_id(shard), "SequenceNumberRange": range });
    if let Some(parent) = shard.parent() {
        description["ParentShardId"] = stream.shard_id(parent).into();
    }
    Ok(description)
}

pub async fn get_shard_iterator(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let store = &*catalog.store;
    let arn = params.text("StreamArn")?;
    let shard_id = params.text("ShardId")?;
    let kind = params.text("ShardIteratorType")?;
    let number = params.optional::<String>("SequenceNumber")?;
    params.finish()?;

    let registered = registry::get(store, &arn).await?;
    let shard = registered.shard(&shard_id, catalog.runtime.wall_ms())?;
    let log = registered.stream.log(shard);
    let position = number
        .map(|it| iterator::position(shard, &it))
        .transpose()?;
    let after = match (kind.as_str(), position) {
        ("TRIM_HORIZON", None) => None,
        ("LATEST", None) => Some(last_position(store, log).await?),
        // The start means the oldest record that is left. Advertising that record's own number would
        // not do: in a busy stream, it expires before the consumer can ask for it.
        ("AT_SEQUENCE_NUMBER" | "AFTER_SEQUENCE_NUMBER", Some(START)) => None,
        ("AT_SEQUENCE_NUMBER", Some(position)) => Some(position.saturating_sub(1)),
        ("AFTER_SEQUENCE_NUMBER", Some(position)) => Some(position),
        (_, None) => reject!("The ShardIteratorType {kind} needs a SequenceNumber"),
        (_, Some(_)) => reject!("The ShardIteratorType {kind} takes no SequenceNumber"),
    };
    if position.is_some_and(|it| it != START) {
        // Reports a trimmed position at once.
        read(store, log, after, 1, None).await?;
    }
    let iterator = ShardIterator {
        arn: registered.arn(),
        shard_id,
        after,
        issued_at_ms: catalog.runtime.wall_ms(),
    };
    Ok(json!({ "ShardIterator": iterator.encode() }))
}

pub async fn get_records(
    catalog: &Catalog,
    mut params: Params,
    bound: Option<usize>,
) -> Result<Vec<u8>> {
    let store = &*catalog.store;
    let text = params.text("ShardIterator")?;
    let limit = params.optional("Limit")?.unwrap_or(MAX_RECORDS);
    params.finish()?;
    let iterator = ShardIterator::decode(&text, catalog.runtime.wall_ms())?;

    let registered = registry::get(store, &iterator.arn).await?;
    let shard = registered.shard(&iterator.shard_id, catalog.runtime.wall_ms())?;
    let stream = &registered.stream;
    let log = stream.log(shard);
    let is_closed = stream.closed_at_ms(shard).is_some();
    if planted!(LastPageSkipsBarrier) {
        // The log is read at once.
    } else if is_closed {
        // An append that prepared before the seal may still follow it.
        store.scan_up_to(log.barrier(), ReadLevel::Strong).await?;
    }
    let page = read(store, log, iterator.after, limit, bound).await?;
    let records = page
        .entries
        .into_iter()
        .map(|(position, entry)| Record::decode(stream, shard, position, entry));
    let records = records.collect::<Result<Vec<_>>>()?;
    let mut rest = json!({});
    if !(is_closed && page.is_at_head) {
        let next = ShardIterator {
            after: page.after,
            issued_at_ms: catalog.runtime.wall_ms(),
            ..iterator
        };
        rest["NextShardIterator"] = next.encode().into();
    }
    Ok(print_with("Records", Some(records), rest))
}

async fn read(
    store: &dyn Store,
    log: Changelog,
    after: Option<Position>,
    limit: u32,
    bound: Option<usize>,
) -> Result<LogPage> {
    let mut scan = log.scan(after, limit, PAGE_BYTES);
    let page = loop {
        let page = store.scan_within(&scan, ReadLevel::Strong, bound).await?;
        match page.resume {
            // The ranges of expired records stay until they have merged.
            Some(resume) if page.items.is_empty() => scan.resume_at(resume),
            _ => break page,
        }
    };
    let after = if planted!(TrimNotReported) && !page.items.is_empty() {
        None
    } else {
        after
    };
    Changelog::read(after, page).map_err(|Trimmed| {
        Error::new(
            "TrimmedDataAccessException",
            "The next record has been deleted: it was older than 24 hours, or the stream was trimmed",
        )
    })
}

/// A position at or after the records of all acknowledged writes.
async fn last_position(store: &dyn Store, log: Changelog) -> Result<Position> {
    store.scan_up_to(log.barrier(), ReadLevel::Strong).await?;
    let head = store.get(log.head_key(), ReadLevel::Strong).await?;
    Ok(Changelog::last_position(head.as_ref()))
}

fn list_limit(params: &mut Params) -> Result<usize> {
    let limit = params.optional::<u32>("Limit")?;
    Ok(limit.map_or(MAX_LISTED, |it| it.min(MAX_LISTED)) as usize)
}

fn filtered_parent(mut filter: Params) -> Result<String> {
    filter.text("Type")?;
    let parent = filter.text("ShardId")?;
    filter.finish()?;
    Ok(parent)
}
