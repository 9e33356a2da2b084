//! The HTTP routes that create, delete, compact and salvage topics. Any broker accepts them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::http::{StatusCode, Uri};
use axum::extract::{Request, State};
use axum::{Extension, Json};
use quorate_commit_log_core::cluster::acls::Operation;
use quorate_commit_log_core::internal_apis::{CompactRequest, SalvageRequest};
use quorate_commit_log_core::{Access, ErrorCode};
use quorate_kafka::apis::{
    ConfigEntry, CreateTopicsRequest, DeleteTopic, DeleteTopicsRequest, NewTopic,
};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, HttpError, bad_request};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::auth::require;
use super::error::{conflict, unavailable};
use super::topics::no_topic;
use super::{Api, Name, json_body, name};

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NewTopic)]
struct Body {
    name: String,
    /// The default is `spec.topics.partitions`.
    #[schema(minimum = 1, maximum = 65535)]
    partitions: Option<u16>,
    /// The replication factor. The default is 3, or 1 while there is a single broker.
    #[schema(minimum = 1, maximum = 255)]
    replicas: Option<u8>,
    /// Topic configs, such as `cleanup.policy`.
    #[serde(default)]
    settings: BTreeMap<String, String>,
}

#[derive(Serialize, ToSchema)]
pub struct CreatedTopic {
    name: String,
    partitions: i32,
    replicas: i16,
}

/// Creates a topic.
#[utoipa::path(
    post, path = "/topics", operation_id = "create_topic",
    request_body = Body,
    responses(
        (status = 201, description = "The topic exists", body = CreatedTopic),
        (status = 409, description = "A topic has this name"),
    ),
)]
pub async fn create(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    request: Request,
) -> Result<(StatusCode, Json<CreatedTopic>), HttpError> {
    let (body, _memory) = json_body::<Body>(request).await?;
    let topic = NewTopic {
        name: body.name,
        partitions: body.partitions.map_or(-1, Into::into),
        replicas: body.replicas.map_or(-1, Into::into),
        assignments: Vec::new(),
        settings: body
            .settings
            .into_iter()
            .map(|(name, value)| ConfigEntry {
                name,
                value: Some(value),
            })
            .collect(),
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        ..Default::default()
    };
    let topic = api
        .request(api.broker_id, &access, &request)
        .await
        .map_err(unknown_outcome)?
        .topics
        .remove(0);
    require(
        topic.error != ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        "No ACL allows Create on the topic.",
    )?;
    let detail = format!(
        "The topic was not created: {}.",
        topic.message.unwrap_or_default()
    );
    let error = match topic.error {
        ErrorCode::NONE => {
            return Ok((
                StatusCode::CREATED,
                Json(CreatedTopic {
                    name: topic.name,
                    partitions: topic.partitions,
                    replicas: topic.replicas,
                }),
            ));
        }
        ErrorCode::TOPIC_ALREADY_EXISTS => conflict("topic-exists", "The topic exists", &detail),
        ErrorCode::INVALID_TOPIC | ErrorCode::INVALID_REQUEST => bad_request("name", detail),
        ErrorCode::INVALID_PARTITIONS => bad_request("partitions", detail),
        ErrorCode::INVALID_REPLICATION_FACTOR => bad_request("replicas", detail),
        ErrorCode::INVALID_CONFIG => bad_request("settings", detail),
        ErrorCode::UNSUPPORTED_VERSION => unavailable(&detail),
        error => unknown_outcome(error),
    };
    Err(error.into())
}

/// Deletes a topic with its records and committed offsets.
#[utoipa::path(
    delete, path = "/topics/{topic}", operation_id = "delete_topic",
    params(("topic" = String, Path)),
    responses((status = 204, description = "The topic is deleted")),
)]
pub async fn delete(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    uri: Uri,
    topic: Name,
) -> Result<StatusCode, HttpError> {
    let topic = name(topic, "topic")?;
    require(
        access.topic(Operation::Delete, &topic),
        "No ACL allows Delete on the topic.",
    )?;
    Parameters::of(&uri, &[])?;
    let request = DeleteTopicsRequest {
        topics: vec![DeleteTopic {
            name: Some(topic.clone()),
            id: 0,
        }],
        ..Default::default()
    };
    let response = api
        .request(api.broker_id, &access, &request)
        .await
        .map_err(unknown_outcome)?;
    match response.topics[0].error {
        ErrorCode::NONE => Ok(StatusCode::NO_CONTENT),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Err(no_topic(&topic).into()),
        ErrorCode::POLICY_VIOLATION => {
            Err(bad_request("topic", "Transactions need this topic.").into())
        }
        error => Err(unknown_outcome(error).into()),
    }
}

