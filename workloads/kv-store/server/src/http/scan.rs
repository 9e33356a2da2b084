//! `GET /kv`: paginated scans in key order. A page is not a snapshot across ranges.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::State;
use axum::response::Response;
use http::Uri;
use quorate_kv_store_core::api::{
    self, Error, MAX_SCAN_BYTES, MAX_SCAN_ITEMS, ReadLevel, Request, Scan,
};
use quorate_kv_store_core::keys::prefix_end;
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::keys::key_parameter;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};
use serde::Serialize;
use utoipa::ToSchema;

use super::Api;
use super::entry::{Entry, client_key};
use super::options::{Consistency, read_level};
use super::problems::problem;
use super::table::{MAX_KEY_BYTES, Table};

const DEFAULT_LIMIT: usize = 100;
/// The last entry ends beyond the limit of a page.
const MAX_PAGE_BYTES: usize = MAX_SCAN_BYTES as usize + api::MAX_VALUE_BYTES;

#[derive(Default, Serialize, ToSchema)]
struct PageBody {
    entries: Vec<Entry>,
    /// The `start` of the next page, or its `end` in a reverse scan. Absent after the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<Base64>,
}

/// Lists a page of keys with their values.
#[utoipa::path(
    get, path = "/kv", operation_id = "list_keys",
    params(
        ("table" = Option<String>, Query),
        ("prefix" = Option<String>, Query),
        ("start" = Option<String>, Query, description = "The lower bound, inclusive"),
        ("end" = Option<String>, Query, description = "The upper bound, exclusive"),
        ("reverse" = Option<bool>, Query, description = "Lists the highest key first"),
        ("limit" = Option<u32>, Query, description = "The page size"),
        ("consistency" = inline(Option<Consistency>), Query),
        ("r" = Option<u32>, Query, description = "How many replicas must answer an eventual read"),
    ),
    responses(
        (status = 200, description = "A page", body = PageBody),
        (status = 414, description = "A key is too long"),
    ),
)]
pub async fn scan(
    State(api): State<Arc<Api>>,
    uri: Uri,
    usage: ConnectionUsage,
) -> Result<Response, ApiError> {
    let known = [
        "table",
        "prefix",
        "start",
        "end",
        "reverse",
        "limit",
        "consistency",
        "r",
    ];
    let parameters = Parameters::of(&uri, &known)?;
    let scan = parse(&parameters, Table::of(&parameters, &api.config.tables)?)?;
    let (level, class) = read_level(&parameters, api.config.replication_factor)?;
    let _admitted = api.admit(&usage, class).await?;
    let read = |bound| fill_page(&api, scan.clone(), level, bound);
    let page = api
        .measure(class, api.config.reads.run(MAX_PAGE_BYTES, read))
        .await;
    let (page, reserved) = page.map_err(problem)?;
    api.json(&usage, &page, reserved)
}

fn parse(parameters: &Parameters, table: Table<'_>) -> Result<Scan, ApiError> {
    let prefix = table.key(&key_parameter(parameters, "prefix", MAX_KEY_BYTES)?);
    // `next` may be the successor of the longest key.
    let bound = |name| key_parameter(parameters, name, MAX_KEY_BYTES + 1);
    let end = match bound("end")? {
        end if end.is_empty() => prefix_end(&prefix),
        end => prefix_end(&prefix).min(table.key(&end)),
    };
    let reverse = match parameters.value("reverse") {
        None | Some(b"false") => false,
        Some(b"" | b"true") => true,
        Some(_) => return Err(bad_request("reverse", "It must be true or false.")),
    };
    let limit = parameters.number("limit")?.unwrap_or(DEFAULT_LIMIT);
    if !(1..=MAX_SCAN_ITEMS as usize).contains(&limit) {
        return Err(bad_request(
            "limit",
            format!("It must be 1 to {MAX_SCAN_ITEMS}."),
        ));
    }
    Ok(Scan {
        start: prefix.max(table.key(&bound("start")?)),
        end,
        reverse,
        max_items: limit as u32,
        max_bytes: MAX_SCAN_BYTES,
    })
}

/// Joins the core's pages, which may end at any range boundary.
async fn fill_page(
    api: &Api,
    mut scan: Scan,
    level: ReadLevel,
    mut bound: Option<usize>,
) -> Result<PageBody, Error> {
    let (mut body, started) = (PageBody::default(), Instant::now());
    while scan.start < scan.end {
        let api::Response::Page(page) = api
            .store
            .request(Request::Scan(scan.clone(), level).within(bound))
            .await?
        else {
            unreachable!("a scan returns a page");
        };
        for item in page.items {
            scan.max_items = scan
                .max_items
                .checked_sub(1)
                .expect("a page respects its limit");
            let bytes = item.key.len() + item.value.len();
            scan.max_bytes = scan.max_bytes.saturating_sub(bytes as u32);
            bound = bound.map(|left| left.saturating_sub(bytes));
            body.entries.push(item.into());
        }
        let Some(resume) = page.resume else { break };
        scan.resume_at(resume.clone());
        if scan.max_items == 0
            || scan.max_bytes == 0
            || started.elapsed() > api.config.request_timeout
        {
            body.next = (scan.start < scan.end).then(|| client_key(&resume));
            break;
        }
    }
    Ok(body)
}
