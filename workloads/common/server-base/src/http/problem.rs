//! HTTP errors as problem details (RFC 9457), and the errors that all APIs share. 503 and 429 mean that the request had no
//! effect and will have none. 504 means that the outcome is unknown.

use std::time::Duration;

use axum::response::{IntoResponse, Response};
use http::{HeaderName, HeaderValue, Method, StatusCode, header};
use quorate_wire::{PROBLEM_BASE, Problem};

use super::refusal;
use crate::refusals::Cause;

/// `Retry-After` for a full queue. Queues drain quickly.
const BUSY_RETRY_AFTER: Duration = Duration::from_secs(1);

/// An HTTP error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    /// The body. Boxed to keep `Result`s small.
    pub problem: Box<Problem>,
    /// When to try again.
    pub retry_after: Option<Duration>,
    /// What a client listener counts the response as. It follows from the status, unless the kind sets it.
    pub cause: Option<Cause>,
}

impl ApiError {
    /// An error of the type [`PROBLEM_BASE`]`kind`. `detail` gives the cause and the next step.
    pub fn new(status: StatusCode, kind: &str, title: &str, detail: impl Into<String>) -> Self {
        let problem = Problem {
            kind: format!("{PROBLEM_BASE}{kind}"),
            title: title.into(),
            status: status.as_u16(),
            detail: detail.into(),
            field: None,
            leader: None,
        };
        Self {
            problem: Box::new(problem),
            retry_after: None,
            cause: refusal::cause_of_status(status),
        }
    }

    /// Names the field, parameter or header that is wrong.
    pub fn field(mut self, field: impl Into<String>) -> Self {
        self.problem.field = Some(field.into());
        self
    }

    /// Names the leader.
    pub fn leader(mut self, leader: Option<String>) -> Self {
        self.problem.leader = leader;
        self
    }

    /// Sets the cause. `None` is for an error that is no refusal, or that the kind has counted already.
    pub fn cause(mut self, cause: impl Into<Option<Cause>>) -> Self {
        self.cause = cause.into();
        self
    }

    /// Says when to try again.
    pub fn retry_after(mut self, after: Duration) -> Self {
        self.retry_after = Some(after);
        self
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status =
            StatusCode::from_u16(self.problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, axum::Json(&self.problem)).into_response();
        let headers = response.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/problem+json"),
        );
        if let Some(after) = self.retry_after {
            // Whole seconds, rounded up: 0 would cause immediate retries.
            headers.insert(
                header::RETRY_AFTER,
                HeaderValue::from(after.as_millis().div_ceil(1000).max(1) as u64),
            );
        }
        // For a listener that has an `ErrorFormat`.
        response.extensions_mut().insert(self);
        response
    }
}

/// Renders an error for a protocol whose clients do not read problem details.
pub type ErrorFormat = fn(StatusCode, &str) -> Response;

/// Replaces the body of an [`ApiError`]'s response. Its status and its other headers stay.
pub fn reformat(response: &mut Response, format: ErrorFormat) {
    if let Some(error) = response.extensions_mut().remove::<ApiError>() {
        let (head, body) = format(response.status(), &error.problem.detail).into_parts();
        response.headers_mut().remove(header::CONTENT_LENGTH);
        response.headers_mut().extend(head.headers);
        *response.body_mut() = body;
    }
}

/// An error response with an optional extra header.
#[derive(Debug)]
pub struct HttpError {
    /// The problem.
    pub error: ApiError,
    /// A header such as `Location`.
    pub header: Option<(HeaderName, String)>,
}

impl From<ApiError> for HttpError {
    fn from(error: ApiError) -> Self {
        Self {
            error,
            header: None,
        }
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let header = self.header.map(|header| [header]);
        (header, self.error).into_response()
    }
}

/// 400: `field` is wrong.
pub fn bad_request(field: &str, detail: impl Into<String>) -> ApiError {
    ApiError::new(
        StatusCode::BAD_REQUEST,
        "bad-request",
        "Bad request",
        detail,
    )
    .field(field)
}

/// 408: the body did not come in time; nothing was done.
pub fn slow_body() -> ApiError {
    let detail = "Reading the request body timed out. Nothing was done; send it again.";
    ApiError::new(
        StatusCode::REQUEST_TIMEOUT,
        "slow-request",
        "Request too slow",
        detail,
    )
}

/// 413: more than the limit of that name.
pub fn too_large(field: &str, limit_name: &str, limit: usize) -> ApiError {
    let detail =
        format!("It is larger than {limit_name} allows ({limit} bytes). Nothing was done.");
    ApiError::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "too-large",
        "Too large",
        detail,
    )
    .field(field)
}

/// 429: a queue is full.
pub fn busy(what: &str) -> ApiError {
    let detail = format!("The member is overloaded: {what}. Nothing was done; try again later.");
    ApiError::new(StatusCode::TOO_MANY_REQUESTS, "busy", "Busy", detail)
        .retry_after(BUSY_RETRY_AFTER)
        .cause(Cause::Overloaded)
}

impl From<crate::client_memory::Exhausted> for ApiError {
    fn from(exhausted: crate::client_memory::Exhausted) -> Self {
        busy(&exhausted.to_string())
    }
}

/// 500: should not happen.
pub fn internal(detail: impl Into<String>) -> ApiError {
    ApiError::new(
        StatusCode::INTERNAL_SERVER_ERROR,
        "internal",
        "Internal error",
        detail,
    )
}

/// 404: unknown path. `api` lists the valid ones.
pub fn no_such_path(path: &str, api: &str) -> ApiError {
    let detail = format!("The path {path} does not exist. The API serves {api}.");
    ApiError::new(
        StatusCode::NOT_FOUND,
        "no-such-path",
        "No such path",
        detail,
    )
}

/// The handler for [`axum::Router::method_not_allowed_fallback`].
pub async fn method_not_allowed(method: Method) -> ApiError {
    no_such_method(method.as_str())
}

/// 405: method not allowed.
pub fn no_such_method(method: &str) -> ApiError {
    let detail = format!("{method} is not allowed on this path.");
    ApiError::new(
        StatusCode::METHOD_NOT_ALLOWED,
        "no-such-method",
        "No such method",
        detail,
    )
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn api_error_is_sent_as_problem_details() {
        let refusal = ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "no-leader",
            "No leader",
            "Try again.",
        )
        .leader(Some("http://a:7070".into()))
        .retry_after(Duration::from_millis(200));
        let response = refusal.clone().into_response();
        assert_eq!(response.status(), 503);
        assert_eq!(
            response.headers()["content-type"],
            "application/problem+json"
        );
        assert_eq!(response.headers()["retry-after"], "1");
        let body = response.into_body().collect().await.unwrap().to_bytes();
        let problem: Problem = serde_json::from_slice(&body).unwrap();
        assert_eq!(problem, *refusal.problem);
        assert_eq!(problem.kind, "https://quorate.dev/problems/no-leader");
    }
}
