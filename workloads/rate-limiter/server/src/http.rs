//! The JSON API: `POST /api/v1/check`, `/api/v1/check:batch`, and `/api/v1/explain`, which consumes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, post};
use axum::{Json, Router};
use futures::future::join_all;
use quorate_node::http::admission::{Admission, Held};
use quorate_node::http::body::{self, Object, object};
use quorate_node::http::problem::{Refusal, bad_request, no_such_method, no_such_path};
use quorate_rate_limiter_core::{Act, Ask, OnPartition, Purpose, Sharing, Source};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::headers::{Headers, LEFT, POLICY, TRIPLET, triplet};
use crate::judgement::{Judgement, Said};
use crate::limiter::{Limiter, TOGETHER};

/// How long a client has to send a request body.
pub const PATIENCE: Duration = Duration::from_secs(5);

/// What the handlers share.
pub struct Api {
    /// Decides the requests.
    pub limiter: Arc<Limiter>,
    /// This member's name, for `decidedBy`.
    pub name: String,
    /// Bounds in-flight requests.
    pub admission: Arc<Admission>,
    /// The largest body.
    pub max_request_bytes: usize,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Check {
    #[serde(default)]
    domain: String,
    #[serde(default)]
    descriptor: BTreeMap<String, String>,
    #[serde(default = "one")]
    cost: u32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Checks {
    checks: Vec<Object<Check>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    allowed: bool,
    /// Leaky bucket: how long the caller should delay the request.
    #[serde(skip_serializing_if = "is_nothing")]
    delay_ms: u64,
    rules: Vec<RuleAnswer>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RuleAnswer {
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

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Explanation {
    allowed: bool,
    #[serde(skip_serializing_if = "is_nothing")]
    delay_ms: u64,
    rules: Vec<Explained>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Explained {
    #[serde(flatten)]
    answer: RuleAnswer,
    /// How members share this limit.
    sharing: Sharing,
    /// The member that decided.
    decided_by: String,
    /// The age of the lease or gossip state used. 0 when the owner decided.
    age_ms: u64,
    /// The fallback that applied because peers were unreachable or usage was lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    on_partition: Option<OnPartition>,
    /// How long lost usage may still count.
    #[serde(skip_serializing_if = "is_nothing")]
    in_doubt_ms: u64,
}

#[derive(Serialize)]
struct Answers {
    results: Vec<Answer>,
}

fn one() -> u32 {
    1
}

fn is_nothing(number: &u64) -> bool {
    *number == 0
}

impl Api {
    /// The routes of the client listener that are not gRPC's.
    pub fn routes(self) -> Router {
        let only = |method: MethodRouter<Arc<Self>>| {
            method.fallback(|method: Method| async move { no_such_method(method.as_str()) })
        };
        Router::new()
            .route("/api/v1/check", only(post(check)))
            .route("/api/v1/check:batch", only(post(batch)))
            .route("/api/v1/explain", only(post(explain)))
            .fallback(|uri: Uri| async move {
                no_such_path(
                    uri.path(),
                    "/api/v1/check, /api/v1/check:batch, /api/v1/explain and Envoy's gRPC",
                )
            })
            .with_state(Arc::new(self))
    }

    async fn read<T: DeserializeOwned>(
        &self,
        held: &Held,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<T, Refusal> {
        let (limit, name) = (self.max_request_bytes, "max-request-bytes");
        let _admitted = self.admission.admit(held, headers, limit, "body", name)?;
        object(&body::read(body, PATIENCE, limit, name).await?)
    }

    async fn judge(&self, check: &Check, purpose: Purpose) -> Judgement {
        let entries = check.descriptor.iter();
        let entries: Vec<_> = entries
            .map(|(key, value)| (key.as_str(), value.as_str()))
            .collect();
        let ask = Ask {
            domain: &check.domain,
            entries: &entries,
            cost: check.cost,
            act: Act::Take,
            own: None,
        };
        self.limiter.judge(&[ask], purpose).await
    }

    fn explained(&self, answer: RuleAnswer, said: &Said<'_>) -> Explained {
        let source = said.finding.source;
        let owner = match source {
            Source::Doubt(_) if said.claim.sharing == Sharing::Gossip => None,
            Source::Counter | Source::Doubt(_) => self.limiter.owner(said.claim),
            Source::Loan(_) | Source::Hearsay(_) | Source::Alone => None,
        };
        Explained {
            answer,
            sharing: said.claim.sharing,
            decided_by: owner.unwrap_or_else(|| self.name.clone()),
            age_ms: match source {
                Source::Loan(age) | Source::Hearsay(age) => age.div_ceil(1000),
                Source::Counter | Source::Alone | Source::Doubt(_) => 0,
            },
            on_partition: matches!(source, Source::Alone | Source::Doubt(_))
                .then_some(said.claim.on_partition),
            in_doubt_ms: match source {
                Source::Doubt(rest) => rest.div_ceil(1000),
                _ => 0,
            },
        }
    }
}

/// Whether the client asked for the `X-RateLimit-*` headers.
fn wants_triplet(uri: &Uri) -> Result<bool, Refusal> {
    match uri.query() {
        None | Some("") => Ok(false),
        Some(query) if query.eq_ignore_ascii_case("headers=X-RateLimit") => Ok(true),
        Some(_) => Err(bad_request(
            "headers",
            "The only parameter is `headers`, and its only value `X-RateLimit`.",
        )),
    }
}

async fn check(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
    held: Held,
    body: Body,
) -> Result<Response, Refusal> {
    let wants_triplet = wants_triplet(&uri)?;
    let asked: Check = api.read(&held, &headers, body).await?;
    let judgement = api.judge(&asked, Purpose::Decide).await;
    let mut response = match judgement.is_allowed() {
        true => Json(answer(&judgement)).into_response(),
        false => refusal(&judgement).into_response(),
    };
    if let Some(told) = Headers::of(&judgement) {
        for (name, value) in [(LEFT, told.left), (POLICY, told.policy)] {
            if let Ok(value) = HeaderValue::try_from(value) {
                response.headers_mut().insert(name, value);
            }
        }
    }
    if let Some(values) = triplet(&judgement).filter(|_| wants_triplet) {
        let told = TRIPLET.into_iter().zip(values.map(HeaderValue::from));
        told.for_each(|(name, value)| drop(response.headers_mut().insert(name, value)));
    }
    Ok(response)
}

async fn batch(
    State(api): State<Arc<Api>>,
    headers: HeaderMap,
    held: Held,
    body: Body,
) -> Result<Json<Answers>, Refusal> {
    let asked: Checks = api.read(&held, &headers, body).await?;
    let mut results = Vec::with_capacity(asked.checks.len());
    // Run concurrently, so that the timeouts for an unreachable owner do not add up.
    for checks in asked.checks.chunks(TOGETHER) {
        let judged = checks.iter().map(|it| api.judge(&it.0, Purpose::Decide));
        results.extend(join_all(judged).await.iter().map(answer));
    }
    Ok(Json(Answers { results }))
}

async fn explain(
    State(api): State<Arc<Api>>,
    headers: HeaderMap,
    held: Held,
    body: Body,
) -> Result<Json<Explanation>, Refusal> {
    let asked: Check = api.read(&held, &headers, body).await?;
    let judgement = api.judge(&asked, Purpose::Explain).await;
    let told = answer(&judgement);
    let rules = told.rules.into_iter().zip(judgement.said());
    Ok(Json(Explanation {
        allowed: told.allowed,
        delay_ms: told.delay_ms,
        rules: rules
            .map(|(answer, said)| api.explained(answer, &said))
            .collect(),
    }))
}

fn answer(judgement: &Judgement) -> Answer {
    let rules = judgement.said().map(|said| {
        let (quota, finding) = (&said.claim.quota, said.finding);
        let retry = said.retry_after().filter(|_| !finding.fits);
        RuleAnswer {
            name: said.name.to_owned(),
            allowed: finding.fits,
            shadow: said.claim.is_shadow,
            limit: quota.limit,
            window_ms: quota.window.length() / 1000,
            remaining: finding.remaining,
            reset_ms: finding.fresh_in.div_ceil(1000),
            retry_after_ms: retry.map(milliseconds),
        }
    });
    Answer {
        allowed: judgement.is_allowed(),
        delay_ms: milliseconds(judgement.delay()),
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
fn refusal(judgement: &Judgement) -> Refusal {
    let refusing = judgement.said().filter(Said::refuses);
    let longest = refusing.max_by_key(|said| said.retry_after().unwrap_or(Duration::MAX));
    let detail = longest.as_ref().map_or_else(String::new, |said| {
        let name = said.name;
        match said.retry_after() {
            _ if said.finding.is_crowded_out => {
                format!("All counters are in use, and the rule {name} needs another: raise limits.maxCounters.")
            }
            Some(after) if matches!(said.finding.source, Source::Doubt(_)) => {
                let seconds = after.as_secs_f64();
                format!("What was counted for the rule {name} is lost, and its onPartition refuses this. Try again in {seconds:.3} s.")
            }
            Some(after) => {
                let seconds = after.as_secs_f64();
                format!("It is over the limit of the rule {name}. Try again in {seconds:.3} s.")
            }
            None => {
                let most = said.claim.quota.most();
                format!("The rule {name} never lets more than {most} through at once.")
            }
        }
    });
    let status = StatusCode::TOO_MANY_REQUESTS;
    let refusal = Refusal::new(status, "quota-exceeded", "Quota exceeded", detail);
    match longest.and_then(|said| said.retry_after()) {
        Some(after) => refusal.retry_after(after),
        None => refusal,
    }
}
