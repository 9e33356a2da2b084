//! The `/groups` routes: state, members and consumer lag. Only a group's coordinator can describe it.

use std::sync::Arc;

use ::http::Uri;
use axum::Json;
use axum::extract::State;
use quorate_commit_log_core::{Broker, ErrorCode, GroupLook, Offset, ReadPartition};
use quorate_node::http::parameters::Parameters;
use serde::Serialize;

use super::refused::{Refused, moved, not_served, nothing};
use super::{Api, Name, name};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Groups {
    groups: Vec<Group>,
    /// The URLs of the other coordinators.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    more_at: Vec<String>,
}

#[derive(Serialize)]
pub struct Group {
    name: String,
    state: String,
    members: usize,
    /// The total lag, over the partitions that have a replica on this broker.
    lag: Offset,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    partitions: Vec<Partition>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Partition {
    topic: String,
    partition: i32,
    /// The committed offset, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<Offset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    end: Option<Offset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lag: Option<Offset>,
    /// The assigned member; absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    read_by: Option<String>,
}

/// The consumer lag in one partition.
fn lag(partition: &ReadPartition) -> Option<Offset> {
    Some((partition.end? - partition.next?).max(0))
}

impl Group {
    fn of(name: String, look: GroupLook) -> Self {
        let lags = look.partitions.values().filter_map(lag);
        Self {
            name,
            state: look.state,
            members: look.members,
            lag: lags.sum(),
            partitions: Vec::new(),
        }
    }
}

impl Partition {
    fn of((topic, partition): (String, i32), read: ReadPartition) -> Self {
        Self {
            topic,
            partition,
            next: read.next,
            end: read.end,
            lag: lag(&read),
            read_by: read.reader,
        }
    }
}

/// `GET /groups`: the groups that this broker coordinates.
pub async fn all(State(api): State<Arc<Api>>, uri: Uri) -> Result<Json<Groups>, Refused> {
    Parameters::of(&uri, &[])?;
    let errand = |broker: &mut Broker| {
        let names = broker.groups().into_iter();
        let groups = names.filter_map(|name| {
            let look = broker.group_look(&name).ok()?;
            Some(Group::of(name, look))
        });
        let groups: Vec<_> = groups.collect();
        let others = broker.hosts_of_groups().into_iter().map(str::to_owned);
        (groups, others.collect::<Vec<_>>())
    };
    let (groups, others) = api.ask(errand).await?;
    let more_at = others.iter().map(|host| api.on(host, uri.path()));
    Ok(Json(Groups {
        groups,
        more_at: more_at.collect(),
    }))
}

/// `GET /groups/{group}`
pub async fn one(
    State(api): State<Arc<Api>>,
    uri: Uri,
    group: Name,
) -> Result<Json<Group>, Refused> {
    let group = name(group, "group")?;
    Parameters::of(&uri, &[])?;
    let asked = group.clone();
    let errand = move |broker: &mut Broker| {
        let host = broker.host_of_group(&asked).map(str::to_owned);
        (broker.group_look(&asked), host)
    };
    let (look, host) = api.ask(errand).await?;
    match (look, host) {
        (Ok(look), _) => {
            let partitions = look.partitions.clone().into_iter();
            let partitions = partitions.map(|(place, read)| Partition::of(place, read));
            Ok(Json(Group {
                partitions: partitions.collect(),
                ..Group::of(group, look)
            }))
        }
        (Err(ErrorCode::NOT_COORDINATOR), Some(host)) => {
            let there = api.on(&host, uri.path());
            Err(moved(&format!("Group {group}"), there))
        }
        // There is no coordinator until the first group exists.
        (Err(ErrorCode::GROUP_ID_NOT_FOUND), _) | (Err(ErrorCode::NOT_COORDINATOR), None) => {
            let detail = format!("There is no group {group}, as far as this broker knows.");
            Err(nothing("no-such-group", "No such group", detail).into())
        }
        (Err(error), _) => {
            let detail = format!("Group {group} cannot be described: {error}.");
            Err(not_served(&detail).into())
        }
    }
}
