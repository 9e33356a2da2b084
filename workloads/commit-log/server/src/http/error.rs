//! Error and redirect responses of the broker's HTTP API.

use std::time::Duration;

use ::http::StatusCode;
use ::http::header::LOCATION;
use quorate_server_base::http::problem::{ApiError, HttpError};

/// The `Retry-After` value. Leader changes complete within it.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// 307: another broker has the data.
pub fn moved(what: &str, location: String) -> HttpError {
    let detail = format!(
        "{what} is served by another broker: {location} (`curl --location` follows the redirect)."
    );
    let status = StatusCode::TEMPORARY_REDIRECT;
    HttpError {
        error: ApiError::new(status, "moved", "Moved", detail),
        header: Some((LOCATION, location)),
    }
}

/// 404.
pub fn not_found(kind: &str, title: &str, detail: String) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, kind, title, detail)
}

/// 503: temporarily unavailable.
pub fn unavailable(detail: &str) -> ApiError {
    let status = StatusCode::SERVICE_UNAVAILABLE;
    ApiError::new(status, "not-served", "Temporarily unavailable", detail).retry_after(RETRY_AFTER)
}

/// 409.
pub fn conflict(kind: &str, title: &str, detail: &str) -> ApiError {
    ApiError::new(StatusCode::CONFLICT, kind, title, detail)
}
