//! Error and redirect responses of the HTTP API.

use std::time::Duration;

use ::http::StatusCode;
use ::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use quorate_node::http::problem::Refusal;

/// The `Retry-After` value. Leader changes complete within it.
const SOON: Duration = Duration::from_secs(1);

/// A problem response with an optional redirect target.
#[derive(Debug)]
pub struct Refused {
    refusal: Refusal,
    location: Option<String>,
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        Self {
            refusal,
            location: None,
        }
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        let location = self.location.map(|location| [(LOCATION, location)]);
        (location, self.refusal).into_response()
    }
}

/// 307: another broker has the data.
pub fn moved(what: &str, there: String) -> Refused {
    let detail = format!("{what} is served by another broker: {there} (`curl --location` follows the redirect).");
    let status = StatusCode::TEMPORARY_REDIRECT;
    Refused {
        refusal: Refusal::new(status, "moved", "Moved", detail),
        location: Some(there),
    }
}

/// 404.
pub fn nothing(kind: &str, title: &str, detail: String) -> Refusal {
    Refusal::new(StatusCode::NOT_FOUND, kind, title, detail)
}

/// 503: temporarily unavailable.
pub fn not_served(detail: &str) -> Refusal {
    let status = StatusCode::SERVICE_UNAVAILABLE;
    Refusal::new(status, "not-served", "Temporarily unavailable", detail).retry_after(SOON)
}
