//! `GET /v1/ranges`: a page of the ranges, with their leaders and replicas.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use http::Uri;
use quorate_server_base::client_memory::Reservation;
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};

use super::Api;
use super::problems::problem;
use crate::metrics::Class;
use crate::range_list::RangeList;

/// The node's thread reads the size of each listed range, and serves no request meanwhile.
const MAX_LIMIT: usize = 100;

/// Lists a page of the ranges, as this member knows them.
#[utoipa::path(
    get, path = "/v1/ranges", operation_id = "list_ranges",
    params(
        ("offset" = Option<u32>, Query, description = "How many ranges to skip"),
        ("limit" = Option<u32>, Query, description = "The page size", minimum = 1, maximum = 100),
    ),
    responses((status = 200, description = "A page", body = RangeList)),
)]
pub async fn list(
    State(api): State<Arc<Api>>,
    uri: Uri,
    usage: ConnectionUsage,
) -> Result<Response, ApiError> {
    let parameters = Parameters::of(&uri, &["offset", "limit"])?;
    let offset = parameters.number("offset")?.unwrap_or(0);
    let limit = parameters.number("limit")?.unwrap_or(MAX_LIMIT);
    if !(1..=MAX_LIMIT).contains(&limit) {
        let detail = format!("It must be 1 to {MAX_LIMIT}.");
        return Err(bad_request("limit", detail));
    }
    let _admitted = api.admit(&usage, Class::EventualRead).await?;
    let ranges = api.store.ranges(offset, limit).await;
    api.json(&usage, &ranges.map_err(problem)?, Reservation::default())
}
