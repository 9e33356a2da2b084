//! `POST /topics/{topic}/records`: appends records to one partition, all or none, with `acks=all`.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::{Extension, Json};
use quorate_commit_log_core::Access;
use quorate_commit_log_core::cluster::acls::Operation;
use quorate_kafka::apis::ProduceRequest;
use quorate_kafka::{ErrorCode, NewRecord, ProducerStamp, build_batch, partition_for};
use quorate_server_base::http::problem::{ApiError, HttpError, bad_request};
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use super::auth::require;
use super::error::unavailable;
use super::records::Payload;
use super::topics::no_topic;
use super::{Api, Name, json_body, name};
use crate::data::now;

const ACK_TIMEOUT_MS: i32 = 5000;
/// A parsed record takes about 100 bytes, however short its JSON is.
const MAX_RECORDS: usize = 50_000;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ProduceBody)]
struct Body {
    partition: Option<usize>,
    #[serde(deserialize_with = "bounded_records")]
    #[schema(max_items = 50000)]
    records: Vec<Record>,
}

/// Stops at the first record beyond the limit, before the rest is allocated.
fn bounded_records<'de, D: Deserializer<'de>>(json: D) -> Result<Vec<Record>, D::Error> {
    struct Bounded;

    impl<'de> Visitor<'de> for Bounded {
        type Value = Vec<Record>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list of records")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<Record>, A::Error> {
            let mut records = Vec::new();
            while let Some(record) = list.next_element()? {
                if records.len() == MAX_RECORDS {
                    let reason = format!("a request has at most {MAX_RECORDS} records");
                    return Err(A::Error::custom(reason));
                }
                records.push(record);
            }
            Ok(records)
        }
    }

    json.deserialize_seq(Bounded)
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NewRecord)]
struct Record {
    key: Option<Payload>,
    value: Option<Payload>,
}

/// The position of the first record.
#[derive(Serialize, ToSchema)]
pub struct Produced {
    partition: usize,
    offset: i64,
}

/// Appends records to one partition, all or none.
#[utoipa::path(
    post, path = "/topics/{topic}/records",
    params(("topic" = String, Path, example = "orders")),
    request_body = Body,
    responses((status = 200, description = "All in-sync replicas have them", body = Produced)),
)]
pub async fn produce(
    State(api): State<Arc<Api>>,
    Extension(access): Extension<Access>,
    topic: Name,
    request: Request,
) -> Result<Json<Produced>, HttpError> {
    let topic = name(topic, "topic")?;
    require(
        access.topic(Operation::Write, &topic),
        "No ACL allows Write on the topic.",
    )?;
    // Nothing is awaited while the parsed body exists, because short records exceed its reservation.
    let metadata = api.metadata().await?;
    let (body, memory) = json_body::<Body>(request).await?;
    let partitions = &metadata
        .topics
        .get(&topic)
        .ok_or_else(|| no_topic(&topic))?
        .partitions;
    let partition = body.partition(partitions.len())?;
    let request =
        ProduceRequest::single(&topic, partition as i32, body.into_batch(), ACK_TIMEOUT_MS);
    let response = api
        .broker
        .request(
            partitions[partition].leader,
            access.identity().clone(),
            9,
            &request,
        )
        .await;
    drop((request, memory));
    let throttle_ms = response.as_ref().map_or(0, |response| response.throttle_ms);
    if throttle_ms > 0 {
        tokio::time::sleep(Duration::from_millis(throttle_ms as u64)).await;
    }
    match response.map_or(Err(ErrorCode::REQUEST_TIMED_OUT), |response| {
        response.base_offset()
    }) {
        Ok(offset) => Ok(Json(Produced { partition, offset })),
        Err(
            error @ (ErrorCode::INVALID_RECORD
            | ErrorCode::MESSAGE_TOO_LARGE
            | ErrorCode::INVALID_TOPIC),
        ) => Err(bad_request("records", format!("The topic rejects them: {error}.")).into()),
        Err(error) => {
            Err(unavailable(&format!("The records may or may not be written: {error}.")).into())
        }
    }
}

impl Body {
    /// The given partition, or that of the keys, or a random one.
    fn partition(&self, partitions: usize) -> Result<usize, ApiError> {
        let keys = self.records.iter().filter_map(|record| record.key.as_ref());
        let of_keys: BTreeSet<_> = keys
            .map(|key| partition_for(key.bytes(), partitions))
            .collect();
        match self.partition {
            _ if self.records.is_empty() => {
                Err(bad_request("records", "There must be at least one."))
            }
            Some(given) if given < partitions => Ok(given),
            Some(_) => Err(bad_request(
                "partition",
                format!("The topic has {partitions} partitions, numbered from 0."),
            )),
            None if of_keys.len() > 1 => Err(bad_request(
                "records",
                "Their keys belong to different partitions. Send a request per key.",
            )),
            None => Ok(of_keys
                .first()
                .copied()
                .unwrap_or_else(|| fastrand::usize(..partitions))),
        }
    }

    fn into_batch(self) -> Vec<u8> {
        let timestamp = now();
        let records = self.records.iter().map(|one| NewRecord {
            timestamp,
            key: one.key.as_ref().map(Payload::bytes),
            value: one.value.as_ref().map(Payload::bytes),
        });
        build_batch(&records.collect::<Vec<_>>(), ProducerStamp::NONE)
    }
}
