//! The broker's `/groups` HTTP routes: consumer group state, members and consumer lag. Only a group's coordinator can describe
//! it.

use std::sync::Arc;

use ::http::Uri;
use axum::extract::State;
use axum::{Extension, Json};
use quorate_commit_log_core::cluster::acls::Operation;
use quorate_commit_log_core::{Access, Broker, ConsumerPosition, ErrorCode, GroupOverview, Offset};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::HttpError;
use serde::Serialize;
use utoipa::ToSchema;

use super::auth::require;
use super::error::{moved, not_found, unavailable};
use super::{Api, Name, name};

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Groups {
    groups: Vec<Group>,
    /// The URLs of the other coordinators.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    more_at: Vec<String>,
}

#[derive(Serialize, ToSchema)]
pub struct Group {
    name: String,
    state: String,
    members: usize,
    /// The total lag, over the partitions that have a replica on this broker.
    #[schema(value_type = i64)]
    lag: Offset,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    partitions: Vec<Partition>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = GroupPartition)]
struct Partition {
    topic: String,
    partition: i32,
    /// The committed offset, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<i64>)]
    next: Option<Offset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<i64>)]
    end: Option<Offset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<i64>)]
    lag: Option<Offset>,
    /// The assigned member; absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    read_by: Option<String>,
}

/// A group without the topics that the client may not describe.
fn visible_overview(
    broker: &Broker,
    access: &Access,
    group: &str,
) -> Result<GroupOverview, ErrorCode> {
    let mut overview = broker.group_overview(group)?;
    overview
        .partitions
        .retain(|(topic, _), _| access.topic(Operation::Describe, topic));
    Ok(overview)
}

/// The consumer lag in one partition.
fn lag(partition: &ConsumerPosition) -> Option<Offset> {
    Some((partition.end? - partition.committed?).max(0))
}

impl Group {
    fn of(name: String, overview: GroupOverview) -> Self {
        let lags = overview.partitions.values().filter_map(lag);
        Self {
            name,
            state: overview.state,
            members: overview.members,
            lag: lags.sum(),
            partitions: Vec::new(),
        }
    }
}

impl Partition {
    fn of((topic, partition): (String, i32), read: ConsumerPosition) -> Self {
        Self {
            topic,
            partition,
            next: read.committed,
            end: read.end,
            lag: lag(&read),
            read_by: read.reader,
        }
    }
}

/// Lists the consumer groups that this broker coordinates.
#[utoipa::path(
    get, path = "/groups", operation_id = "list_groups",
    responses((status = 200, description = "The groups", body = Groups)),
)]
pub async fn list(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    uri: Uri,
) -> Result<Json<Groups>, HttpError> {
    Parameters::of(&uri, &[])?;
    let job = move |broker: &mut Broker| {
        let names = broker
            .groups()
            .into_iter()
            .filter(|name| access.group(Operation::Describe, name));
        let groups = names.filter_map(|name| {
            let overview = visible_overview(broker, &access, &name).ok()?;
            Some(Group::of(name, overview))
        });
        let groups: Vec<_> = groups.collect();
        let others = broker
            .other_coordinator_hosts()
            .into_iter()
            .map(str::to_owned);
        (groups, others.collect::<Vec<_>>())
    };
    let (groups, others) = api.with_broker(job).await?;
    let more_at = others.iter().map(|host| api.url_on(host, uri.path()));
    Ok(Json(Groups {
        groups,
        more_at: more_at.collect(),
    }))
}

/// Returns a consumer group's offsets and lag.
#[utoipa::path(
    get, path = "/groups/{group}", operation_id = "describe_group",
    params(("group" = String, Path)),
    responses(
        (status = 200, description = "The group", body = Group),
        (status = 307, description = "Another broker has the data", headers(("Location" = String))),
    ),
)]
pub async fn describe(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    uri: Uri,
    group: Name,
) -> Result<Json<Group>, HttpError> {
    let group = name(group, "group")?;
    require(
        access.group(Operation::Describe, &group),
        "No ACL allows Describe on the group.",
    )?;
    Parameters::of(&uri, &[])?;
    let requested = group.clone();
    let job = move |broker: &mut Broker| {
        let host = broker.coordinator_host(&requested).map(str::to_owned);
        (visible_overview(broker, &access, &requested), host)
    };
    let (overview, host) = api.with_broker(job).await?;
    match (overview, host) {
        (Ok(overview), _) => {
            let partitions = overview.partitions.clone().into_iter();
            let partitions =
                partitions.map(|(topic_partition, read)| Partition::of(topic_partition, read));
            Ok(Json(Group {
                partitions: partitions.collect(),
                ..Group::of(group, overview)
            }))
        }
        (Err(ErrorCode::NOT_COORDINATOR), Some(host)) => {
            let there = api.url_on(&host, uri.path());
            Err(moved(&format!("Group {group}"), there))
        }
        // There is no coordinator until the first group exists.
        (Err(ErrorCode::GROUP_ID_NOT_FOUND), _) | (Err(ErrorCode::NOT_COORDINATOR), None) => {
            let detail = format!("There is no group {group}, as far as this broker knows.");
            Err(not_found("no-such-group", "No such group", detail).into())
        }
        (Err(error), _) => {
            let detail = format!("Group {group} cannot be described: {error}.");
            Err(unavailable(&detail).into())
        }
    }
}
