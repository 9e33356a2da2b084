//! Request dispatch: the table of supported APIs, and ApiVersions.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Malformed, Reader, Request, RequestHead, read_request};

use super::Broker;
use crate::Millis;
use crate::clients::{Call, ClientId};

/// Limit on the array elements in one request.
const MOST_ELEMENTS: usize = 100_000;

/// Why a request closes its connection.
#[derive(Debug, thiserror::Error)]
pub enum BadRequest {
    /// The request cannot be decoded.
    #[error("malformed request: {0}")]
    Malformed(#[from] Malformed),
    /// The API or its version is not supported.
    #[error("version {version} of API {api} is not supported")]
    Unknown {
        /// The API key.
        api: i16,
        /// The version.
        version: i16,
    },
    /// A produce request with `acks=0` failed. It has no response, so only the closed connection makes the client refresh its metadata.
    #[error("a produce request with acks=0 failed with {0}, and its records were dropped")]
    Acks0Failed(ErrorCode),
}

/// The handler of one API.
pub trait Serve: Request {
    /// Returns the response, or `None` if the handler responds later.
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<Self::Answer>;
}

/// Removes duplicate entries. A short name can cause a large response or a read.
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

/// Decodes a request and dispatches it to its handler.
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
        // Produce versions below 3 are rejected, but must be advertised or librdkafka does not compress (KAFKA-18659).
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
