//! The HTTP routes that consume in a group, at least once. Each response has a cursor, and the
//! request that returns it commits that response's records.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ::http::StatusCode;
use axum::extract::{Request, State};
use axum::{Extension, Json};
use bytes::Bytes;
use quorate_commit_log_core::cluster::acls::Operation;
use quorate_commit_log_core::{Access, ErrorCode, RecordPage};
use quorate_kafka::apis::FetchedPartition;
use quorate_kafka::{Reader, Value, Version, Writer};
use quorate_server_base::client_memory::{self, Reservation, Use};
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::problem::{ApiError, HttpError, bad_request, busy};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use utoipa::ToSchema;

use super::auth::require;
use super::consumer::{Consumer, Cursor, Position, check};
use super::error::{conflict, unavailable};
use super::memory::reserve_decoding;
use super::records::Payload;
use super::topics::no_topic;
use super::{Api, Name, json_body, name};

const DEFAULT_LIMIT: usize = 100;
const MAX_LIMIT: usize = 10_000;
const MAX_WAIT_MS: u64 = 30_000;
/// A response takes no further record beyond this size.
const MAX_BYTES: usize = 1 << 20;
/// How often a waiting poll sends a heartbeat and visits each leader.
const ROUND_INTERVAL: Duration = Duration::from_millis(300);
/// How long errors are retried. It covers a failover.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Flexible, so that later versions can add tagged fields.
const CURSOR_FORMAT: Version = Version::new(0, 0);
const MAX_CURSOR_POSITIONS: usize = 20_000;

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PollBody {
    /// The subscription.
    #[schema(min_items = 1, example = json!(["orders"]))]
    topics: Vec<String>,
    /// The cursor of the last response, whose records are now committed. Without it, a new member joins.
    cursor: Option<Base64>,
    /// The most records to return; 100 by default.
    #[schema(minimum = 1, maximum = 10000)]
    limit: Option<usize>,
    /// How long to wait for a record.
    #[serde(default)]
    #[schema(maximum = 30000)]
    wait_ms: u64,
    #[serde(default)]
    auto_offset_reset: OffsetReset,
}

/// Where to read a partition in which the group has no valid offset.
#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
enum OffsetReset {
    #[default]
    Earliest,
    Latest,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct LeaveBody {
    /// The cursor of the last response whose records were processed.
    cursor: Base64,
}

#[derive(Serialize, ToSchema)]
pub struct Polled {
    records: Vec<ConsumedRecord>,
    /// Opaque. Send it within 45 s.
    cursor: Base64,
    /// Held until the records are encoded.
    #[serde(skip)]
    _memory: Reservation,
}

#[derive(Serialize, ToSchema)]
struct ConsumedRecord {
    topic: String,
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Option<Payload>,
    value: Option<Payload>,
}

/// Commits a member's last records, and returns its next ones.
#[utoipa::path(
    post, path = "/groups/{group}/poll", operation_id = "poll_group",
    params(("group" = String, Path)),
    request_body = PollBody,
    responses(
        (status = 200, description = "Records of the member's partitions", body = Polled),
        (status = 409, description = "The member has expired, or cannot join the group or decode a batch"),
    ),
)]
pub async fn poll(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    group: Name,
    request: Request,
) -> Result<Json<Polled>, HttpError> {
    let group = readable_group(&access, group)?;
    let _permit = api
        .poll_permits
        .try_acquire()
        .map_err(|_| busy("too many polls are in progress"))?;
    let metadata = api.metadata().await?;
    let (mut body, memory) = json_body::<PollBody>(request).await?;
    body.validate()?;
    for topic in &body.topics {
        require(
            access.topic(Operation::Read, topic),
            "No ACL allows Read on the topic.",
        )?;
        metadata.topics.get(topic).ok_or_else(|| no_topic(topic))?;
    }
    let is_joining = body.cursor.is_none();
    let mut cursor = match body.cursor.take() {
        Some(cursor) => decode(&cursor)?,
        None => Cursor {
            member: format!("http-{:032x}", fastrand::u128(..)),
            ..Default::default()
        },
    };
    // Decoding waits for the same memory, so the poll keeps only what the metadata bounds.
    body.topics.sort();
    body.topics.dedup();
    body.topics.shrink_to_fit();
    drop(memory);
    let (until, mut wait) = (
        Instant::now() + Duration::from_millis(body.wait_ms),
        Duration::ZERO,
    );
    let page = loop {
        let round = async {
            read(
                &Consumer::connect(&api, &access, &group).await?,
                &body,
                &mut cursor,
                wait,
            )
            .await
        };
        let (result, now) = (round.await, Instant::now());
        match result {
            // Positions that moved without a record, as after a reset, are committed by another round.
            Ok(page)
                if page.records.is_empty()
                    && !cursor.positions.is_empty()
                    && now < until + RETRY_TIMEOUT => {}
            Ok(page) if page.records.is_empty() && now < until => {
                wait = ROUND_INTERVAL.min(until - now)
            }
            Ok(page) => break page,
            Err(error) => {
                if let Err(error) = back_off(error, until).await {
                    // The client has no cursor for this member, which would hold its partitions.
                    if is_joining
                        && let Ok(consumer) = Consumer::connect(&api, &access, &group).await
                    {
                        let _ = consumer.leave(&mut cursor).await;
                    }
                    return Err(error.into());
                }
            }
        }
    };
    let mut writer = Writer::default();
    cursor.write(&mut writer, CURSOR_FORMAT);
    Ok(Json(Polled {
        records: page.records,
        _memory: page.memory,
        cursor: Base64(writer.content().into()),
    }))
}

