//! Watches and followed logs. A stream reads again after each commit. It ends when the leader changes, and the client resumes it.

use std::hash::{DefaultHasher, Hasher};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use futures::{StreamExt, stream};
use http::{HeaderName, header};
use quorate_job_queue_core::api::{Caller, Filter, Request};
use quorate_job_queue_core::error::Result;
use quorate_job_queue_core::storage::{LogFrame, read_log, read_log_frames};
use quorate_server_base::client_memory::{self, Use};
use quorate_server_base::http::admission::Admission;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use utoipa::ToSchema;

use super::admission::{LARGE_REPLY_BYTES, SMALL_REPLY_BYTES};
use super::handle::Handle;

/// Bound how often a stream reads. Some documents change without a commit.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// A workflow's document lists every job, so a fixed interval would make its watch quadratic.
const INTERVAL_PER_JOB: Duration = Duration::from_micros(200);
/// What a followed log usually gains between two reads, at most.
const LOG_READ_BYTES: usize = 512 << 10;
/// The offset of a log response's first byte.
const LOG_OFFSET: HeaderName = HeaderName::from_static("quorate-log-offset");

/// What a stream sends, and how far it has come.
enum Cursor {
    /// A line for each job that has changed.
    Jobs(Filter),
    /// A line with the whole document when it differs from the last.
    Document(Request, Sent),
    Log(LogCursor),
    Ended,
}

/// What a watch remembers of its last document, which may take megabytes.
#[derive(Default, PartialEq)]
struct Sent {
    hash: u64,
    jobs: u64,
}

impl Sent {
    fn of(document: &Value, line: &[u8]) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(line);
        let counts = document["jobCounts"].as_object().into_iter().flatten();
        Self {
            hash: hasher.finish(),
            jobs: counts.filter_map(|(_, count)| count.as_u64()).sum(),
        }
    }
}

impl Cursor {
    async fn read(&mut self, handle: &Handle, caller: &Caller) -> Result<Vec<u8>> {
        Ok(match self {
            Self::Jobs(filter) => {
                let page = handle
                    .request(caller, Request::ListJobs(filter.clone()))
                    .await?;
                filter.since = page["revision"].as_u64();
                page["items"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .flat_map(line)
                    .collect()
            }
            Self::Document(request, last) => {
                let document = handle.request(caller, request.clone()).await?;
                let line = line(&document);
                let previous = std::mem::replace(last, Sent::of(&document, &line));
                if previous == *last { Vec::new() } else { line }
            }
            &mut Self::Log(cursor) => {
                let (start, bytes, next) = cursor.read(handle, caller).await?;
                // After a gap, the client could not count its offset any more.
                let has_gap = start != cursor.offset;
                *self = if has_gap { Self::Ended } else { next };
                if has_gap { Vec::new() } else { bytes }
            }
            Self::Ended => Vec::new(),
        })
    }

    fn min_interval(&self) -> Duration {
        let Self::Document(_, last) = self else {
            return MIN_INTERVAL;
        };
        MIN_INTERVAL.max(INTERVAL_PER_JOB * last.jobs as u32)
    }

    fn estimated_bytes(&self) -> usize {
        match self {
            Self::Document(Request::GetJob(_) | Request::ExplainJob(_), _) => SMALL_REPLY_BYTES,
            Self::Log(_) => LOG_READ_BYTES,
            _ => LARGE_REPLY_BYTES,
        }
    }

    fn into_body(self, handle: Arc<Handle>, caller: Caller, first: Vec<u8>) -> Result<Body> {
        let permit = handle.stream_permit(&caller)?;
        let (stopped, mut commits) = (
            handle.stop.clone().cancelled_owned(),
            handle.commits.subscribe(),
        );
        commits.mark_changed();
        let rest = stream::unfold(
            (self, handle, caller, commits, permit),
            |mut state| async move {
                let (cursor, handle, caller, commits, _) = &mut state;
                while !matches!(cursor, Self::Ended) {
                    _ = tokio::join!(
                        sleep(cursor.min_interval()),
                        timeout(MAX_INTERVAL, commits.changed())
                    );
                    let memory = client_memory::global();
                    let reservation = memory.reserve(Use::Reply, cursor.estimated_bytes()).await;
                    let bytes = cursor.read(handle, caller).await.ok()?;
                    if !bytes.is_empty() {
                        commits.mark_changed();
                        return Some((Admission::reserved_body(bytes.into(), reservation), state));
                    }
                }
                None
            },
        );
        // The request's own reservation has covered the first read.
        let reservation = client_memory::global().charge(Use::Reply, first.len());
        Ok(Body::from_stream(
            stream::iter([Admission::reserved_body(first.into(), reservation)])
                .chain(rest.take_until(stopped))
                .flat_map(Body::into_data_stream),
        ))
    }
}

/// The representation of a log.
#[derive(Clone, Copy, ToSchema)]
#[schema(rename_all = "lowercase")]
pub(super) enum LogFormat {
    Text,
    Frames,
}

impl FromStr for LogFormat {
    type Err = ();

