//! RaftCluster's `GET /kv?watch`: streams the changes of a key or a prefix, one JSON line per revision.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{StatusCode, Uri};
use quorate_multi_raft::GroupAccess;
use quorate_multi_raft::problems::refused;
use quorate_multi_raft_core::Refused;
use quorate_raft_cluster_core::{Change, Compacted, Header, Interval};
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::keys::{check_key, key_parameter};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request, busy, internal};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use super::auth::Client;
use super::read::Consistency;
use super::{Api, REVISION};
use crate::reply_memory;
use crate::watches::{MAX_WATCHERS, Subscription, Update};

const WATCH: &str = "watch";
/// An idle watch confirms the leader and reports its revision this often.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// A woken watch lets changes accumulate for this long, so that its cost does not grow with the write rate.
const BATCH_DELAY: Duration = Duration::from_millis(5);

/// The most that an event takes besides its key and value, with a line of its own.
const EVENT_OVERHEAD_BYTES: usize = 160;

/// Whether a request to `/kv` is a watch.
pub fn is_requested(uri: &Uri) -> bool {
    uri.query()
        .unwrap_or_default()
        .split('&')
        .any(|pair| pair.split('=').next() == Some(WATCH) && pair != "watch=false")
}

/// `GET /kv?watch&key=&prefix=&from=`
pub async fn watch<G: GroupAccess>(api: Arc<Api<G>>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = Parameters::of(uri, &[WATCH, "key", "prefix", "from"])?;
    if !matches!(parameters.value(WATCH), Some(b"" | b"true" | b"1")) {
        return Err(bad_request(
            WATCH,
            "It takes no value, or `true`. Leave it out to list keys.",
        ));
    }
    let key = parameters.bytes("key");
    if let Some(key) = &key {
        check_key(key, "key", api.settings.max_key_bytes)?;
        if parameters.value("prefix").is_some() {
            return Err(bad_request("prefix", "Give either a key or a prefix."));
        }
    }
    let prefix = key_parameter(&parameters, "prefix", api.settings.max_key_bytes)?;
    let from = parameters.number("from")?;

    let header = current_header(&api).await?;
    let current = header.revision;
    let after = from.map_or(current, |from| (from as u64).saturating_sub(1));
    if after > current {
        return Err(bad_request(
            "from",
            format!(
                "The store is at revision {current}, so it must be at most {}.",
                current + 1
            ),
        ));
    }
    let unavailable = api.replica.watches.compacted(&header);
    if after < unavailable {
        return Err(compacted(Compacted(unavailable)));
    }
    let subscription = api.replica.watches.subscribe();
    if !subscription.add(
        0,
        key.map_or_else(|| Interval::prefix(prefix), |key| Interval::key(&key)),
        after,
    ) {
        return Err(busy(&format!("{MAX_WATCHERS} watches are open")));
    }
    let watch = Watch {
        client: Client::current(),
        api,
        subscription,
        after,
    };
    let chunks = futures::stream::unfold(Some(watch), async |watch| {
        let mut watch = watch?;
        Some(match watch.next().await {
            Ok(body) => (body, Some(watch)),
            Err(error) => (
                format!("{}\n", json!({ "error": error.problem })).into(),
                None,
            ),
        })
    });
    let headers = [
        (REVISION, current.to_string()),
        (CACHE_CONTROL, "no-store".into()),
        (CONTENT_TYPE, "application/x-ndjson".into()),
    ];
    let body = Body::from_stream(futures::StreamExt::flat_map(chunks, Body::into_data_stream));
    Ok((headers, body).into_response())
}

/// A linearizable read of the revision. It fails on a member that is cut off, whose watches would otherwise stay silent.
async fn current_header<G: GroupAccess>(api: &Api<G>) -> Result<Header, ApiError> {
    api.read_barrier(Consistency::Linearizable).await?;
    api.read_local(|view| view.header())
}

struct Watch<G> {
    api: Arc<Api<G>>,
    subscription: Subscription,
    /// Every matching change up to this revision was sent.
    after: u64,
    client: Option<Client>,
}

impl<G: GroupAccess> Watch<G> {
    /// The next lines. An error ends the watch.
    async fn next(&mut self) -> Result<Body, ApiError> {
        let (api, deadline) = (&self.api, Instant::now() + PROGRESS_INTERVAL);
        let end = |why: &str| Err(refused(Refused::OutOfService(why.into()), None));
        loop {
            let size = |_, changes: &[Change]| lines_len(changes);
            let update = self.subscription.next(&api.group, size).await;
            if api.replica.stop.is_cancelled() {
                return end("This member is stopping. Resume the watch on another.");
            }
            if self
                .client
                .as_ref()
                .is_some_and(|it| !it.is_still_allowed())
            {
                return end(
                    "Users or roles have changed. Resume the watch as a user with the role root.",
                );
            }
            match update.map_err(|error| api.failed(error))? {
                Update::Compacted(_, last) => return Err(compacted(last)),
                Update::NeedsMemory(bytes) => {
                    self.subscription.reserve(bytes).await;
                    continue;
                }
                Update::Changes(_, page) => {
                    if let Some(last) = page.changes.last() {
                        self.after = last.revision;
                        return Ok(reply_memory::body(lines(&page.changes)?, page.reservation));
                    }
                    drop(page);
                    tokio::task::yield_now().await;
                }
                Update::Synced(revision) if Instant::now() >= deadline => {
                    self.after = self.after.max(revision)
                }
                Update::Synced(_) => {
                    tokio::select! {
                        () = self.subscription.changed() => sleep(BATCH_DELAY).await,
                        () = sleep_until(deadline) => {}
                        () = api.replica.stop.cancelled() => {}
                    }
                    continue;
                }
            }
            if Instant::now() >= deadline {
                current_header(api).await?;
                return Ok(format!("{}\n", json!({ "revision": self.after, "events": [] })).into());
            }
        }
    }
}

fn lines_len(changes: &[Change]) -> usize {
    let events = changes.iter().map(|change| {
        let bytes = change.key.len() + change.stored.as_deref().map_or(0, <[u8]>::len);
        EVENT_OVERHEAD_BYTES + bytes.div_ceil(3) * 4
    });
    events.sum()
}

/// Encodes one event at a time, because a revision as a JSON value is several times larger.
fn lines(changes: &[Change]) -> Result<Vec<u8>, ApiError> {
    let mut out = Vec::with_capacity(lines_len(changes));
    for changes in changes.chunk_by(|a, b| a.revision == b.revision) {
        let mut separator = &br#"{"events":["#[..];
        for change in changes {
            out.extend_from_slice(std::mem::replace(&mut separator, b","));
            serde_json::to_writer(&mut out, &event(change)?).expect("a JSON value is encodable");
        }
        out.extend(format!("],\"revision\":{}}}\n", changes[0].revision).bytes());
    }
    Ok(out)
}

fn event(change: &Change) -> Result<Value, ApiError> {
    let key = Base64(change.key.clone());
    Ok(
        match change
            .record()
            .map_err(|error| internal(error.to_string()))?
        {
            None => json!({ "type": "delete", "key": key }),
            Some(record) => json!({
                "type": "put", "key": key, "value": Base64(record.value),
                "createRevision": record.create_revision, "version": record.version,
            }),
        },
    )
}

fn compacted(Compacted(revision): Compacted) -> ApiError {
    let detail = format!(
        "This member's history is compacted up to revision {revision}. List the keys again, and watch from the list's revision plus one."
    );
    ApiError::new(StatusCode::GONE, "compacted", "Revision compacted", detail)
}
