//! The Cache's read-only HTTP routes: hot keys and the cluster map.

use std::sync::Arc;

use ::http::{HeaderMap, StatusCode, Uri};
use axum::Json;
use axum::extract::State;
use quorate_cache_core::cluster::{ClusterMap, Shard};
use quorate_resp::Request;
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, HttpError};
use serde::Serialize;
use utoipa::ToSchema;

use super::Api;
use super::error::checked;
use crate::data::{JobContext, RespValue};

/// The default number of hot keys.
const DEFAULT_COUNT: usize = 16;

#[derive(Serialize, ToSchema)]
pub struct HotKeys {
    keys: Vec<HotKey>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct HotKey {
    key: Base64,
    reads_per_second: i64,
    writes_per_second: i64,
}

impl HotKey {
    fn of(reply: RespValue) -> Option<Self> {
        let RespValue::Array(parts) = reply else {
            return None;
        };
        match <[RespValue; 3]>::try_from(parts) {
            Ok(
                [
                    RespValue::Bulk(key),
                    RespValue::Integer(reads),
                    RespValue::Integer(writes),
                ],
            ) => Some(Self {
                key: Base64(key),
                reads_per_second: reads,
                writes_per_second: writes,
            }),
            _ => None,
        }
    }
}

/// Lists this member's hottest keys.
#[utoipa::path(
    get, path = "/hot-keys",
    params(
        ("count" = Option<usize>, Query, description = "The most keys to list"),
        ("requests" = Option<usize>, Query, description = "The minimum rate per second"),
    ),
    responses((status = 200, description = "The keys", body = HotKeys)),
)]
pub async fn hot_keys(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<HotKeys>, HttpError> {
    let given = Parameters::of(&uri, &["count", "requests"])?;
    let count = given.number("count")?.unwrap_or(DEFAULT_COUNT).to_string();
    let min_requests = given.number("requests")?.unwrap_or(0).to_string();
    let request = Request::of(["HOTKEYS", &count, &min_requests]);
    let job = move |context: &mut JobContext<'_>| checked(context.execute(&request));
    let keys = match api.run(&uri, &headers, job).await? {
        RespValue::Array(keys) => keys.into_iter().filter_map(HotKey::of).collect(),
        _ => Vec::new(),
    };
    Ok(Json(HotKeys { keys }))
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Cluster {
    /// Increases with every change.
    version: u64,
    /// How many slots are still to move to another shard.
    misplaced_slots: usize,
    shards: Vec<ShardBody>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ShardBody {
    /// The first and last slot of each range.
    slots: Vec<[u16; 2]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    primary: Option<String>,
    members: Vec<MemberBody>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct MemberBody {
    name: String,
    host: String,
    /// Whether it can be promoted.
    in_sync: bool,
}

impl ShardBody {
    fn of(map: &ClusterMap, shard: &Shard) -> Self {
        let ranges = shard.slots.ranges();
        let members = shard.members.iter().filter_map(|name| {
            let member = map.nodes.get(name)?;
            Some(MemberBody {
                name: name.to_string(),
                host: member.endpoint.host.clone(),
                in_sync: shard.in_sync.get(name) == Some(&member.incarnation),
            })
        });
        Self {
            slots: ranges.map(|range| [range.start, range.end - 1]).collect(),
            primary: shard.primary.as_ref().map(|id| id.name.to_string()),
            members: members.collect(),
        }
    }
}

/// Returns the cluster map as this member knows it.
#[utoipa::path(
    get, path = "/cluster",
    responses((status = 200, description = "The map", body = Cluster)),
)]
pub async fn cluster(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<Cluster>, HttpError> {
    Parameters::of(&uri, &[])?;
    // PING enforces authentication.
    let job = |context: &mut JobContext<'_>| checked(context.command([b"PING"]));
    api.run(&uri, &headers, job).await?;
    let Some(node_status) = &api.node_status else {
        let detail = "This member is not part of a cluster (spec.mode: Standalone).";
        let status = StatusCode::NOT_FOUND;
        return Err(ApiError::new(status, "no-cluster", "No cluster", detail).into());
    };
    let map = node_status.borrow().map.clone();
    Ok(Json(Cluster {
        version: map.version,
        misplaced_slots: map.misplaced_slots(),
        shards: map
            .shards
            .iter()
            .map(|shard| ShardBody::of(&map, shard))
            .collect(),
    }))
}