/// Commits a member's last records, and gives its partitions to the others.
#[utoipa::path(
    post, path = "/groups/{group}/leave", operation_id = "leave_group",
    params(("group" = String, Path)),
    request_body = LeaveBody,
    responses(
        (status = 204, description = "The member has left"),
        (status = 409, description = "The member has expired, and nothing was committed"),
    ),
)]
pub async fn leave(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    group: Name,
    request: Request,
) -> Result<StatusCode, HttpError> {
    let group = readable_group(&access, group)?;
    let (body, _memory) = json_body::<LeaveBody>(request).await?;
    let mut cursor = decode(&body.cursor)?;
    let started = Instant::now();
    loop {
        let attempt = async {
            Consumer::connect(&api, &access, &group)
                .await?
                .leave(&mut cursor)
                .await
        };
        match attempt.await {
            Ok(()) => return Ok(StatusCode::NO_CONTENT),
            Err(error) => back_off(error, started).await?,
        }
    }
}

impl PollBody {
    fn validate(&self) -> Result<(), ApiError> {
        if self.topics.is_empty() {
            Err(bad_request("topics", "There must be at least one."))
        } else if self.limit.is_some_and(|it| !(1..=MAX_LIMIT).contains(&it)) {
            Err(bad_request(
                "limit",
                format!("It must be 1 to {MAX_LIMIT}."),
            ))
        } else if self.wait_ms > MAX_WAIT_MS {
            Err(bad_request(
                "waitMs",
                format!("It must be at most {MAX_WAIT_MS}."),
            ))
        } else {
            Ok(())
        }
    }
}

fn readable_group(access: &Access, group: Name) -> Result<String, ApiError> {
    let group = name(group, "group")?;
    require(
        access.group(Operation::Read, &group),
        "No ACL allows Read on the group.",
    )?;
    Ok(group)
}

fn decode(cursor: &Base64) -> Result<Cursor, ApiError> {
    let cursor = Cursor::read(
        &mut Reader::new(cursor.0.clone(), MAX_CURSOR_POSITIONS),
        CURSOR_FORMAT,
    );
    cursor
        .ok()
        .filter(|it| it.epoch > 0 && !it.member.is_empty())
        .ok_or_else(|| bad_request("cursor", "It must be the cursor of an earlier response."))
}

/// Waits before a retry, or returns the response to a lasting error.
async fn back_off(error: ErrorCode, since: Instant) -> Result<(), ApiError> {
    Err(match error {
        ErrorCode::UNKNOWN_MEMBER_ID => conflict(
            "member-expired",
            "The member is not in the group",
            "It has left, or did not poll for 45 s. This request committed nothing. Poll without a cursor.",
        ),
        ErrorCode::GROUP_ID_NOT_FOUND => conflict(
            "group-protocol",
            "The group cannot be joined",
            "Its members use a custom protocol or assignor. Choose another group.",
        ),
        ErrorCode::CORRUPT_MESSAGE => conflict(
            "unreadable-batch",
            "A batch cannot be decoded",
            "It is malformed, or over 16 MiB when decompressed. Read it with a Kafka client.",
        ),
        ErrorCode::INVALID_GROUP_ID | ErrorCode::INVALID_REQUEST => {
            bad_request("group", "The name is too long.")
        }
        ErrorCode::GROUP_AUTHORIZATION_FAILED | ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
            return require(false, "No ACL allows Read on the group and its topics.");
        }
        _ if since.elapsed() < RETRY_TIMEOUT => {
            sleep(RETRY_BACKOFF).await;
            return Ok(());
        }
        _ => unavailable(&format!(
            "The group cannot be served: {error}. Repeat the request."
        )),
    })
}

