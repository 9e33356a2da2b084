//! The broker's `/topics/{topic}/records` HTTP route. Each partition is read in a separate job, so that Kafka clients are not
//! blocked for long.

use std::sync::Arc;
use std::time::Duration;

use ::http::Uri;
use axum::extract::State;
use axum::{Extension, Json};
use bytes::Bytes;
use quorate_commit_log_core::cluster::acls::Operation;
use quorate_commit_log_core::{Access, Broker, ErrorCode, Millis, Offset, RecordPage};
use quorate_kafka::record_headers;
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, HttpError, bad_request, busy, internal};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use utoipa::ToSchema;

use super::auth::require;
use super::error::{moved, unavailable};
use super::memory::reserve_decoding;
use super::topics::no_topic;
use super::{Api, Name, name};
use crate::registry::{Decoded, Framed, Store, decode};

const PARTITION: &str = "partition";
const FROM: &str = "from";
const LIMIT: &str = "limit";
const DECODE: &str = "decode";

/// The default and the maximum of `limit`.
const DEFAULT_LIMIT: usize = 10;
const MAX_LIMIT: usize = 1000;
/// Limit on the batch bytes read, unless one batch is larger, and on the record bytes returned.
const MAX_BYTES: usize = 1 << 20;
/// How long a read waits for its turn.
const READ_QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
/// A longer key or value is truncated.
const MAX_SHOWN_BYTES: usize = 64 << 10;

#[derive(Serialize, ToSchema)]
pub struct Records {
    topic: String,
    /// The partitions that were read, in order, until the limit was reached.
    partitions: Vec<Partition>,
}

#[derive(Serialize, ToSchema)]
#[serde(untagged)]
#[schema(as = PartitionRecords)]
enum Partition {
    Here(LocalPartition),
    Elsewhere(RemotePartition),
}

#[derive(Serialize, ToSchema)]
struct LocalPartition {
    partition: usize,
    /// The committed offset range.
    #[schema(value_type = i64)]
    start: Offset,
    #[schema(value_type = i64)]
    end: Offset,
    records: Vec<Record>,
    /// The offset to continue from.
    #[schema(value_type = i64)]
    next: Offset,
    /// Records skipped because they cannot be decompressed.
    #[serde(skip_serializing_if = "is_zero")]
    unreadable: usize,
}

#[derive(Serialize, ToSchema)]
// Without this, a local partition would match both schemas.
#[serde(deny_unknown_fields)]
struct RemotePartition {
    partition: usize,
    /// The URL on the leader; absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Record {
    #[schema(value_type = i64)]
    offset: Offset,
    #[schema(value_type = i64)]
    timestamp: Millis,
    key: Option<Payload>,
    value: Option<Payload>,
    /// The full length of a truncated value.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_bytes: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    headers: Vec<RecordHeader>,
    /// The approximate length of headers that are omitted because they are too long or malformed.
    #[serde(skip_serializing_if = "Option::is_none")]
    omitted_header_bytes: Option<usize>,
    /// With `decode=true`, if the key begins with a schema ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_key: Option<Decoded>,
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_value: Option<Decoded>,
}

#[derive(Serialize, ToSchema)]
struct RecordHeader {
    key: Payload,
    value: Option<Payload>,
}

/// A key or a value.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(
    untagged,
    expecting = "a key or value must be a string, or an object with the field base64"
)]
pub enum Payload {
    Text(String),
    Binary { base64: Base64 },
}

impl Payload {
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Binary { base64 } => &base64.0,
        }
    }

    /// Uses text for UTF-8 without control characters other than line ends and tabs, and base64 otherwise.
    pub fn of(bytes: &[u8]) -> Self {
        Self::truncated(bytes, MAX_SHOWN_BYTES)
    }

    /// Like [`Self::of`], without truncation.
    pub fn whole(bytes: &[u8]) -> Self {
        Self::truncated(bytes, usize::MAX)
    }

    fn truncated(bytes: &[u8], max_bytes: usize) -> Self {
        let shown = &bytes[..bytes.len().min(max_bytes)];
        let text = match std::str::from_utf8(shown) {
            Ok(text) => Some(text),
            // The truncation split a character.
            Err(error) if error.error_len().is_none() && shown.len() < bytes.len() => {
                std::str::from_utf8(&shown[..error.valid_up_to()]).ok()
            }
            Err(_) => None,
        };
        let is_readable = |text: &&str| {
            let mut letters = text.chars();
            letters.all(|letter| !letter.is_control() || "\n\r\t".contains(letter))
        };
        match text.filter(is_readable) {
            Some(text) => Self::Text(text.to_owned()),
            None => Self::Binary {
                base64: Base64(Bytes::copy_from_slice(shown)),
            },
        }
    }
}

