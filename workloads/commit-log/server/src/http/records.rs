//! The `/topics/{topic}/records` route. Each partition is read in a separate job, so that Kafka clients are not blocked for long.

use std::sync::Arc;

use ::http::Uri;
use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use quorate_commit_log_core::{Broker, ErrorCode, Look, Millis, Offset};
use quorate_node::http::base64::Base64;
use quorate_node::http::parameters::Parameters;
use quorate_node::http::problem::{Refusal, bad_request, busy, internal};
use serde::Serialize;
use tokio::task::spawn_blocking;

use super::refused::{Refused, moved, not_served};
use super::topics::no_topic;
use super::{Api, Name, name};

const PARTITION: &str = "partition";
const FROM: &str = "from";
const LIMIT: &str = "limit";

/// The default and the maximum of `limit`.
const RECORDS: usize = 10;
const MOST_RECORDS: usize = 1000;
/// Limit on the batch bytes read, unless one batch is larger, and on the record bytes returned.
const MOST_BYTES: usize = 1 << 20;
/// A longer key or value is truncated.
const MOST_SHOWN: usize = 64 << 10;

#[derive(Serialize)]
pub struct Records {
    topic: String,
    /// The partitions that were read, in order, until the limit was reached.
    partitions: Vec<Partition>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Partition {
    Here(Here),
    Elsewhere(Elsewhere),
}

#[derive(Serialize)]
struct Here {
    partition: usize,
    /// The committed offset range.
    start: Offset,
    end: Offset,
    records: Vec<Record>,
    /// The offset to continue from.
    next: Offset,
    /// Records skipped because they cannot be decompressed.
    #[serde(skip_serializing_if = "is_zero")]
    unreadable: usize,
}

#[derive(Serialize)]
struct Elsewhere {
    partition: usize,
    /// The URL on the leader; absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    offset: Offset,
    timestamp: Millis,
    key: Option<Part>,
    value: Option<Part>,
    /// The full length of a truncated value.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_bytes: Option<usize>,
}

/// A key or a value.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Part {
    Text(String),
    Binary { base64: Base64 },
}