/// One round: commits, takes the assignment, and fetches from each leader.
async fn read(
    consumer: &Consumer<'_>,
    body: &PollBody,
    cursor: &mut Cursor,
    wait: Duration,
) -> Result<Page, ErrorCode> {
    consumer.commit(cursor).await?;
    // The first heartbeat may revoke partitions, and the second then releases them.
    consumer.heartbeat(cursor, &body.topics).await?;
    let leaders = consumer
        .positions(consumer.heartbeat(cursor, &body.topics).await?)
        .await?;
    let Some(wait) = wait.checked_div(leaders.len() as u32) else {
        sleep(wait).await;
        return Ok(Page::default());
    };
    let mut page = Page {
        limit: body.limit.unwrap_or(DEFAULT_LIMIT),
        reset: body.auto_offset_reset,
        ..Default::default()
    };
    for (leader, positions) in leaders {
        let wait = if page.positions.is_empty() {
            wait
        } else {
            Duration::ZERO
        };
        match consumer.fetch(leader, positions, wait).await {
            Ok(fetched) => page = page.extend(fetched).await?,
            Err(error) => page.error = error,
        }
        if page.is_full() {
            break;
        }
    }
    // An unavailable partition must not hold back the others.
    if page.positions.is_empty() {
        check(page.error)?;
    }
    cursor.positions = std::mem::take(&mut page.positions);
    Ok(page)
}

/// The records of one response.
#[derive(Default)]
struct Page {
    limit: usize,
    reset: OffsetReset,
    records: Vec<ConsumedRecord>,
    bytes: usize,
    /// Counts the records until they are encoded.
    memory: Reservation,
    /// The positions that have moved.
    positions: Vec<Position>,
    error: ErrorCode,
}

impl Page {
    fn is_full(&self) -> bool {
        self.records.len() >= self.limit || self.bytes >= MAX_BYTES
    }

    /// Decodes a fetch response on a blocking thread, or drops it if memory is short.
    async fn extend(
        mut self,
        fetched: Vec<(Position, FetchedPartition)>,
    ) -> Result<Self, ErrorCode> {
        let batches = Vec::from_iter(fetched.iter().filter_map(|(_, it)| it.records.clone()));
        let own: usize = batches.iter().map(Bytes::len).sum();
        let memory = client_memory::global();
        // Other brokers do not know this one's free memory, so their responses can exceed it.
        let others = memory.used(Use::Reply).saturating_sub(own);
        let decoding = if own > 0 && others > memory.limit(Use::Reply) {
            None
        } else {
            reserve_decoding(&batches).await.ok()
        };
        let Some(decoding) = decoding else {
            self.error = ErrorCode::REQUEST_TIMED_OUT;
            return Ok(self);
        };
        let decoded = spawn_blocking(move || {
            for (position, partition) in fetched {
                self.add(position, partition);
            }
            // A full page waits for nothing more. It keeps its reservation, so that large records
            // are not encoded all at once.
            self.memory = if self.is_full() {
                decoding
            } else {
                memory.charge(Use::Reply, self.bytes + size_of_val(&self.records[..]))
            };
            self
        });
        decoded.await.map_err(|_| ErrorCode::REQUEST_TIMED_OUT)
    }

    fn add(&mut self, position: Position, fetched: FetchedPartition) {
        let next = match (fetched.error, self.reset) {
            (ErrorCode::NONE, _) if self.is_full() => return,
            (ErrorCode::NONE, _) => self.add_records(&position, fetched),
            // A new leader does not know its last stable offset yet.
            (ErrorCode::OFFSET_OUT_OF_RANGE, _) if fetched.last_stable < 0 => {
                Err(ErrorCode::LEADER_NOT_AVAILABLE)
            }
            (ErrorCode::OFFSET_OUT_OF_RANGE, OffsetReset::Earliest) => Ok(fetched.log_start),
            (ErrorCode::OFFSET_OUT_OF_RANGE, OffsetReset::Latest) => Ok(fetched.last_stable),
            (error, _) => Err(error),
        };
        match next {
            Ok(offset) if offset == position.offset => {}
            Ok(offset) => self.positions.push(Position { offset, ..position }),
            Err(error) => self.error = error,
        }
    }

    /// Returns the offset after the records that fit.
    fn add_records(
        &mut self,
        position: &Position,
        fetched: FetchedPartition,
    ) -> Result<i64, ErrorCode> {
        let before = (self.records.len(), self.bytes);
        let end = RecordPage::fetched(position.offset, fetched).records(|record| {
            if self.is_full() {
                return false;
            }
            self.bytes += record
                .key
                .iter()
                .chain(&record.value)
                .map(|it| it.len())
                .sum::<usize>();
            self.records.push(ConsumedRecord {
                topic: position.topic.clone(),
                partition: position.index,
                offset: record.offset,
                timestamp: record.timestamp,
                key: record.key.map(Payload::whole),
                value: record.value.map(Payload::whole),
            });
            true
        });
        if end.unreadable > 0 {
            self.records.truncate(before.0);
            self.bytes = before.1;
            return Err(ErrorCode::CORRUPT_MESSAGE);
        }
        Ok(end.next)
    }
}
