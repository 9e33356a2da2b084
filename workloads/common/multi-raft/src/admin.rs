//! A Raft group's admin HTTP API, used by the operator. A change returns the resulting configuration or problem details.
//! A member that is not the leader returns 503 and names the leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{FromRequest, Path, State};
use axum::{Json, Router};
use http::{StatusCode, Uri};
use quorate_multi_raft_core::{Reply, Request};
use quorate_raft::{Change, MemberAddress, MemberId};
use quorate_server_base::address::{name_error, peer_address_error};
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{
    ApiError, bad_request, internal, method_not_allowed, no_such_path,
};
use quorate_server_base::http::route_table::RouteTable;
use quorate_wire::{
    AddLearner, Bootstrap, ChangeMember, ConfigurationStatus, CutLog, ForceQuorum, Quarantine,
    RaiseLevel, TransferLeader,
};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::access::GroupAccess;
use crate::problems::refused;
use crate::status::parse_id;

/// The routes listed in a 404 response.
const API: &str = "/admin/bootstrap, /admin/members, /admin/members/{id}/promote, /admin/members/{id}/remove, \
                   /admin/leader, /admin/snapshot, /admin/feature-level, /admin/quarantine, \
                   /admin/force-quorum and /admin/cut-log";

type AdminResult = Result<Json<ConfigurationStatus>, ApiError>;
type Member = Result<Path<String>, PathRejection>;

/// Far larger than any valid request body.
const MAX_BODY_BYTES: usize = 64 << 10;

/// Extracts a JSON body with a size limit and a timeout.
struct JsonBody<T>(T);

impl<G: GroupAccess, T: DeserializeOwned> FromRequest<Arc<Admin<G>>> for JsonBody<T> {
    type Rejection = ApiError;

    async fn from_request(
        request: axum::extract::Request,
        admin: &Arc<Admin<G>>,
    ) -> Result<Self, ApiError> {
        let limit_name = "this route";
        let body = body::json(request, admin.timeout, MAX_BODY_BYTES, limit_name);
        body.await.map(Self)
    }
}

/// The admin API's shared handler state.
pub struct Admin<G> {
    group: G,
    timeout: Duration,
}

impl<G: GroupAccess> Admin<G> {
    /// Creates the API. A change that takes longer than `timeout` is reported as having an unknown outcome.
    pub fn new(group: G, timeout: Duration) -> Self {
        Self { group, timeout }
    }

    /// The routes of the admin listener.
    pub fn routes(self) -> Router {
        table::<G>()
            .into_router()
            .fallback(|uri: Uri| async move { no_such_path(uri.path(), API) })
            .method_not_allowed_fallback(method_not_allowed)
            .with_state(Arc::new(self))
    }

    async fn change(&self, request: Request) -> AdminResult {
        let reply = tokio::time::timeout(self.timeout, self.group.request(request))
            .await
            .unwrap_or(Reply::Unknown);
        match reply {
            // The only log command proposed here is a feature level raise.
            Reply::Done | Reply::Transferred(true) | Reply::Outcome { .. } => {
                Ok(self.configuration())
            }
            Reply::Transferred(false) => Err(ApiError::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "transfer-timed-out",
                "Leadership transfer timed out",
                "The target did not catch up within an election timeout, so the leader is unchanged. Try again.",
            )
            .retry_after(self.timeout)),
            Reply::Refused(why) => {
                // The operator addresses members by name.
                let leader = self.group.leader(&why).map(|leader| leader.name);
                Err(refused(why, leader))
            }
            Reply::Unknown => Err(ApiError::new(
                StatusCode::GATEWAY_TIMEOUT,
                "outcome-unknown",
                "Outcome unknown",
                "The change may have been made, or may be made later. Read /status before you retry.",
            )),
            Reply::Ready | Reply::Stale { .. } => Err(internal("The Raft group returned an unexpected reply.")),
        }
    }

    fn configuration(&self) -> Json<ConfigurationStatus> {
        Json(
            self.group
                .status()
                .map(|status| status.configuration)
                .unwrap_or_default(),
        )
    }
}

/// The admin routes of a group.
pub(crate) fn table<G: GroupAccess>() -> RouteTable<Arc<Admin<G>>> {
    RouteTable::default()
        .post("/admin/bootstrap", bootstrap::<G>)
        .get("/admin/members", members::<G>)
        .post("/admin/members", add::<G>)
        .post("/admin/members/{id}/promote", promote::<G>)
        .post("/admin/members/{id}/remove", remove::<G>)
        .post("/admin/leader", transfer::<G>)
        .post("/admin/snapshot", snapshot::<G>)
        .post("/admin/quarantine", quarantine::<G>)
        .post("/admin/feature-level", raise::<G>)
        .post("/admin/force-quorum", force_quorum::<G>)
        .post("/admin/cut-log", cut_log::<G>)
}

