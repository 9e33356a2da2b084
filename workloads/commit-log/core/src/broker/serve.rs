//! Which APIs are spoken, and who answers them.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Malformed, Reader, Request, RequestHead, read_request};

use super::Broker;
use crate::Millis;
use crate::clients::{Call, ClientId};

/// What a request has at most in all its arrays.
const MOST_ELEMENTS: usize = 100_000;

/// Why a request closes its connection.
#[derive(Debug, thiserror::Error)]
pub enum BadRequest {
    /// It is none.
    #[error("a request cannot be read: {0}")]
    Malformed(#[from] Malformed),
    /// It is one of an API or a version that is not spoken.
    #[error("version {version} of API {api} is not spoken here")]
    Unknown {
        /// The API's number.
        api: i16,
        /// The version.
        version: i16,
    },
    /// A produce request with `acks=0` failed. It has no response, so only the closed connection makes the client refresh its metadata.
    #[error("a produce request with acks=0 failed with {0}, and its records were dropped")]
    Acks0Failed(ErrorCode),
}

/// An API that a broker answers.
pub trait Serve: Request {
    /// Answers at once, or keeps the call and answers later.
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<Self::Answer>;
}

/// What is asked for, each thing once: a name is short, and what is told of it may be long, or cost a read.
pub fn once<T, K: Ord>(mut asked: Vec<T>, name: impl Fn(&T) -> K) -> Vec<T> {
    let mut seen = BTreeSet::new();
    asked.retain(|one| seen.insert(name(one)));
    asked
}

struct Served {
    api: i16,
    versions: RangeInclusive<i16>,
    serve: fn(&mut Broker, &mut Reader, &Call, Millis) -> Result<(), Malformed>,
}

const fn served<R: Serve>() -> Served {
    Served {
        api: R::KEY,
        versions: R::VERSIONS,
        serve: serve::<R>,
    }
}

static SERVED: [Served; 28] = [
    served::<ProduceRequest>(),
    served::<FetchRequest>(),
    served::<ListOffsetsRequest>(),
    served::<MetadataRequest>(),
    served::<OffsetCommitRequest>(),
    served::<OffsetFetchRequest>(),
    served::<FindCoordinatorRequest>(),
    served::<JoinGroupRequest>(),
    served::<HeartbeatRequest>(),
    served::<LeaveGroupRequest>(),
    served::<SyncGroupRequest>(),
    served::<ApiVersionsRequest>(),
    served::<CreateTopicsRequest>(),
    served::<DeleteTopicsRequest>(),
    served::<InitProducerIdRequest>(),
    served::<OffsetForLeaderEpochRequest>(),
    served::<ListGroupsRequest>(),
    served::<DescribeGroupsRequest>(),
    served::<DeleteGroupsRequest>(),
    served::<OffsetDeleteRequest>(),
    served::<DescribeConfigsRequest>(),
    served::<AlterConfigsRequest>(),
    served::<IncrementalAlterConfigsRequest>(),
    served::<CreatePartitionsRequest>(),
    served::<DeleteRecordsRequest>(),
    served::<ElectLeadersRequest>(),
    served::<DescribeClusterRequest>(),
    served::<DescribeLogDirsRequest>(),
];

fn serve<R: Serve>(
    broker: &mut Broker,
    reader: &mut Reader,
    call: &Call,
    now: Millis,
) -> Result<(), Malformed> {
    let request: R = read_request(reader, call.version)?;
    if let Some(answer) = request.serve(broker, call, now) {
        broker.answer::<R>(call, &answer);
    }
    Ok(())
}

/// Answers a request, or keeps it to be answered later.
pub fn request(
    broker: &mut Broker,
    client: ClientId,
    frame: Bytes,
    now: Millis,
) -> Result<(), BadRequest> {
    let mut reader = Reader::new(frame, MOST_ELEMENTS);
    let head = RequestHead::read(&mut reader)?;
    let (api, version) = (head.api, head.version);
    let served = SERVED.iter().find(|served| served.api == api);
    let mut call = Call {
        ticket: broker.clients.ask(client),
        version,
        correlation: head.correlation,
        client: head.client.unwrap_or_default(),
    };
    match served {
        Some(served) if served.versions.contains(&version) => {
            (served.serve)(broker, &mut reader, &call, now)?;
            let failed = broker.acks0_error.take();
            failed.map_or(Ok(()), |error| Err(BadRequest::Acks0Failed(error)))
        }
        Some(_) if api == ApiVersionsRequest::KEY => {
            call.version = 0;
            broker.answer::<ApiVersionsRequest>(&call, &spoken(ErrorCode::UNSUPPORTED_VERSION));
            Ok(())
        }
        _ => Err(BadRequest::Unknown { api, version }),
    }
}

impl Serve for ApiVersionsRequest {
    fn serve(self, _: &mut Broker, _: &Call, _: Millis) -> Option<ApiVersionsAnswer> {
        Some(spoken(ErrorCode::NONE))
    }
}

fn spoken(error: ErrorCode) -> ApiVersionsAnswer {
    let apis = SERVED.iter().map(|served| ApiVersion {
        key: served.api,
        // Older ones are refused. But if they were not told of, librdkafka would not compress (KAFKA-18659).
        oldest: match served.api {
            ProduceRequest::KEY => 0,
            _ => *served.versions.start(),
        },
        newest: *served.versions.end(),
    });
    ApiVersionsAnswer {
        error,
        apis: apis.collect(),
        throttle_ms: 0,
    }
}
