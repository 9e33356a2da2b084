//! The broker's `/topics` HTTP routes: the topic list, and each partition's leader, replicas, ISR and offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use ::http::Uri;
use axum::extract::State;
use axum::{Extension, Json};
use quorate_commit_log_core::cluster::acls::Operation;
use quorate_commit_log_core::cluster::{self, PartitionState, Topic};
use quorate_commit_log_core::{Access, Broker, Offset};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, HttpError};
use serde::Serialize;
use utoipa::ToSchema;

use super::auth::require;
use super::error::not_found;
use super::{Api, Name, name};

#[derive(Serialize, ToSchema)]
pub struct Topics {
    topics: Vec<TopicSummary>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct TopicSummary {
    name: String,
    partitions: usize,
    /// The target replication factor.
    replicas: i32,
    /// The number of under-replicated partitions.
    lagging: usize,
    /// The number of partitions without a leader.
    leaderless: usize,
}

impl TopicSummary {
    fn of(name: &str, topic: &Topic) -> Self {
        let count = |predicate: fn(&&PartitionState) -> bool| {
            topic.partitions.iter().filter(predicate).count()
        };
        Self {
            name: name.to_owned(),
            partitions: topic.partitions.len(),
            replicas: topic.replicas,
            lagging: count(|one| one.isr.len() < one.replicas.len()),
            leaderless: count(|one| one.leader == PartitionState::NO_LEADER),
        }
    }
}

/// Lists the topics.
#[utoipa::path(
    get, path = "/topics", operation_id = "list_topics",
    responses((status = 200, description = "The topics", body = Topics)),
)]
pub async fn list(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    uri: Uri,
) -> Result<Json<Topics>, HttpError> {
    Parameters::of(&uri, &[])?;
    let state = api.metadata().await?;
    let topics = state
        .topics
        .iter()
        .filter(|(name, _)| access.topic(Operation::Describe, name));
    let topics = topics.map(|(name, topic)| TopicSummary::of(name, topic));
    Ok(Json(Topics {
        topics: topics.collect(),
    }))
}

#[derive(Serialize, ToSchema)]
pub struct TopicDetails {
    name: String,
    /// The topic's config overrides.
    settings: BTreeMap<String, String>,
    partitions: Vec<Partition>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = TopicPartition)]
struct Partition {
    partition: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<i32>,
    replicas: Vec<i32>,
    in_sync: BTreeSet<i32>,
    /// The log start offset and the end of the committed records, if this broker has a replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<i64>)]
    start: Option<Offset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<i64>)]
    end: Option<Offset>,
    /// The URL on the leader, if this broker has no usable replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
}

/// Returns a topic's settings and partitions.
#[utoipa::path(
    get, path = "/topics/{topic}", operation_id = "describe_topic",
    params(("topic" = String, Path, example = "orders")),
    responses((status = 200, description = "The topic", body = TopicDetails)),
)]
pub async fn describe(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    uri: Uri,
    topic: Name,
) -> Result<Json<TopicDetails>, HttpError> {
    let topic = name(topic, "topic")?;
    require(
        access.topic(Operation::Describe, &topic),
        "No ACL allows Describe on the topic.",
    )?;
    Parameters::of(&uri, &[])?;
    let requested = topic.clone();
    let job = move |broker: &mut Broker| {
        let state = Arc::clone(broker.cluster_metadata());
        let partitions = state
            .topics
            .get(&requested)
            .map_or(0, |one| one.partitions.len());
        let committed =
            (0..partitions as i32).map(|index| broker.committed_range(&requested, index));
        let committed: Vec<Option<Range<Offset>>> = committed.collect();
        (state, committed)
    };
    let (state, committed) = api.with_broker(job).await?;
    let known = state.topics.get(&topic).ok_or_else(|| no_topic(&topic))?;
    let partitions = known.partitions.iter().zip(committed).enumerate();
    let partitions = partitions.map(|(partition, (partition_state, committed))| Partition {
        partition,
        leader: Some(partition_state.leader).filter(|leader| *leader != PartitionState::NO_LEADER),
        replicas: partition_state.replicas.clone(),
        in_sync: partition_state.isr.clone(),
        start: committed.as_ref().map(|committed| committed.start),
        end: committed.as_ref().map(|committed| committed.end),
        at: match committed {
            Some(_) => None,
            None => api.leader_url(&state, partition_state, uri.path()),
        },
    });
    let settings = known
        .settings
        .iter()
        .filter(|_| access.topic(Operation::DescribeConfigs, &topic))
        .cloned();
    let settings = settings.filter_map(|setting| Some((setting.name, setting.value?)));
    Ok(Json(TopicDetails {
        settings: settings.collect(),
        partitions: partitions.collect(),
        name: topic,
    }))
}

impl Api {
    /// The URL of a path on a partition's leader, unless that is this broker.
    pub fn leader_url(
        &self,
        state: &cluster::ClusterMetadata,
        partition_state: &PartitionState,
        path: &str,
    ) -> Option<String> {
        let other = Some(partition_state.leader).filter(|leader| *leader != self.broker_id);
        let member = state.brokers.get(&other?)?;
        Some(self.url_on(&member.host, path))
    }
}

/// 404.
pub fn no_topic(topic: &str) -> ApiError {
    let detail = format!("There is no topic {topic}. /topics lists all topics.");
    not_found("no-such-topic", "No such topic", detail)
}