    fn from_str(name: &str) -> std::result::Result<Self, ()> {
        match name {
            "text" => Ok(Self::Text),
            "frames" => Ok(Self::Frames),
            _ => Err(()),
        }
    }
}

/// A position in a job's merged log.
#[derive(Clone, Copy)]
pub(super) struct LogCursor {
    pub job: u64,
    pub offset: u64,
    pub format: LogFormat,
}

impl LogCursor {
    /// Returns the offset at which the response starts, its bytes, and the cursor after them.
    async fn read(self, handle: &Handle, caller: &Caller) -> Result<(u64, Vec<u8>, Cursor)> {
        let Self {
            job,
            offset,
            format,
        } = self;
        let document = handle.request(caller, Request::GetJob(job)).await?;
        // It exceeds the stored end if the log was deleted.
        let length = document["logBytes"].as_u64().unwrap_or(0);
        let (start, bytes, end) = match format {
            LogFormat::Text => {
                let (bytes, end) = handle.read(move |view| read_log(view, job, offset)).await?;
                let end = end.max(length);
                (end - bytes.len() as u64, bytes, end)
            }
            LogFormat::Frames => {
                let (frames, end) = handle
                    .read(move |view| read_log_frames(view, job, offset))
                    .await?;
                let lines = frames.iter().flat_map(|it| line(&frame_document(it)));
                (offset, lines.collect(), end.max(length))
            }
        };
        let next = if document["finishedAt"].is_null() {
            Cursor::Log(Self {
                offset: end,
                ..self
            })
        } else {
            Cursor::Ended
        };
        Ok((start, bytes, next))
    }
}

fn frame_document(frame: &LogFrame) -> Value {
    json!({
        "attempt": frame.attempt,
        "rank": frame.rank,
        "stream": frame.stream.name(),
        "offset": frame.offset,
        "data": BASE64_STANDARD.encode(&frame.data),
        "end": frame.end,
    })
}

fn line(document: &Value) -> Vec<u8> {
    format!("{document}\n").into_bytes()
}

pub(super) async fn log(
    handle: Arc<Handle>,
    caller: Caller,
    cursor: LogCursor,
    follows: bool,
) -> Result<Response> {
    let (start, bytes, next) = cursor.read(&handle, &caller).await?;
    let body = if follows {
        next.into_body(handle, caller, bytes)?
    } else {
        bytes.into()
    };
    let content_type = match cursor.format {
        LogFormat::Text => "text/plain; charset=utf-8",
        LogFormat::Frames => "application/x-ndjson",
    };
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok((headers, [(LOG_OFFSET, start)], body).into_response())
}

pub(super) async fn watch(
    handle: Arc<Handle>,
    caller: Caller,
    request: Request,
) -> Result<Response> {
    let mut cursor = match request {
        Request::ListJobs(filter) => Cursor::Jobs(Filter {
            since: filter.since.or(Some(0)),
            ..filter
        }),
        other => Cursor::Document(other, Sent::default()),
    };
    let first = cursor.read(&handle, &caller).await?;
    Ok((
        [(header::CONTENT_TYPE, "application/x-ndjson")],
        cursor.into_body(handle, caller, first)?,
    )
        .into_response())
}