impl Part {
    /// Uses text for UTF-8 without control characters other than line ends and tabs, and base64 otherwise.
    pub fn of(bytes: &[u8]) -> Self {
        let shown = &bytes[..bytes.len().min(MOST_SHOWN)];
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
struct Room {
    records: usize,
    bytes: usize,
}

impl Record {
    fn of(offset: Offset, timestamp: Millis, key: Option<&[u8]>, value: Option<&[u8]>) -> Self {
        let length = value.map(<[u8]>::len);
        Self {
            offset,
            timestamp,
            key: key.map(Part::of),
            value: value.map(Part::of),
            value_bytes: length.filter(|length| *length > MOST_SHOWN),
        }
    }
}

impl Here {
    /// Converts a page within the record limit and the budget. Also returns the remaining budget.
    fn of(partition: usize, look: &Look, most: usize, mut room: Room) -> (Self, Room) {
        let mut records = Vec::new();
        let looked = look.records(|record| {
            if records.len() == most.min(room.records) || room.bytes == 0 {
                return false;
            }
            let parts = [record.key, record.value].into_iter().flatten();
            let shown: usize = parts.map(|part| part.len().min(MOST_SHOWN)).sum();
            room.bytes = room.bytes.saturating_sub(shown);
            let (offset, timestamp) = (record.offset, record.timestamp);
            records.push(Record::of(offset, timestamp, record.key, record.value));
            true
        });
        room.records -= records.len();
        let here = Self {
            partition,
            start: look.there.start,
            end: look.there.end,
            records,
            next: looked.next,
            unreadable: looked.unreadable,
        };
        (here, room)
    }
}

/// The parsed query parameters.
struct Wanted {
    partition: Option<usize>,
    from: Option<usize>,
    limit: usize,
}

impl Wanted {
    fn of(uri: &Uri) -> Result<Self, Refusal> {
        let given = Parameters::of(uri, &[PARTITION, FROM, LIMIT])?;
        let limit = given.number(LIMIT)?.unwrap_or(RECORDS);
        if !(1..=MOST_RECORDS).contains(&limit) {
            let words = format!("It must be 1 to {MOST_RECORDS}.");
            return Err(bad_request(LIMIT, words));
        }
        Ok(Self {
            partition: given.number(PARTITION)?,
            from: given.number(FROM)?,
            limit,
        })
    }

    /// Checks that the requested partition exists.
    fn check(&self, partitions: usize) -> Result<(), Refusal> {
        match self.partition {
            Some(partition) if partition >= partitions => {
                let words = format!("The topic has {partitions} partitions, numbered from 0.");
                Err(bad_request(PARTITION, words))
            }
            _ => Ok(()),
        }
    }

    /// The same query for a single partition.
    fn path(&self, path: &str, partition: usize) -> String {
        let from = self.from.map(|from| format!("&{FROM}={from}"));
        let (from, limit) = (from.unwrap_or_default(), self.limit);
        format!("{path}?{PARTITION}={partition}{from}&{LIMIT}={limit}")
    }
}

/// `GET /topics/{topic}/records?partition=&from=&limit=`: reads one or all partitions, from an offset or else their last records.
pub async fn records(
    State(api): State<Arc<Api>>,
    uri: Uri,
    topic: Name,
) -> Result<Json<Records>, Refused> {
    let topic = name(topic, "topic")?;
    let wanted = Wanted::of(&uri)?;
    let permit = api.looking.try_acquire();
    let _permit = permit.map_err(|_| busy("too many record reads are in progress"))?;
    let state = api.state().await?;
    let known = state.topics.get(&topic).ok_or_else(|| no_topic(&topic))?;
    wanted.check(known.partitions.len())?;
    let shown = match wanted.partition {
        Some(_) => 1,
        None => known.partitions.len(),
    };
    let each = wanted.limit.div_ceil(shown.max(1));
    let mut room = Room {
        records: wanted.limit,
        bytes: MOST_BYTES,
    };
    let mut partitions = Vec::new();
    for (partition, keepers) in known.partitions.iter().enumerate() {
        if wanted.partition.is_some_and(|one| one != partition) {
            continue;
        }
        if room.records == 0 || room.bytes == 0 {
            break;
        }
        let place = (topic.clone(), partition);
        match api.look(place, wanted.from, each, room).await? {
            Ok((here, left)) => {
                partitions.push(Partition::Here(here));
                room = left;
            }
            Err(error) => {
                let at = api.leader(&state, keepers, &wanted.path(uri.path(), partition));
                if wanted.partition.is_some() {
                    let what = format!("Partition {partition} of {topic}");
                    let lost = || not_served(&format!("{what} cannot be read: {error}.")).into();
                    return Err(at.map_or_else(lost, |at| moved(&what, at)));
                }
                partitions.push(Partition::Elsewhere(Elsewhere { partition, at }));
            }
        }
    }
    Ok(Json(Records { topic, partitions }))
}

impl Api {
    /// Reads a page from a local replica.
    async fn look(
        &self,
        (topic, partition): (String, usize),
        from: Option<usize>,
        most: usize,
        room: Room,
    ) -> Result<Result<(Here, Room), ErrorCode>, Refused> {
        // An offset that overflows is past any log end.
        let from = from.map(|from| Offset::try_from(from).unwrap_or(Offset::MAX));
        let errand = move |broker: &mut Broker| {
            broker.look(&topic, partition as i32, from, most as Offset, room.bytes)
        };
        let look = match self.ask(errand).await? {
            Ok(look) => look,
            Err(error) => return Ok(Err(error)),
        };
        // Decompression is slow, so it runs on a blocking thread.
        let told = spawn_blocking(move || Here::of(partition, &look, most, room)).await;
        let told = told.map_err(|_| internal("The records could not be shown."))?;
        Ok(Ok(told))
    }
}

fn is_zero(number: &usize) -> bool {
    *number == 0
}
