//! Reads the caller, the parameters and the document of an API request.

use std::str::FromStr;
use std::time::Duration;

use axum::extract::Request;
use http::{HeaderMap, HeaderName, StatusCode, Uri, header};
use quorate_job_queue_core::api::{Caller, Filter};
use quorate_job_queue_core::yaml;
use quorate_server_base::http::body;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};
use serde::de::DeserializeOwned;

pub(super) const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
pub(super) const MAX_BODY_BYTES: usize = 4 << 20;
pub(super) const BODY_LIMIT_NAME: &str = "the limit on requests";
pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_PAGE: usize = 500;
const MAX_PAGE: usize = 1000;

/// Whether the response may be a stream without an end.
pub(super) fn is_stream(uri: &Uri) -> bool {
    uri.query()
        .unwrap_or_default()
        .split('&')
        .any(|pair| pair.starts_with("watch") || pair.starts_with("follow"))
}

/// The segments of the path after `/api/v1`.
pub(super) fn segments(uri: &Uri) -> Vec<&str> {
    uri.path().split('/').skip(3).collect()
}

fn is_submission(uri: &Uri) -> bool {
    matches!(
        segments(uri)[..],
        ["jobs" | "workflows"] | ["crons", _, "trigger" | "backfill"]
    )
}

/// The caller and the query parameters.
pub(super) struct Query {
    pub caller: Caller,
    parameters: Parameters,
}

impl Query {
    /// Every route knows `tenant`, with which the administrator selects one.
    pub fn of(request: &Request, known: &[&str]) -> Result<Self, ApiError> {
        if request.headers().contains_key(IDEMPOTENCY_KEY) && !is_submission(request.uri()) {
            return Err(bad_request(
                "Idempotency-Key",
                "applies only to the submission of a job or a workflow, a trigger and a backfill",
            ));
        }
        let parameters = Parameters::of(request.uri(), &[known, &["tenant"]].concat())?;
        let tenant = parameters
            .value("tenant")
            .map(|name| String::from_utf8_lossy(name).into_owned());
        let caller = match request.extensions().get() {
            Some(Caller::Admin(_)) => Caller::Admin(tenant),
            Some(Caller::Tenant(own)) if tenant.is_none_or(|tenant| tenant == *own) => {
                Caller::Tenant(own.clone())
            }
            _ => {
                return Err(ApiError::new(
                    StatusCode::FORBIDDEN,
                    "forbidden",
                    "Forbidden",
                    "the token belongs to another tenant",
                ));
            }
        };
        Ok(Self { caller, parameters })
    }

    pub fn get<T: FromStr>(&self, name: &str, expected: &str) -> Result<Option<T>, ApiError> {
        let parse = |value| {
            str::from_utf8(value)
                .ok()
                .and_then(|text| text.parse().ok())
                .ok_or_else(|| bad_request(name, format!("must be {expected}")))
        };
        self.parameters.value(name).map(parse).transpose()
    }

    pub fn number(&self, name: &str) -> Result<Option<u64>, ApiError> {
        self.get(name, "a number")
    }

    pub fn flag(&self, name: &str) -> Result<bool, ApiError> {
        Ok(matches!(self.parameters.value(name), Some(b"" | b"1"))
            || self.get(name, "true or false")?.unwrap_or(false))
    }

    pub fn wants_csv(&self) -> Result<bool, ApiError> {
        match self.parameters.value("format") {
            None | Some(b"json") => Ok(false),
            Some(b"csv") if !self.flag("watch")? => Ok(true),
            Some(_) => Err(bad_request(
                "format",
                "must be json or csv, and json for a watch",
            )),
        }
    }

    pub fn limit(&self) -> Result<usize, ApiError> {
        let limit = self.parameters.number("limit")?.unwrap_or(DEFAULT_PAGE);
        (1..=MAX_PAGE)
            .contains(&limit)
            .then_some(limit)
            .ok_or_else(|| bad_request("limit", format!("must be 1 to {MAX_PAGE}")))
    }

    pub fn filter(&self) -> Result<Filter, ApiError> {
        Ok(Filter {
            state: self.get(
                "state",
                "a state such as Pending, Running, Succeeded or Failed",
            )?,
            name: self.get("name", "text")?,
            queue: self.get("queue", "a name")?,
            workflow: self.number("workflow")?,
            before: self.number("before")?,
            since: self.number("since")?,
            limit: self.limit()?,
        })
    }
}

pub(super) fn idempotency_key(request: &Request) -> Result<Option<String>, ApiError> {
    let key = request
        .headers()
        .get(IDEMPOTENCY_KEY)
        .map(|key| key.to_str().map(str::to_owned));
    key.transpose()
        .map_err(|_| bad_request("Idempotency-Key", "must be ASCII"))
}

pub(super) fn parse_id(id: &str) -> Result<u64, ApiError> {
    id.parse()
        .map_err(|_| bad_request("id", "must be a number"))
}

/// Parses the body as YAML if its content type says so, and otherwise as JSON.
pub(super) async fn document<T: DeserializeOwned>(request: Request) -> Result<T, ApiError> {
    let (parts, content) = request.into_parts();
    let bytes = body::read(content, BODY_TIMEOUT, MAX_BODY_BYTES, BODY_LIMIT_NAME).await?;
    parse(&parts.headers, &bytes)
}

/// Like [`document`], but an empty body or `null` gives the default.
pub(super) async fn optional_document<T: DeserializeOwned + Default>(
    request: Request,
) -> Result<T, ApiError> {
    let (parts, content) = request.into_parts();
    let bytes = body::read(content, BODY_TIMEOUT, MAX_BODY_BYTES, BODY_LIMIT_NAME).await?;
    match bytes.trim_ascii() {
        b"" | b"null" => Ok(T::default()),
        _ => parse(&parts.headers, &bytes),
    }
}

fn parse<T: DeserializeOwned>(headers: &HeaderMap, bytes: &[u8]) -> Result<T, ApiError> {
    quorate_parser_guard::guard(|| parse_unguarded(headers, bytes))
        .map_err(|panic| bad_request("body", panic.to_string()))?
}

pub(super) fn is_yaml(headers: &HeaderMap) -> bool {
    headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .is_some_and(|value| value.contains("yaml"))
}

fn parse_unguarded<T: DeserializeOwned>(headers: &HeaderMap, bytes: &[u8]) -> Result<T, ApiError> {
    if !is_yaml(headers) {
        return body::object(bytes);
    }
    let text = str::from_utf8(bytes).map_err(|_| bad_request("body", "must be UTF-8"))?;
    let value = tokio::task::block_in_place(|| yaml::read(text));
    let json = value
        .map_err(|error| bad_request("body", error))?
        .to_string();
    body::object(json.as_bytes()).map_err(|mut error| {
        // The position refers to the JSON form.
        let detail = &mut error.problem.detail;
        detail.truncate(detail.rfind(" at line ").unwrap_or(detail.len()));
        error
    })
}
