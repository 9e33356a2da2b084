//! The routes of usage, chargeback and the audit log.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Request as HttpRequest, State};
use axum::response::{IntoResponse, Response};
use http::header;
use quorate_job_queue_core::api::Request;
use quorate_job_queue_core::storage::{Journal, read_records};
use quorate_server_base::http::problem::bad_request;
use serde_json::{Value, json};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::dispatch::{Reply, Shared, respond};
use crate::scheduler::csv;
use crate::scheduler::handle::Handle;
use crate::scheduler::problems::problem;
use crate::scheduler::query::Query;
use crate::scheduler::schemas::{
    AuditRecordPage, ChargeList, Format, RecordQuery, Tenant, UsageList, UsageRecordPage, Watch,
};

pub(super) fn routes() -> OpenApiRouter<Arc<Handle>> {
    OpenApiRouter::default()
        .routes(routes!(usage))
        .routes(routes!(chargeback))
        .routes(routes!(usage_records))
        .routes(routes!(audit_records))
}

/// Returns each queue's total usage.
#[utoipa::path(
    get, path = "/api/v1/usage",
    params(("format" = inline(Option<Format>), Query), Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((UsageList = "application/json"),
                (UsageList = "application/x-ndjson"),
                (String = "text/csv"))),
    ),
)]
async fn usage(State(handle): Shared, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &["watch", "format"])?;
    report(handle, query, Request::GetUsage, csv::USAGE_TOTALS).await
}

/// Returns hours and cost by tenant, month, queue and resource.
#[utoipa::path(
    get, path = "/api/v1/usage/chargeback",
    params(
        ("month" = Option<String>, Query, description = "Only this month in UTC, as YYYY-MM"),
        ("format" = inline(Option<Format>), Query),
        Watch,
        Tenant,
    ),
    responses(
        (status = 200, description = "OK",
            content((ChargeList = "application/json"),
                (ChargeList = "application/x-ndjson"),
                (String = "text/csv"))),
        (status = 409, description = "The upgrade that adds chargeback is not complete"),
    ),
)]
async fn chargeback(State(handle): Shared, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &["watch", "format", "month"])?;
    let month = query.get("month", "a year and a month, such as 2026-12")?;
    report(handle, query, Request::GetChargeback(month), csv::CHARGES).await
}

async fn report(handle: Arc<Handle>, query: Query, request: Request, columns: &[&str]) -> Reply {
    if !query.wants_csv()? {
        return respond(handle, query, request).await;
    }
    let page = handle.request(&query.caller, request).await;
    Ok(csv_response(columns, &page.map_err(problem)?))
}

/// Lists a tenant's usage records.
#[utoipa::path(
    get, path = "/api/v1/usage/records",
    params(RecordQuery, Tenant),
    responses(
        (status = 200, description = "OK",
            content((UsageRecordPage = "application/json"), (String = "text/csv"))),
    ),
)]
async fn usage_records(State(handle): Shared, request: HttpRequest) -> Reply {
    records(handle, request, Journal::Usage, csv::USAGE_RECORDS).await
}

/// Lists a tenant's audit records.
#[utoipa::path(
    get, path = "/api/v1/audit",
    params(RecordQuery, Tenant),
    responses(
        (status = 200, description = "OK",
            content((AuditRecordPage = "application/json"), (String = "text/csv"))),
    ),
)]
async fn audit_records(State(handle): Shared, request: HttpRequest) -> Reply {
    records(handle, request, Journal::Audit, csv::AUDIT_RECORDS).await
}

async fn records(
    handle: Arc<Handle>,
    request: HttpRequest,
    journal: Journal,
    columns: &[&str],
) -> Reply {
    let query = Query::of(&request, &["after", "limit", "format"])?;
    let tenant = query
        .caller
        .tenant()
        .ok_or_else(|| bad_request("tenant", "must name a tenant: each has its own records"))?
        .to_owned();
    let (after, limit) = (query.number("after")?.unwrap_or(0), query.limit()?);
    // Earlier records belong to a removed tenant of this name. The request also confirms that the
    // local store is current.
    let start = handle
        .request(&query.caller, Request::GetRecordStart(journal))
        .await;
    let after = after.max(start.map_err(problem)?.as_u64().expect("a sequence number"));
    let items = handle
        .read(move |view| read_records(view, journal, &tenant, after, limit + 1))
        .await
        .map_err(problem)?;
    let page = json!({ "items": items[..limit.min(items.len())], "more": items.len() > limit });
    Ok(if query.wants_csv()? {
        csv_response(columns, &page)
    } else {
        Json(page).into_response()
    })
}

fn csv_response(columns: &[&str], page: &Value) -> Response {
    (
        [(header::CONTENT_TYPE, "text/csv")],
        csv::render(columns, page),
    )
        .into_response()
}
