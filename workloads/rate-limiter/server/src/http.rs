//! The RateLimiter's JSON API: `POST /api/v1/check`, `/api/v1/check:batch`, and `/api/v1/explain`, which consumes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::http::header::CONTENT_TYPE;
use ::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use quorate_rate_limiter_core::{Action, DecisionMode, Descriptor, OnPartition, Sharing, Source};
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::body::{Object, object};
use quorate_server_base::http::openapi::{self, Security};
use quorate_server_base::http::problem::{ApiError, bad_request, method_not_allowed, no_such_path};
use quorate_server_base::http::route_table::RouteTable;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::api::Api;
use crate::batch::decide_all;
use crate::headers::{Headers, LEGACY_HEADERS, POLICY, RATE_LIMIT, legacy_values};
use crate::verdict::{RuleResult, Verdict};

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CheckRequest {
    #[serde(default)]
    domain: String,
    #[serde(default)]
    descriptor: BTreeMap<String, String>,
    #[serde(default = "one")]
    #[schema(default = 1)]
    cost: u32,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BatchRequest {
    #[schema(value_type = Vec<CheckRequest>)]
    checks: Vec<Object<CheckRequest>>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct CheckResponse {
    allowed: bool,
    /// Leaky bucket: how long the caller should delay the request.
    #[serde(skip_serializing_if = "is_zero")]
    delay_ms: u64,
    rules: Vec<RuleResponse>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct RuleResponse {
    name: String,
    allowed: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    shadow: bool,
    limit: u32,
    window_ms: u64,
    remaining: u32,
    reset_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_after_ms: Option<u64>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ExplainResponse {
    allowed: bool,
    #[serde(skip_serializing_if = "is_zero")]
    delay_ms: u64,
    rules: Vec<RuleExplanation>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct RuleExplanation {
    #[serde(flatten)]
    answer: RuleResponse,
    /// How the members enforce this limit together: `Owner`, `Lease` or `Gossip`.
    #[schema(value_type = String)]
    sharing: Sharing,
    /// The member that decided.
    decided_by: String,
    /// The age of the quota lease or gossip state used. 0 when the owner decided.
    age_ms: u64,
    /// The fallback that applied because peers were unreachable or usage was lost: `Local`,
    /// `Deny` or `Allow`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    on_partition: Option<OnPartition>,
    /// How long lost usage may still count.
    #[serde(skip_serializing_if = "is_zero")]
    in_doubt_ms: u64,
}

#[derive(Serialize, ToSchema)]
struct BatchResponse {
    results: Vec<CheckResponse>,
}

fn one() -> u32 {
    1
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The routes of the HTTP API.
pub fn table() -> RouteTable<Arc<Api>> {
    let mut api = OpenApiRouter::default()
        .routes(routes!(check))
        .routes(routes!(batch))
        .routes(routes!(explain))
        .merge(crate::admission::http::table());
    // These routes are served apart, because they take other credentials.
    let document = api.get_openapi_mut();
    document.merge(crate::policy::http::table().into_openapi());
    document.merge(crate::limited_keys::http::table().into_openapi());
    openapi::publish("RateLimiter", Security::OptionalBearer, api)
}

impl Api {
    /// The routes of the client listener that are not gRPC's.
    pub fn routes(self) -> Router {
        table()
            .into_router()
            .fallback(|uri: Uri| async move {
                no_such_path(
                    uri.path(),
                    "/api/v1/check, /api/v1/check:batch, /api/v1/explain, /api/v1/limited-keys, /api/v1/permits, /api/v1/services and Envoy's gRPC",
                )
            })
            .method_not_allowed_fallback(method_not_allowed)
            .with_state(Arc::new(self))
    }

    async fn evaluate(&self, check: &CheckRequest, purpose: DecisionMode) -> Verdict {
        let entries = check.descriptor.iter();
        let entries: Vec<_> = entries
            .map(|(key, value)| (key.as_str(), value.as_str()))
            .collect();
        let descriptor = Descriptor {
            domain: &check.domain,
            entries: &entries,
            cost: check.cost,
            action: Action::Consume,
            limit_override: None,
        };
        self.limiter.evaluate(&[descriptor], purpose).await
    }

    fn explained(&self, rule_response: RuleResponse, result: &RuleResult<'_>) -> RuleExplanation {
        let source = result.outcome.source;
        let owner = match source {
            Source::InDoubt(_) if result.op.sharing == Sharing::Gossip => None,
            Source::Counter | Source::InDoubt(_) => self.limiter.owner(result.op),
            Source::Lease(_) | Source::Gossip(_) | Source::LocalFallback => None,
        };
        RuleExplanation {
            answer: rule_response,
            sharing: result.op.sharing,
            decided_by: owner.unwrap_or_else(|| self.name.clone()),
            age_ms: match source {
                Source::Lease(age) | Source::Gossip(age) => age.div_ceil(1000),
                Source::Counter | Source::LocalFallback | Source::InDoubt(_) => 0,
            },
            on_partition: matches!(source, Source::LocalFallback | Source::InDoubt(_))
                .then_some(result.op.on_partition),
            in_doubt_ms: match source {
                Source::InDoubt(rest) => rest.div_ceil(1000),
                _ => 0,
            },
        }
    }
}

/// Whether the client asked for the `X-RateLimit-*` headers.
fn wants_legacy_headers(uri: &Uri) -> Result<bool, ApiError> {
    match uri.query() {
        None | Some("") => Ok(false),
        Some(query) if query.eq_ignore_ascii_case("headers=X-RateLimit") => Ok(true),
        Some(_) => Err(bad_request(
            "headers",
            "The only parameter is `headers`, and its only value `X-RateLimit`.",
        )),
    }
}

/// Checks a request against the rules, and consumes its cost if it is allowed.
///
/// The query `?headers=X-RateLimit` adds the `X-RateLimit-*` response headers.
// It is not declared as a parameter: in openapi-python-client's code, that name collides with a
// local variable, and every call fails.
#[utoipa::path(
    post, path = "/api/v1/check",
    request_body = CheckRequest,
    responses(
        (status = 200, description = "Allowed",
            body = CheckResponse,
            headers(("RateLimit" = String), ("RateLimit-Policy" = String))),
        (status = 429, description = "Over a limit, or the member is busy",
            headers(("RateLimit" = String), ("RateLimit-Policy" = String))),
    ),
)]
async fn check(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
    usage: ConnectionUsage,
    body: Body,
) -> Result<Response, ApiError> {
    let wants_legacy = wants_legacy_headers(&uri)?;
    let request: CheckRequest = api.read(&usage, &headers, body).await?;
    let verdict = api.evaluate(&request, DecisionMode::Decide).await;
    let mut response = match verdict.is_allowed() {
        true => Json(check_response(&verdict)).into_response(),
        false => over_limit_error(&verdict).into_response(),
    };
    if let Some(limit_headers) = Headers::of(&verdict) {
        for (name, value) in [
            (RATE_LIMIT, limit_headers.rate_limit),
            (POLICY, limit_headers.policy),
        ] {
            if let Ok(value) = HeaderValue::try_from(value) {
                response.headers_mut().insert(name, value);
            }
        }
    }
    if let Some(values) = legacy_values(&verdict).filter(|_| wants_legacy) {
        let limit_headers = LEGACY_HEADERS
            .into_iter()
            .zip(values.map(HeaderValue::from));
        limit_headers.for_each(|(name, value)| drop(response.headers_mut().insert(name, value)));
    }
    Ok(response)
}

/// Runs many independent checks.
#[utoipa::path(
    post, path = "/api/v1/check:batch",
    request_body = BatchRequest,
    responses((status = 200, description = "One result per check", body = BatchResponse)),
)]
async fn batch(
    State(api): State<Arc<Api>>,
    headers: HeaderMap,
    usage: ConnectionUsage,
    body: Body,
) -> Result<Response, ApiError> {
    let (bytes, _admitted) = api.bytes(&usage, &headers, body).await?;
    let request: BatchRequest = object(&bytes)?;
    let api = &*api;
    let results = decide_all(&request.checks, |check| async move {
        check_response(&api.evaluate(&check.0, DecisionMode::Decide).await)
    });
    let results = results.await?;
    let json = serde_json::to_vec(&BatchResponse { results }).expect("the results are JSON");
    let body = api.admission.response_body(&usage, json.into())?;
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

/// Shows how a check would be decided, and consumes nothing.
#[utoipa::path(
    post, path = "/api/v1/explain",
    request_body = CheckRequest,
    responses((status = 200, description = "The decision", body = ExplainResponse)),
)]
async fn explain(
    State(api): State<Arc<Api>>,
    headers: HeaderMap,
    usage: ConnectionUsage,
    body: Body,
) -> Result<Json<ExplainResponse>, ApiError> {
    let request: CheckRequest = api.read(&usage, &headers, body).await?;
    let verdict = api.evaluate(&request, DecisionMode::Explain).await;
    let limit_headers = check_response(&verdict);
    let rules = limit_headers.rules.into_iter().zip(verdict.results());
    Ok(Json(ExplainResponse {
        allowed: limit_headers.allowed,
        delay_ms: limit_headers.delay_ms,
        rules: rules
            .map(|(rule_response, result)| api.explained(rule_response, &result))
            .collect(),
    }))
}

fn check_response(verdict: &Verdict) -> CheckResponse {
    let rules = verdict.results().map(|result| {
        let (quota, op_result) = (&result.op.quota, result.outcome);
        let retry = result.retry_after().filter(|_| !op_result.is_within_limit);
        RuleResponse {
            name: result.name.to_owned(),
            allowed: op_result.is_within_limit,
            shadow: result.op.is_shadow,
            limit: quota.limit,
            window_ms: quota.window.length() / 1000,
            remaining: op_result.remaining,
            reset_ms: op_result.reset_after.div_ceil(1000),
            retry_after_ms: retry.map(milliseconds),
        }
    });
    CheckResponse {
        allowed: verdict.is_allowed(),
        delay_ms: milliseconds(verdict.delay()),
        rules: rules.collect(),
    }
}

/// Rounded up, so that a client never retries too early.
fn milliseconds(time: Duration) -> u64 {
    time.as_micros()
        .div_ceil(1000)
        .try_into()
        .unwrap_or(u64::MAX)
}

/// The 429 error, naming the rule that blocks longest. It has no `Retry-After` if the cost exceeds the rule's capacity.
fn over_limit_error(verdict: &Verdict) -> ApiError {
    let refusing = verdict.results().filter(RuleResult::is_over_limit);
    let longest = refusing.max_by_key(|result| result.retry_after().unwrap_or(Duration::MAX));
    let detail = longest.as_ref().map_or_else(String::new, |result| {
        let name = result.name;
        match result.retry_after() {
            _ if result.outcome.is_out_of_capacity => {
                format!("The counter table is full, and the rule {name} needs a new counter: raise limits.maxCounters.")
            }
            Some(after) if matches!(result.outcome.source, Source::InDoubt(_)) => {
                let seconds = after.as_secs_f64();
                format!("The count of the rule {name} was lost, and onPartition denies the request. Try again in {seconds:.3} s.")
            }
            Some(after) => {
                let seconds = after.as_secs_f64();
                format!("The request exceeds the limit of the rule {name}. Try again in {seconds:.3} s.")
            }
            None => {
                let capacity = result.op.quota.capacity();
                format!("The rule {name} allows a cost of at most {capacity} per request.")
            }
        }
    });
    let status = StatusCode::TOO_MANY_REQUESTS;
    // The decision has counted the refusal.
    let refusal = ApiError::new(status, "quota-exceeded", "Quota exceeded", detail).cause(None);
    match longest.and_then(|result| result.retry_after()) {
        Some(after) => refusal.retry_after(after),
        None => refusal,
    }
}
