//! RaftCluster's `GET /kv`: paginated range reads in key order. Each page is a separate read.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::Uri;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use quorate_multi_raft::GroupAccess;
use quorate_raft_cluster_core::{Entry, Page, PageQuery};
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::keys::key_parameter;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request, internal};
use serde::Serialize;
use utoipa::ToSchema;

use super::read::{CONSISTENCY, Consistency};
use super::schemas::WatchLine;
use super::{Api, REVISION, watch};
use crate::reply_memory;

/// The page size if `limit` is not given.
const DEFAULT_LIMIT: usize = 100;
/// Bytes of keys and values after which a page ends early.
const MAX_PAGE_BYTES: usize = 4 << 20;
/// The most that an entry takes in JSON besides its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// A page as JSON.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct PageBody {
    revision: u64,
    entries: Vec<EntryBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<Base64>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct EntryBody {
    key: Base64,
    value: Base64,
    revision: u64,
    create_revision: u64,
    version: u64,
}

impl From<Page> for PageBody {
    fn from(page: Page) -> Self {
        let entry = |Entry { key, record }| EntryBody {
            key: Base64(key),
            value: Base64(record.value),
            revision: record.mod_revision,
            create_revision: record.create_revision,
            version: record.version,
        };
        Self {
            revision: page.revision,
            entries: page.entries.into_iter().map(entry).collect(),
            next: page.next.map(Base64),
        }
    }
}

/// Lists a page of keys with their values, or watches for changes.
#[utoipa::path(
    get, path = "/kv", operation_id = "list_keys",
    params(
        ("prefix" = Option<String>, Query),
        ("start" = Option<String>, Query, description = "The first key of the page"),
        ("limit" = Option<usize>, Query, description = "The page size"),
        ("consistency" = inline(Option<Consistency>), Query),
        ("watch" = Option<bool>, Query, description = "Streams changes instead of listing keys"),
        ("key" = Option<String>, Query, description = "The only key to watch"),
        ("from" = Option<u64>, Query, description = "The first revision to watch"),
    ),
    responses(
        (status = 200, description = "A page, or a stream of changes",
            content((PageBody = "application/json"), (WatchLine = "application/x-ndjson")),
            headers(("Quorate-Revision" = u64))),
        (status = 410, description = "The revision is compacted"),
        (status = 414, description = "A key is too long"),
    ),
)]
pub async fn page<G: GroupAccess>(
    State(api): State<Arc<Api<G>>>,
    uri: Uri,
    usage: ConnectionUsage,
) -> Result<Response, ApiError> {
    if watch::is_requested(&uri) {
        return watch::watch(api, &uri).await;
    }
    let parameters = Parameters::of(&uri, &["prefix", "start", "limit", "watch", CONSISTENCY])?;
    let consistency = Consistency::of(&parameters)?;
    let query = PageQuery {
        prefix: key_parameter(&parameters, "prefix", api.settings.max_key_bytes)?,
        start: key_parameter(&parameters, "start", api.settings.max_key_bytes)?,
        limit: limit(&parameters, api.settings.max_page_entries)?,
        bytes: MAX_PAGE_BYTES,
    };
    let scan = || {
        let query = query.clone();
        api.scan(&usage, consistency, move |view| view.page(&query))
    };
    let timeout = api.settings.request_timeout();
    let (read, reservation) = reply_memory::read(timeout, scan, |it| json_len(&it.value)).await?;
    let response_headers = [
        (REVISION, read.value.revision.to_string()),
        (CACHE_CONTROL, "no-cache".into()),
        (CONTENT_TYPE, "application/json".into()),
    ];
    let mut json = Vec::with_capacity(json_len(&read.value));
    serde_json::to_writer(&mut json, &PageBody::from(read.value))
        .map_err(|error| internal(error.to_string()))?;
    Ok((
        read.age,
        response_headers,
        api.admission.read_body(&usage, json.into(), reservation)?,
    )
        .into_response())
}

/// An estimate of a page's encoded size.
fn json_len(page: &Page) -> usize {
    let entries = page.entries.iter().map(|Entry { key, record }| {
        ENTRY_OVERHEAD_BYTES + (key.len() + record.value.len()).div_ceil(3) * 4
    });
    let next = page.next.as_ref().map_or(0, |key| 2 * key.len());
    ENTRY_OVERHEAD_BYTES + next + entries.sum::<usize>()
}

fn limit(parameters: &Parameters, max_entries: usize) -> Result<usize, ApiError> {
    match parameters.number("limit")? {
        None => Ok(DEFAULT_LIMIT.min(max_entries)),
        Some(limit) if (1..=max_entries).contains(&limit) => Ok(limit),
        Some(_) => Err(bad_request(
            "limit",
            format!("It must be 1 to {max_entries} (max-page-entries)."),
        )),
    }
}
