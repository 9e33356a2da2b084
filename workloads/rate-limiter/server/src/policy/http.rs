//! The routes under `/api/v1/policy`. They take the administrator's password, not the clients'.

use std::sync::Arc;
use std::time::Duration;

use ::http::StatusCode;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::routing::any;
use axum::{Json, Router};
use quorate_grpc::unary::BODY_TIMEOUT;
use quorate_rate_limiter_core::overrides::{Change, MAX_OVERRIDE_BYTES, MAX_OVERRIDES, Override};
use quorate_server_base::auth::{Authenticator, Challenge, authenticated};
use quorate_server_base::http::body::{self, object};
use quorate_server_base::http::problem::{ApiError, bad_request, busy, method_not_allowed};
use quorate_server_base::refusals::Cause;
use quorate_wire::rate_limiter::{OverrideStatus, ProtectedService, Rule};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::snapshot::{check, describe, now};
use super::writer::Outcome;
use crate::peers::Peers;
use crate::rule_store::RuleStore;

/// Covers a leader election.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_BODY_BYTES: usize = 1024;
/// The same as for the value in a rule's condition.
const MAX_TENANT_BYTES: usize = 1024;
const CHALLENGE: Challenge = Challenge {
    hint: "Give the password of spec.policyApi as `Authorization: Bearer PASSWORD`.",
    ..Challenge::PASSWORD
};

/// What the handlers share.
pub struct PolicyApi {
    /// The rules and overrides in effect.
    pub rules: Arc<RuleStore>,
    /// The access to the Raft group.
    pub peers: Arc<Peers>,
}

#[derive(Serialize, ToSchema)]
struct RuleList {
    /// The resource's generation.
    version: u64,
    /// As in `spec.rules`.
    #[schema(value_type = Vec<Object>)]
    rules: Vec<Rule>,
    /// As in `spec.backpressure.services`.
    #[schema(value_type = Vec<Object>)]
    services: Vec<ProtectedService>,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct OverrideRequest {
    /// Requests per period of the rule.
    limit: u32,
    /// Defaults to `limit`.
    burst: Option<u32>,
    /// Without it, the override lasts until it is deleted.
    #[schema(minimum = 1)]
    ttl_seconds: Option<u32>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OverrideResponse {
    rule: String,
    tenant: String,
    limit: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    burst: Option<u32>,
    /// In RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<String>,
    /// False if the rule was removed, or edited so that the override no longer fits it.
    active: bool,
}

#[derive(Serialize, ToSchema)]
struct OverrideList {
    overrides: Vec<OverrideResponse>,
}

impl From<OverrideStatus> for OverrideResponse {
    fn from(item: OverrideStatus) -> Self {
        Self {
            rule: item.rule,
            tenant: item.tenant,
            limit: item.limit,
            burst: item.burst,
            expires_at: item.expires_at,
            active: item.active,
        }
    }
}

/// The routes and their OpenAPI description.
pub fn table() -> OpenApiRouter<Arc<PolicyApi>> {
    OpenApiRouter::default()
        .routes(routes!(list_rules))
        .routes(routes!(list_overrides))
        .routes(routes!(put_override, delete_override))
}

/// The routes behind their own authentication. Without a credential, they refuse every request.
pub fn routes(enabled: Option<(PolicyApi, Authenticator)>) -> Router {
    let Some((api, authenticator)) = enabled else {
        let detail = "The policy API is off. Set spec.policyApi.secretName to turn it on.";
        let refuse = move || async move {
            ApiError::new(
                StatusCode::FORBIDDEN,
                "policy-api-off",
                "Policy API off",
                detail,
            )
        };
        return Router::new().route("/api/v1/policy/{*path}", any(refuse));
    };
    let router = Router::from(table()).method_not_allowed_fallback(method_not_allowed);
    authenticated(router.with_state(Arc::new(api)), authenticator, CHALLENGE)
}

impl PolicyApi {
    async fn write(&self, change: Change) -> Result<(), ApiError> {
        let outcome = self.rules.writer.submit(change, self.peers.now());
        let outcome = outcome.ok_or_else(|| busy("too many overrides wait to be stored"))?;
        self.peers.read_now();
        Err(match timeout(WRITE_TIMEOUT, outcome).await {
            Ok(Ok(Outcome::Stored)) => return Ok(()),
            Ok(Ok(Outcome::Full)) => ApiError::new(
                StatusCode::CONFLICT,
                "too-many-overrides",
                "Too many overrides",
                format!(
                    "A cluster holds up to {MAX_OVERRIDES} overrides of {MAX_OVERRIDE_BYTES} bytes in all. Delete some first."
                ),
            ).cause(Cause::Quota),
            Ok(Err(_)) | Err(_) => ApiError::new(
                StatusCode::GATEWAY_TIMEOUT,
                "outcome-unknown",
                "Outcome unknown",
                "No quorum confirmed the change in time. It may still take effect; send it again.",
            ),
        })
    }
}

type OverridePath = Result<Path<(String, String)>, PathRejection>;

fn rule_and_tenant(path: OverridePath) -> Result<(String, String), ApiError> {
    let Path((rule, tenant)) = path.map_err(|error| bad_request("path", error.body_text()))?;
    if tenant.len() > MAX_TENANT_BYTES || tenant.contains(char::is_control) {
        let detail =
            format!("A tenant has at most {MAX_TENANT_BYTES} bytes, and no control characters.");
        return Err(bad_request("tenant", detail));
    }
    Ok((rule, tenant))
}

/// Lists the rules and the protected services. Needs the administrator's password.
#[utoipa::path(
    get, path = "/api/v1/policy/rules",
    responses((status = 200, description = "The rules in effect on this member", body = RuleList)),
)]
async fn list_rules(State(api): State<Arc<PolicyApi>>) -> Json<RuleList> {
    let snapshot = api.rules.snapshot();
    Json(RuleList {
        version: snapshot.version,
        rules: snapshot.record.rules.clone(),
        services: snapshot.backpressure.services.clone(),
    })
}