/// Starts a compaction of a topic's current records, on every live replica.
#[utoipa::path(
    post, path = "/topics/{topic}/compact", operation_id = "compact_topic",
    params(("topic" = String, Path, example = "orders")),
    responses(
        (status = 202, description = "The compaction is scheduled"),
        (status = 409, description = "The topic is not compacted"),
    ),
)]
pub async fn compact(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    uri: Uri,
    topic: Name,
) -> Result<StatusCode, HttpError> {
    let topic = name(topic, "topic")?;
    require(
        access.topic(Operation::Alter, &topic),
        "No ACL allows Alter on the topic.",
    )?;
    Parameters::of(&uri, &[])?;
    let metadata = api.metadata().await?;
    let topic = metadata
        .topics
        .get(&topic)
        .ok_or_else(|| no_topic(&topic))?;
    let replicas = topic.partitions.iter().flat_map(|it| &it.replicas);
    let brokers: BTreeSet<_> = replicas
        .copied()
        .filter(|it| metadata.is_live(*it))
        .collect();
    if brokers.is_empty() {
        return Err(unavailable("The topic has no live replica.").into());
    }
    for broker in brokers {
        let response = api
            .broker
            .internal_request(broker, 0, &CompactRequest { topic: topic.id })
            .await;
        match response.unwrap_or(ErrorCode::REQUEST_TIMED_OUT) {
            ErrorCode::NONE => {}
            ErrorCode::INVALID_CONFIG => {
                return Err(conflict(
                    "not-compacted",
                    "The topic is not compacted",
                    "Its cleanup.policy must include compact.",
                )
                .into());
            }
            error => {
                return Err(
                    unavailable(&format!("Broker {broker} did not start it: {error}.")).into(),
                );
            }
        }
    }
    Ok(StatusCode::ACCEPTED)
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schema(as = Salvage)]
struct SalvageBody {
    partition: u16,
    /// Must be true: every record from the damage on is deleted.
    accept_data_loss: bool,
}

/// Truncates a corrupt partition that has no other complete replica at its first damage.
#[utoipa::path(
    post, path = "/topics/{topic}/salvage", operation_id = "salvage_partition",
    params(("topic" = String, Path, example = "orders")),
    request_body = SalvageBody,
    responses(
        (status = 202, description = "The truncation is scheduled"),
        (status = 409, description = "The partition is not corrupt, or another replica can replace it"),
    ),
)]
pub async fn salvage(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    topic: Name,
    request: Request,
) -> Result<StatusCode, HttpError> {
    let topic = name(topic, "topic")?;
    require(
        access.topic(Operation::Delete, &topic),
        "No ACL allows Delete on the topic.",
    )?;
    let (body, _memory) = json_body::<SalvageBody>(request).await?;
    if !body.accept_data_loss {
        let detail = "It must be true, because every record from the damage on is deleted.";
        return Err(bad_request("acceptDataLoss", detail).into());
    }
    let metadata = api.metadata().await?;
    let topic = metadata
        .topics
        .get(&topic)
        .ok_or_else(|| no_topic(&topic))?;
    let state = topic.partitions.get(usize::from(body.partition));
    let state =
        state.ok_or_else(|| bad_request("partition", "The topic has no such partition."))?;
    let leader = state.leader;
    if leader < 0 {
        return Err(
            unavailable("The partition has no leader. Start the broker that has its log.").into(),
        );
    }
    let request = SalvageRequest {
        topic: topic.id,
        index: body.partition.into(),
    };
    let response = api.broker.internal_request(leader, 0, &request).await;
    match response.unwrap_or(ErrorCode::REQUEST_TIMED_OUT) {
        ErrorCode::NONE => Ok(StatusCode::ACCEPTED),
        ErrorCode::INVALID_REQUEST => Err(conflict(
            "not-salvageable",
            "The partition needs no truncation",
            "Its leader has found no corruption, or another replica has all its records.",
        )
        .into()),
        error => Err(unknown_outcome(error).into()),
    }
}

fn unknown_outcome(error: ErrorCode) -> ApiError {
    unavailable(&format!("The change may or may not be applied: {error}."))
}
