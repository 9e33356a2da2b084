//! The RateLimiter's gRPC routes: the rate limit services, health checking for load balancers, and reflection for tools such as
//! grpcurl and ghz.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use prost::Message;
use quorate_grpc::tools::{self, HealthReporter};
use quorate_grpc::unary::{ReadError, Unary, prefixed, reply_body};
use quorate_server_base::http::admission::{Admission, ConnectionUsage};
use quorate_server_base::http::route_table::RouteTable;
use tonic::Status;

use crate::batch;
use crate::envoy::{self, Envoy};

/// The descriptors of Envoy's service and of the batch service.
const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/services.bin"));
/// The service names for health checks.
pub const SERVICES: [&str; 3] = [
    "envoy.service.ratelimit.v3.RateLimitService",
    "quorate.ratelimiter.v1.RateLimitBatchService",
    "envoy.service.ext_proc.v3.ExternalProcessor",
];

/// The routes of the single and batch rate limit services. Requests above `max_request_bytes` are refused.
pub fn rate_limit_routes(
    envoy: Envoy,
    admission: Arc<Admission>,
    max_request_bytes: usize,
) -> Router {
    let unary = Unary {
        admission,
        max_request_bytes,
    };
    table().into_router().with_state(Arc::new((envoy, unary)))
}

/// The routes of the rate limit services, without their state.
pub fn table() -> RouteTable<Arc<(Envoy, Unary)>> {
    RouteTable::default()
        .post(envoy::ROUTE, should_rate_limit)
        .post(batch::ROUTE, should_rate_limit_batch)
}

async fn should_rate_limit(
    State(shared): State<Arc<(Envoy, Unary)>>,
    usage: ConnectionUsage,
    body: Body,
) -> Response {
    let (envoy, unary) = &*shared;
    let handling = async {
        let request = match unary.read(&usage, body).await {
            Err(ReadError::TooLong) => return Ok(Envoy::refuse_oversized()),
            request => request?,
        };
        Envoy::check(&request)?;
        Ok(envoy.should_rate_limit(&request).await)
    };
    reply(unary, &usage, handling.await)
}

async fn should_rate_limit_batch(
    State(shared): State<Arc<(Envoy, Unary)>>,
    usage: ConnectionUsage,
    body: Body,
) -> Response {
    let (envoy, unary) = &*shared;
    let handling = async {
        let (message, _admitted) = unary.read_admitted(&usage, body).await?;
        let batch =
            Message::decode(message).map_err(|error| Status::internal(error.to_string()))?;
        batch::handle(envoy, batch).await
    };
    reply(unary, &usage, handling.await)
}

/// A response that counts against the memory for replies until the client has read it.
fn reply(unary: &Unary, usage: &ConnectionUsage, result: Result<impl Message, Status>) -> Response {
    let body = result.and_then(|message| {
        let body = unary.admission.response_body(usage, prefixed(&message));
        body.map_err(|refusal| Status::resource_exhausted(refusal.problem.detail))
    });
    body.map_or_else(Status::into_http, reply_body)
}

/// The health and reflection routes.
pub fn tool_routes(health: &HealthReporter) -> anyhow::Result<Router> {
    tools::routes(health, FILE_DESCRIPTOR_SET)
}

#[cfg(test)]
mod tests {
    use axum::body::to_bytes;
    use tower::ServiceExt;

    use super::*;

    /// Sends one message of less than 256 bytes and returns the response body.
    async fn call(health: &HealthReporter, path: &str, message: &[u8]) -> Vec<u8> {
        let body = [&[0, 0, 0, 0, message.len() as u8], message].concat();
        let request = ::http::Request::post(path)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Body::from(body));
        let routes = tool_routes(health).unwrap();
        let response = routes.oneshot(request.unwrap()).await.unwrap();
        to_bytes(response.into_body(), usize::MAX)
            .await
            .unwrap()
            .into()
    }

    #[tokio::test]
    async fn reflection_and_health_are_served() {
        let (health, name) = (HealthReporter::new(), SERVICES[0]);
        for version in ["v1", "v1alpha"] {
            let path = format!("/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
            // `list_services`, and the file that has the service.
            let of_symbol = [&[0x22, name.len() as u8], name.as_bytes()].concat();
            for message in [b"\x3a\x01*", &of_symbol[..]] {
                let decoded_text =
                    String::from_utf8_lossy(&call(&health, &path, message).await).into_owned();
                assert!(decoded_text.contains("RateLimitService"), "{decoded_text}");
            }
        }
        let serves = call(&health, "/grpc.health.v1.Health/Check", b"").await;
        assert_eq!(serves, [0, 0, 0, 0, 2, 8, 1]);
    }
}
