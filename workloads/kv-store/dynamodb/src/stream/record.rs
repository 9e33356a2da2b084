//! A stream record, as it is stored and as `GetRecords` returns it.

use bytes::Bytes;
use prost::Message;
use quorate_kv_store_core::api::Operation;
use quorate_kv_store_core::changelog::Position;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::iterator::sequence_number;
use crate::error::{Error, Result};
use crate::layout;
use crate::table::Table;
use crate::table::stream::{RETENTION_MS, Shard, Stream, View};
use crate::value::{Item, codec, item_size};

#[derive(prost::Message)]
struct StoredRecord {
    #[prost(enumeration = "Event", tag = "1")]
    event: i32,
    #[prost(uint64, tag = "2")]
    created_at_ms: u64,
    #[prost(bytes = "bytes", tag = "3")]
    keys: Bytes,
    #[prost(bytes = "bytes", optional, tag = "4")]
    old: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "5")]
    new: Option<Bytes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
enum Event {
    Insert = 0,
    Modify = 1,
    Remove = 2,
    Expire = 3,
}

/// The operation that records a write, if the table has a stream and the item has changed.
pub fn append(
    table: &Table,
    key: &[u8],
    old: Option<&Item>,
    new: Option<&Item>,
    is_expiry: bool,
    now_ms: u64,
) -> Option<Operation> {
    let stream = table.open_stream().filter(|_| old != new)?;
    let event = match (old, new) {
        (None, _) => Event::Insert,
        (_, Some(_)) => Event::Modify,
        _ if is_expiry => Event::Expire,
        _ => Event::Remove,
    };
    let keys = old
        .or(new)?
        .iter()
        .filter(|(name, _)| table.key.contains(name));
    let keys = keys
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    let shows = |view| stream.view == view || stream.view == View::NewAndOldImages;
    let record = StoredRecord {
        event: event.into(),
        created_at_ms: now_ms,
        keys: codec::encode(&keys),
        old: old.filter(|_| shows(View::OldImage)).map(codec::encode),
        new: new.filter(|_| shows(View::NewImage)).map(codec::encode),
    };
    let log = stream.log(stream.shard_of(layout::partition_hash(key)));
    Some(log.append(
        key,
        record.encode_to_vec().into(),
        Some(record.created_at_ms + RETENTION_MS),
    ))
}

/// The API's `Record`.
#[derive(Serialize)]
pub struct Record {
    dynamodb: StreamRecord,
    #[serde(flatten)]
    envelope: Json,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct StreamRecord {
    approximate_creation_date_time: u64,
    keys: Item,
    #[serde(skip_serializing_if = "Option::is_none")]
    old_image: Option<Item>,
    #[serde(skip_serializing_if = "Option::is_none")]
    new_image: Option<Item>,
    sequence_number: String,
    size_bytes: usize,
    stream_view_type: View,
}

impl Record {
    pub fn decode(stream: &Stream, shard: Shard, position: Position, entry: Bytes) -> Result<Self> {
        let stored = StoredRecord::decode(entry).map_err(Error::internal)?;
        let event = Event::try_from(stored.event).map_err(Error::internal)?;
        let name = match event {
            Event::Insert => "INSERT",
            Event::Modify => "MODIFY",
            Event::Remove | Event::Expire => "REMOVE",
        };
        let mut envelope = json!({
            "awsRegion": "us-east-1",
            "eventID": format!("{:016x}{position:016x}", stream.id ^ u64::from(shard.0)),
            "eventName": name,
            "eventSource": "aws:dynamodb",
            "eventVersion": "1.1",
        });
        if event == Event::Expire {
            envelope["userIdentity"] =
                json!({ "PrincipalId": "dynamodb.amazonaws.com", "Type": "Service" });
        }
        let keys = codec::decode(&stored.keys)?;
        let old_image = stored.old.as_deref().map(codec::decode).transpose()?;
        let new_image = stored.new.as_deref().map(codec::decode).transpose()?;
        let dynamodb = StreamRecord {
            approximate_creation_date_time: stored.created_at_ms / 1000,
            sequence_number: sequence_number(shard, position),
            size_bytes: old_image
                .iter()
                .chain(&new_image)
                .chain([&keys])
                .map(item_size)
                .sum(),
            stream_view_type: stream.view,
            keys,
            old_image,
            new_image,
        };
        Ok(Self { dynamodb, envelope })
    }
}
