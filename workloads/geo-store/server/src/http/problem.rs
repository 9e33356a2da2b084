//! GeoStore errors as HTTP problem details.

use std::time::Duration;

use axum::http::StatusCode;
use quorate_geo_store_core::api::Error;
use quorate_server_base::http::problem::ApiError;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Maps an error to its status and problem type. Only after a 504 may a write have taken effect.
pub fn from_error(error: Error) -> ApiError {
    let (status, kind, title) = match error {
        Error::WrongType(_) => (StatusCode::CONFLICT, "wrong-type", "Wrong type"),
        Error::Overflow => (StatusCode::CONFLICT, "overflow", "Overflow"),
        Error::NotAnInteger => (StatusCode::CONFLICT, "not-an-integer", "Not an integer"),
        Error::TooLarge(_) => (StatusCode::PAYLOAD_TOO_LARGE, "too-large", "Too large"),
        Error::Invalid(_) => (StatusCode::BAD_REQUEST, "bad-request", "Bad request"),
        Error::PreconditionFailed => (
            StatusCode::PRECONDITION_FAILED,
            "precondition-failed",
            "Precondition failed",
        ),
        Error::SessionTimeout => (
            StatusCode::SERVICE_UNAVAILABLE,
            "session-timeout",
            "Session timeout",
        ),
        Error::Unavailable(_) | Error::Loading | Error::NeedsReplyRoom(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable",
            "Unavailable",
        ),
        Error::Timeout(_) => (StatusCode::GATEWAY_TIMEOUT, "timeout", "Outcome unknown"),
    };
    let problem = ApiError::new(status, kind, title, error.to_string()).cause(error.cause());
    match status {
        StatusCode::SERVICE_UNAVAILABLE => problem.retry_after(RETRY_AFTER),
        _ => problem,
    }
}

/// 404 for a read.
pub fn not_found() -> ApiError {
    let detail = "The key or field does not exist in this region.";
    ApiError::new(StatusCode::NOT_FOUND, "not-found", "Not found", detail)
}