async fn bootstrap<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    JsonBody(body): JsonBody<Bootstrap>,
) -> AdminResult {
    let Bootstrap { group, incarnation } = body;
    let only = admin.group.id();
    if group != only {
        return Err(bad_request(
            "group",
            format!("This member hosts only group {only}."),
        ));
    }
    let member_id = id(&incarnation, "incarnation")?;
    admin.change(Request::Bootstrap { member_id }).await
}

async fn members<G: GroupAccess>(State(admin): State<Arc<Admin<G>>>) -> Json<ConfigurationStatus> {
    admin.configuration()
}

async fn add<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    JsonBody(body): JsonBody<AddLearner>,
) -> AdminResult {
    let AddLearner {
        configuration_index,
        id: learner,
        name,
        address,
    } = body;
    let learner = id(&learner, "id")?;
    // Both are stored in the configuration and every member dials the address, so validate them first.
    if let Some(error) = name_error(&name) {
        return Err(bad_request("name", format!("It {error}.")));
    }
    if let Some(error) = peer_address_error(&address) {
        return Err(bad_request("address", format!("It {error}.")));
    }
    let change = Change::AddLearner(learner, MemberAddress { name, address });
    admin
        .change(Request::Change {
            expected: configuration_index,
            change,
        })
        .await
}

async fn promote<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    member: Member,
    JsonBody(body): JsonBody<ChangeMember>,
) -> AdminResult {
    let promote = BTreeSet::from([member_id(member)?]);
    let change = Change::Reconfigure {
        promote,
        remove: BTreeSet::new(),
    };
    admin
        .change(Request::Change {
            expected: body.configuration_index,
            change,
        })
        .await
}

async fn remove<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    member: Member,
    JsonBody(body): JsonBody<ChangeMember>,
) -> AdminResult {
    let remove = BTreeSet::from([member_id(member)?]);
    let change = Change::Reconfigure {
        promote: BTreeSet::new(),
        remove,
    };
    admin
        .change(Request::Change {
            expected: body.configuration_index,
            change,
        })
        .await
}

async fn transfer<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    JsonBody(body): JsonBody<TransferLeader>,
) -> AdminResult {
    let to = body.to.map(|to| id(&to, "to")).transpose()?;
    admin.change(Request::Transfer { to }).await
}

async fn quarantine<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    JsonBody(body): JsonBody<Quarantine>,
) -> AdminResult {
    let member_id = id(&body.incarnation, "incarnation")?;
    admin.change(Request::Quarantine { member_id }).await
}

async fn force_quorum<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    JsonBody(body): JsonBody<ForceQuorum>,
) -> AdminResult {
    let survivors = body.survivors.iter().map(|it| id(it, "survivors"));
    let survivors = survivors.collect::<Result<_, _>>()?;
    // A group with a leader has a quorum, and forcing another would split it.
    if admin.group.status().is_some_and(|it| it.leader.is_some()) {
        return Ok(admin.configuration());
    }
    tracing::warn!(survivors = ?body.survivors, "forcing a quorum of the survivors");
    admin.change(Request::ForceQuorum { survivors }).await
}

async fn cut_log<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    JsonBody(body): JsonBody<CutLog>,
) -> AdminResult {
    let member_id = id(&body.incarnation, "incarnation")?;
    admin.change(Request::CutLog { member_id }).await
}

async fn raise<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    JsonBody(RaiseLevel { level }): JsonBody<RaiseLevel>,
) -> AdminResult {
    admin.change(Request::RaiseLevel { level }).await
}

/// The body of a request without parameters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EmptyBody {}

async fn snapshot<G: GroupAccess>(
    State(admin): State<Arc<Admin<G>>>,
    JsonBody(EmptyBody {}): JsonBody<EmptyBody>,
) -> AdminResult {
    admin.change(Request::Snapshot).await
}

/// Parses the member id in the path. Invalid UTF-8 is reported like any other invalid id.
fn member_id(member: Member) -> Result<MemberId, ApiError> {
    id(&member.map(|Path(id)| id).unwrap_or_default(), "id")
}

fn id(text: &str, field: &str) -> Result<MemberId, ApiError> {
    parse_id(text).ok_or_else(|| {
        bad_request(
            field,
            "It must be a member id: 16 hexadecimal digits, as shown in /status.",
        )
    })
}
