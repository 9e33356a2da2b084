//! Encodes pairs and events without decoding them. A stored record is a `KeyValue` without its key.

use bytes::Bytes;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};
use quorate_etcd_proto::event::EventType;
use quorate_etcd_proto::{Event, KeyValue, WatchResponse};
use quorate_grpc::unary::{PREFIX, prefix};
use quorate_raft_cluster_core::Change;

/// The size at which output is handed to the connection.
pub const CHUNK_BYTES: usize = 64 << 10;

/// The most that an event and a `WatchResponse` take besides their pairs.
const EVENT_OVERHEAD_BYTES: usize = 20;
const RESPONSE_OVERHEAD_BYTES: usize = 64;

/// The field numbers of `KeyValue.key`, `RangeResponse.kvs`, `Event` and `WatchResponse.events`.
const KEY: u32 = 1;
pub const KVS: u32 = 2;
const KV: u32 = 2;
const PREV_KV: u32 = 3;
const EVENTS: u32 = 11;
/// The field number of `LeaseTimeToLiveResponse.keys`.
pub const LEASE_KEYS: u32 = 5;

/// The length of what [`put_pair`] appends.
pub fn pair_len(key: &[u8], stored: &[u8]) -> usize {
    field_len(field_len(key.len()) + stored.len())
}

/// Appends a `KeyValue` as a field.
pub fn put_pair(out: &mut Vec<u8>, field: u32, key: &[u8], stored: &[u8]) {
    begin_field(out, field, field_len(key.len()) + stored.len());
    put_bytes(out, KEY, key);
    out.extend_from_slice(stored);
}

/// Appends bytes as a field.
pub fn put_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    begin_field(out, field, bytes.len());
    out.extend_from_slice(bytes);
}

/// An estimate of what [`put_watch_response`] appends for these changes.
pub fn events_len(changes: &[Change], with_previous: bool) -> usize {
    let events = changes.iter().map(|change| {
        let stored = change.stored.as_deref().unwrap_or_default();
        let previous = change.previous.as_ref().filter(|_| with_previous);
        EVENT_OVERHEAD_BYTES
            + pair_len(&change.key, stored)
            + previous.map_or(0, |it| pair_len(&change.key, it))
    });
    RESPONSE_OVERHEAD_BYTES + events.sum::<usize>()
}

/// Appends a gRPC message: `response`, with an event for each change.
pub fn put_watch_response(out: &mut Vec<u8>, response: &WatchResponse, changes: &[Change]) {
    let start = out.len();
    out.extend_from_slice(&prefix(0));
    response.encode_raw(out);
    for Change {
        revision,
        key,
        stored,
        previous,
    } in changes
    {
        let length = |record: &Option<Bytes>| record.as_ref().map_or(0, |it| pair_len(key, it));
        let mut event = Event::default();
        if stored.is_none() {
            event.set_type(EventType::Delete);
            event.kv = Some(KeyValue {
                key: key.clone(),
                mod_revision: *revision as i64,
                ..KeyValue::default()
            });
        }
        begin_field(
            out,
            EVENTS,
            event.encoded_len() + length(stored) + length(previous),
        );
        event.encode_raw(out);
        for (field, record) in [(KV, stored), (PREV_KV, previous)] {
            if let Some(record) = record {
                put_pair(out, field, key, record);
            }
        }
    }
    let length = out.len() - start - PREFIX;
    out[start..start + PREFIX].copy_from_slice(&prefix(length));
}

fn begin_field(out: &mut Vec<u8>, field: u32, length: usize) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
}

/// For field numbers below 16, which take one byte.
fn field_len(length: usize) -> usize {
    1 + encoded_len_varint(length as u64) + length
}
