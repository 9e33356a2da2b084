//! Error and redirect responses of the HTTP API.

use std::time::Duration;

use ::http::StatusCode;
use ::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use quorate_node::http::problem::ApiError;

/// The `Retry-After` value. Leader changes complete within it.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A problem response with an optional redirect target.
#[derive(Debug)]
pub struct ErrorResponse {
    refusal: ApiError,
    location: Option<String>,
}

impl From<ApiError> for ErrorResponse {
    fn from(refusal: ApiError) -> Self {
        Self {
            refusal,
            location: None,
        }
    }
}

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        let location = self.location.map(|location| [(LOCATION, location)]);
        (location, self.refusal).into_response()
    }
}

/// 307: another broker has the data.
pub fn moved(what: &str, location: String) -> ErrorResponse {
    let detail = format!(
        "{what} is served by another broker: {location} (`curl --location` follows the redirect)."
    );
    let status = StatusCode::TEMPORARY_REDIRECT;
    ErrorResponse {
        refusal: ApiError::new(status, "moved", "Moved", detail),
        location: Some(location),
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
