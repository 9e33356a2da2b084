//! Watches and followed logs. A stream reads again after each commit. It ends when the leader changes, and the client resumes it.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, stream};
use http::{HeaderName, header};
use quorate_job_queue_core::api::{Caller, Filter, Request};
use quorate_job_queue_core::error::Result;
use quorate_job_queue_core::storage::read_log;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::handle::Handle;

/// Bound how often a stream reads. Some documents change without a commit.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// The offset of a log response's first byte.
const LOG_OFFSET: HeaderName = HeaderName::from_static("quorate-log-offset");

/// What a stream sends, and how far it has come.
enum Cursor {
    /// A line for each job that has changed.
    Jobs(Filter),
    /// A line with the whole document when it differs from the last.
    Document(Request, Value),
    Log {
        job: u64,
        offset: u64,
    },
    Ended,
}

impl Cursor {
    async fn read(&mut self, handle: &Handle, caller: &Caller) -> Result<Vec<u8>> {
        let line = |document: &Value| format!("{document}\n").into_bytes();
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
                let previous =
                    std::mem::replace(last, handle.request(caller, request.clone()).await?);
                if previous == *last {
                    Vec::new()
                } else {
                    line(last)
                }
            }
            &mut Self::Log { job, offset } => {
                let (start, bytes, next) = read_log_from(handle, caller, job, offset).await?;
                // After a gap, the client could not count its offset any more.
                let has_gap = start != offset;
                *self = if has_gap { Self::Ended } else { next };
                if has_gap { Vec::new() } else { bytes }
            }
            Self::Ended => Vec::new(),
        })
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
                        sleep(MIN_INTERVAL),
                        timeout(MAX_INTERVAL, commits.changed())
                    );
                    let bytes = cursor.read(handle, caller).await.ok()?;
                    if !bytes.is_empty() {
                        commits.mark_changed();
                        return Some((bytes, state));
                    }
                }
                None
            },
        );
        Ok(Body::from_stream(
            stream::iter([first])
                .chain(rest.take_until(stopped))
                .map(Ok::<_, Infallible>),
        ))
    }
}

async fn read_log_from(
    handle: &Handle,
    caller: &Caller,
    job: u64,
    offset: u64,
) -> Result<(u64, Vec<u8>, Cursor)> {
    let document = handle.request(caller, Request::GetJob(job)).await?;
    let (bytes, end) = handle.read(move |view| read_log(view, job, offset)).await?;
    // The log may have been deleted.
    let end = end.max(document["logBytes"].as_u64().unwrap_or(0));
    let next = if document["finishedAt"].is_null() {
        Cursor::Log { job, offset: end }
    } else {
        Cursor::Ended
    };
    Ok((end - bytes.len() as u64, bytes, next))
}

pub(super) async fn log(
    handle: Arc<Handle>,
    caller: Caller,
    job: u64,
    offset: u64,
    follows: bool,
) -> Result<Response> {
    let (start, bytes, next) = read_log_from(&handle, &caller, job, offset).await?;
    let body = if follows {
        next.into_body(handle, caller, bytes)?
    } else {
        bytes.into()
    };
    let headers = [
        (header::CONTENT_TYPE, "text/plain; charset=utf-8"),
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
        other => Cursor::Document(other, Value::Null),
    };
    let first = cursor.read(&handle, &caller).await?;
    Ok((
        [(header::CONTENT_TYPE, "application/x-ndjson")],
        cursor.into_body(handle, caller, first)?,
    )
        .into_response())
}