/// The remaining response budget.
#[derive(Clone, Copy)]
struct ResponseBudget {
    records: usize,
    bytes: usize,
}

impl Record {
    fn of(offset: Offset, timestamp: Millis, key: Option<&[u8]>, value: Option<&[u8]>) -> Self {
        let length = value.map(<[u8]>::len);
        Self {
            offset,
            timestamp,
            key: key.map(Payload::of),
            value: value.map(Payload::of),
            value_bytes: length.filter(|length| *length > MAX_SHOWN_BYTES),
            headers: Vec::new(),
            omitted_header_bytes: None,
            decoded_key: None,
            decoded_value: None,
        }
    }

    /// Adds the headers, which take about `length` bytes of the encoded record. Returns their share
    /// of the response budget.
    fn add_headers(&mut self, encoded: &[u8], length: usize) -> usize {
        let headers = (length <= MAX_SHOWN_BYTES).then(|| record_headers(encoded));
        let Some(Ok(headers)) = headers else {
            self.omitted_header_bytes = Some(length);
            return 0;
        };
        let mut cost = 0;
        for (key, value) in headers {
            // An empty header takes memory too.
            cost += size_of::<RecordHeader>() + key.len() + value.map_or(0, <[u8]>::len);
            self.headers.push(RecordHeader {
                key: Payload::of(key),
                value: value.map(Payload::of),
            });
        }
        cost
    }
}

/// Decodes the keys and values that begin with a schema ID.
async fn decode_records(partitions: &mut [Partition], registry: &Store, access: Access) {
    let records = partitions.iter_mut().flat_map(|partition| match partition {
        Partition::Here(here) => &mut here.records[..],
        Partition::Elsewhere(_) => &mut [],
    });
    let (mut payloads, mut targets) = (Vec::new(), Vec::new());
    for record in records {
        let is_truncated = record.value_bytes.is_some();
        for (payload, is_truncated, target) in [
            (&record.key, false, &mut record.decoded_key),
            (&record.value, is_truncated, &mut record.decoded_value),
        ] {
            let payload = payload.as_ref();
            if let Some(framed) = payload.and_then(|it| Framed::parse(it.bytes(), is_truncated)) {
                payloads.push(framed);
                targets.push(target);
            }
        }
    }
    let decoded = decode(registry, access, payloads).await;
    for (target, decoded) in targets.into_iter().zip(decoded) {
        *target = Some(decoded);
    }
}

impl LocalPartition {
    /// Converts a page within the record limit and the budget. Also returns the remaining budget.
    fn of(
        partition: usize,
        page: &RecordPage,
        max: usize,
        mut budget: ResponseBudget,
    ) -> (Self, ResponseBudget) {
        let mut records = Vec::new();
        let page_end = page.encoded_records(|record, encoded| {
            if records.len() == max.min(budget.records) || budget.bytes == 0 {
                return false;
            }
            let parts = [record.key, record.value].into_iter().flatten();
            let length: usize = parts.clone().map(<[u8]>::len).sum();
            let shown: usize = parts.map(|part| part.len().min(MAX_SHOWN_BYTES)).sum();
            let mut record = Record::of(record.offset, record.timestamp, record.key, record.value);
            let headers = record.add_headers(encoded, encoded.len() - length);
            budget.bytes = budget.bytes.saturating_sub(shown + headers);
            records.push(record);
            true
        });
        budget.records -= records.len();
        let here = Self {
            partition,
            start: page.committed.start,
            end: page.committed.end,
            records,
            next: page_end.next,
            unreadable: page_end.unreadable,
        };
        (here, budget)
    }
}

/// The parsed query parameters.
struct Query {
    partition: Option<usize>,
    from: Option<usize>,
    limit: usize,
    decodes: bool,
}

impl Query {
    fn of(uri: &Uri) -> Result<Self, ApiError> {
        let given = Parameters::of(uri, &[PARTITION, FROM, LIMIT, DECODE])?;
        let limit = given.number(LIMIT)?.unwrap_or(DEFAULT_LIMIT);
        if !(1..=MAX_LIMIT).contains(&limit) {
            let message = format!("It must be 1 to {MAX_LIMIT}.");
            return Err(bad_request(LIMIT, message));
        }
        let decodes = match given.value(DECODE) {
            None | Some(b"false") => false,
            Some(b"true") => true,
            Some(_) => return Err(bad_request(DECODE, "It must be true or false.")),
        };
        Ok(Self {
            partition: given.number(PARTITION)?,
            from: given.number(FROM)?,
            limit,
            decodes,
        })
    }