/// Lists the overrides that have not expired. Needs the administrator's password.
#[utoipa::path(
    get, path = "/api/v1/policy/overrides",
    responses((status = 200, description = "The overrides on this member", body = OverrideList)),
)]
async fn list_overrides(State(api): State<Arc<PolicyApi>>) -> Json<OverrideList> {
    let items = api.rules.snapshot().overrides.items.clone();
    Json(OverrideList {
        overrides: items.into_iter().map(Into::into).collect(),
    })
}

/// Sets one tenant's limit under a rule, and keeps its usage. Needs the administrator's password.
#[utoipa::path(
    put, path = "/api/v1/policy/overrides/{rule}/{tenant}",
    params(
        ("rule" = String, Path, description = "The rule's name"),
        ("tenant" = String, Path, description = "The value of the rule's first `by` key"),
    ),
    request_body = OverrideRequest,
    responses(
        (status = 200, description = "A quorum has stored the override", body = OverrideResponse),
        (status = 409, description = "The cluster holds too many overrides"),
    ),
)]
async fn put_override(
    State(api): State<Arc<PolicyApi>>,
    path: OverridePath,
    body: Body,
) -> Result<Json<OverrideResponse>, ApiError> {
    let (name, tenant) = rule_and_tenant(path)?;
    let body = body::read(body, BODY_TIMEOUT, MAX_BODY_BYTES, "the policy API").await?;
    let request: OverrideRequest = object(&body)?;
    if request.ttl_seconds == Some(0) {
        return Err(bad_request(
            "ttlSeconds",
            "ttlSeconds must be at least 1. Leave it out for no expiry.",
        ));
    }
    let snapshot = api.rules.snapshot();
    let Some(rule) = snapshot.record.rules.iter().find(|rule| rule.name == name) else {
        let detail = "No rule has this name. GET /api/v1/policy/rules lists them.";
        return Err(ApiError::new(
            StatusCode::NOT_FOUND,
            "no-such-rule",
            "No such rule",
            detail,
        ));
    };
    let item = Override {
        rule: name,
        // `check` refuses a rule without one.
        key: rule.by.first().cloned().unwrap_or_default(),
        tenant,
        limit: request.limit,
        burst: request.burst,
        // Rounded up to a whole second.
        expires_at: request.ttl_seconds.map(|ttl| now() + 1 + i64::from(ttl)),
    };
    check(rule, &item)
        .map_err(|(field, message)| bad_request(&field, format!("The {field} {message}.")))?;
    let response = describe(&item, true);
    api.write(Change::Put(item)).await?;
    Ok(Json(response.into()))
}

/// Returns a tenant to the rule's limit. Needs the administrator's password.
#[utoipa::path(
    delete, path = "/api/v1/policy/overrides/{rule}/{tenant}",
    params(
        ("rule" = String, Path, description = "The rule's name"),
        ("tenant" = String, Path, description = "The value of the rule's first `by` key"),
    ),
    responses((status = 204, description = "The override does not exist any more")),
)]
async fn delete_override(
    State(api): State<Arc<PolicyApi>>,
    path: OverridePath,
) -> Result<StatusCode, ApiError> {
    let (rule, tenant) = rule_and_tenant(path)?;
    api.write(Change::Delete { rule, tenant }).await?;
    Ok(StatusCode::NO_CONTENT)
}
