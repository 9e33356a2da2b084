//! Request dispatch: the table of supported APIs, and ApiVersions.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{DecodeError, ErrorCode, Reader, Request, RequestHeader, read_request};

use super::Broker;
use crate::Millis;
use crate::clients::{ClientId, RequestContext};

/// Limit on the array elements in one request.
const MAX_ELEMENTS: usize = 100_000;

/// Why a request closes its connection.
#[derive(Debug, thiserror::Error)]
pub enum BadRequest {
    /// The request cannot be decoded.
    #[error("malformed request: {0}")]
    Malformed(#[from] DecodeError),
    /// The API or its version is not supported.
    #[error("version {version} of API {api} is not supported")]
    Unsupported {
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
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<Self::Response>;
}

/// Removes duplicate entries. A short name can cause a large response or a read.
pub fn dedup_by_key<T, K: Ord>(mut requested: Vec<T>, name: impl Fn(&T) -> K) -> Vec<T> {
    let mut seen = BTreeSet::new();
    requested.retain(|one| seen.insert(name(one)));
    requested
}

struct ApiHandler {
    api: i16,
    type_name: fn() -> &'static str,
    versions: RangeInclusive<i16>,
    serve: fn(&mut Broker, &mut Reader, &RequestContext, Millis) -> Result<(), DecodeError>,
}

const fn api_handler<R: Serve>() -> ApiHandler {
    ApiHandler {
        api: R::KEY,
        type_name: std::any::type_name::<R>,
        versions: R::VERSIONS,
        serve: serve::<R>,
    }
}

static HANDLERS: [ApiHandler; 28] = [
    api_handler::<ProduceRequest>(),
    api_handler::<FetchRequest>(),
    api_handler::<ListOffsetsRequest>(),
    api_handler::<MetadataRequest>(),
    api_handler::<OffsetCommitRequest>(),
    api_handler::<OffsetFetchRequest>(),
    api_handler::<FindCoordinatorRequest>(),
    api_handler::<JoinGroupRequest>(),
    api_handler::<HeartbeatRequest>(),
    api_handler::<LeaveGroupRequest>(),
    api_handler::<SyncGroupRequest>(),
    api_handler::<ApiVersionsRequest>(),
    api_handler::<CreateTopicsRequest>(),
    api_handler::<DeleteTopicsRequest>(),
    api_handler::<InitProducerIdRequest>(),
    api_handler::<OffsetForLeaderEpochRequest>(),
    api_handler::<ListGroupsRequest>(),
    api_handler::<DescribeGroupsRequest>(),
    api_handler::<DeleteGroupsRequest>(),
    api_handler::<OffsetDeleteRequest>(),
    api_handler::<DescribeConfigsRequest>(),
    api_handler::<AlterConfigsRequest>(),
    api_handler::<IncrementalAlterConfigsRequest>(),
    api_handler::<CreatePartitionsRequest>(),
    api_handler::<DeleteRecordsRequest>(),
    api_handler::<ElectLeadersRequest>(),
    api_handler::<DescribeClusterRequest>(),
    api_handler::<DescribeLogDirsRequest>(),
];

/// The key, name and accepted versions of each supported API. `cargo xtask gen` lists them in the docs.
pub fn supported_apis() -> impl Iterator<Item = (i16, &'static str, RangeInclusive<i16>)> {
    HANDLERS.iter().map(|handler| {
        let path = (handler.type_name)();
        let request = path.rsplit_once("::").map_or(path, |(_, name)| name);
        let name = request.trim_end_matches("Request");
        (handler.api, name, handler.versions.clone())
    })
}

fn serve<R: Serve>(
    broker: &mut Broker,
    reader: &mut Reader,
    call: &RequestContext,
    now: Millis,
) -> Result<(), DecodeError> {
    let request: R = read_request(reader, call.version)?;
    if let Some(response) = request.serve(broker, call, now) {
        broker.respond::<R>(call, &response);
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
    let mut reader = Reader::new(frame, MAX_ELEMENTS);
    let header = RequestHeader::read(&mut reader)?;
    let (api, version) = (header.api, header.version);
    let served = HANDLERS.iter().find(|served| served.api == api);
    let mut call = RequestContext {
        request_id: broker.clients.begin_request(client),
        version,
        correlation: header.correlation,
        client: header.client.unwrap_or_default(),
    };
    match served {
        Some(served) if served.versions.contains(&version) => {
            (served.serve)(broker, &mut reader, &call, now)?;
            let failed = broker.acks0_error.take();
            failed.map_or(Ok(()), |error| Err(BadRequest::Acks0Failed(error)))
        }
        Some(_) if api == ApiVersionsRequest::KEY => {
            call.version = 0;
            broker.respond::<ApiVersionsRequest>(
                &call,
                &api_versions(ErrorCode::UNSUPPORTED_VERSION),
            );
            Ok(())
        }
        _ => Err(BadRequest::Unsupported { api, version }),
    }
}

impl Serve for ApiVersionsRequest {
    fn serve(self, _: &mut Broker, _: &RequestContext, _: Millis) -> Option<ApiVersionsResponse> {
        Some(api_versions(ErrorCode::NONE))
    }
}

fn api_versions(error: ErrorCode) -> ApiVersionsResponse {
    let apis = HANDLERS.iter().map(|served| ApiVersion {
        key: served.api,
        // Produce versions below 3 are rejected, but must be advertised or librdkafka does not compress (KAFKA-18659).
        min_version: match served.api {
            ProduceRequest::KEY => 0,
            _ => *served.versions.start(),
        },
        max_version: *served.versions.end(),
    });
    ApiVersionsResponse {
        error,
        apis: apis.collect(),
        throttle_ms: 0,
    }
}