    /// Checks that the requested partition exists.
    fn check(&self, partitions: usize) -> Result<(), ApiError> {
        match self.partition {
            Some(partition) if partition >= partitions => {
                let message = format!("The topic has {partitions} partitions, numbered from 0.");
                Err(bad_request(PARTITION, message))
            }
            _ => Ok(()),
        }
    }

    /// The same query for a single partition.
    fn path(&self, path: &str, partition: usize) -> String {
        let from = self.from.map(|from| format!("&{FROM}={from}"));
        let (from, limit) = (from.unwrap_or_default(), self.limit);
        let decode = if self.decodes { "&decode=true" } else { "" };
        format!("{path}?{PARTITION}={partition}{from}&{LIMIT}={limit}{decode}")
    }
}

/// Reads one or all partitions, from an offset or else their last records.
#[utoipa::path(
    get, path = "/topics/{topic}/records", operation_id = "read_records",
    params(
        ("topic" = String, Path, example = "orders"),
        ("partition" = Option<usize>, Query),
        ("from" = Option<u64>, Query, description = "The first offset"),
        ("limit" = Option<usize>, Query, minimum = 1, maximum = 1000),
        ("decode" = Option<bool>, Query, description = "Reads records with their registered schemas"),
    ),
    responses(
        (status = 200, description = "The records", body = Records),
        (status = 307, description = "Another broker has the data", headers(("Location" = String))),
    ),
)]
pub async fn records(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    Extension(registry): Extension<Arc<Store>>,
    uri: Uri,
    topic: Name,
) -> Result<Json<Records>, HttpError> {
    let topic = name(topic, "topic")?;
    require(
        access.topic(Operation::Read, &topic),
        "No ACL allows Read on the topic.",
    )?;
    let query = Query::of(&uri)?;
    let reads = if query.limit <= DEFAULT_LIMIT {
        &api.small_reads
    } else {
        &api.large_reads
    };
    let permit = timeout(READ_QUEUE_TIMEOUT, reads.acquire()).await;
    let _permit = permit.map_err(|_| busy("too many record reads are in progress"))?;
    let state = api.metadata().await?;
    let known = state.topics.get(&topic).ok_or_else(|| no_topic(&topic))?;
    query.check(known.partitions.len())?;
    let shown = match query.partition {
        Some(_) => 1,
        None => known.partitions.len(),
    };
    let each = query.limit.div_ceil(shown.max(1));
    let mut budget = ResponseBudget {
        records: query.limit,
        bytes: MAX_BYTES,
    };
    let mut partitions = Vec::new();
    for (partition, partition_state) in known.partitions.iter().enumerate() {
        if query.partition.is_some_and(|one| one != partition) {
            continue;
        }
        if budget.records == 0 || budget.bytes == 0 {
            break;
        }
        let topic_partition = (topic.clone(), partition);
        match api
            .read_page(topic_partition, query.from, each, budget)
            .await?
        {
            Ok((here, left)) => {
                partitions.push(Partition::Here(here));
                budget = left;
            }
            Err(error) => {
                let at =
                    api.leader_url(&state, partition_state, &query.path(uri.path(), partition));
                if query.partition.is_some() {
                    let what = format!("Partition {partition} of {topic}");
                    let lost = || unavailable(&format!("{what} cannot be read: {error}.")).into();
                    return Err(at.map_or_else(lost, |at| moved(&what, at)));
                }
                partitions.push(Partition::Elsewhere(RemotePartition { partition, at }));
            }
        }
    }
    if query.decodes {
        decode_records(&mut partitions, &registry, access).await;
    }
    Ok(Json(Records { topic, partitions }))
}

impl Api {
    /// Reads a page from a local replica.
    async fn read_page(
        &self,
        (topic, partition): (String, usize),
        from: Option<usize>,
        max: usize,
        budget: ResponseBudget,
    ) -> Result<Result<(LocalPartition, ResponseBudget), ErrorCode>, HttpError> {
        // An offset that overflows is past any log end.
        let from = from.map(|from| Offset::try_from(from).unwrap_or(Offset::MAX));
        let job = move |broker: &mut Broker| {
            broker.browse(&topic, partition as i32, from, max as Offset, budget.bytes)
        };
        let page = match self.with_broker(job).await? {
            Ok(page) => page,
            Err(error) => return Ok(Err(error)),
        };
        let memory = reserve_decoding(page.batches()).await;
        let _memory = memory.map_err(ApiError::from)?;
        // Decompression is slow, so it runs on a blocking thread.
        let shown = spawn_blocking(move || LocalPartition::of(partition, &page, max, budget)).await;
        let shown = shown.map_err(|_| internal("The records cannot be encoded."))?;
        Ok(Ok(shown))
    }
}

fn is_zero(number: &usize) -> bool {
    *number == 0
}
