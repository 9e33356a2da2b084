//! Envoy's external processing service (ext_proc), version 3. One stream is one permit: the reply
//! to the request headers waits for admission, and the end of the stream releases the permit.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use prost::Message;
use quorate_grpc::unary::{BODY_TIMEOUT, Unary, reply_stream};
use quorate_rate_limiter_core::admission::{Outcome, Request};
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::route_table::RouteTable;
use quorate_wire::rate_limiter::{
    ATTEMPT_HEADER, DEGRADE_HEADER, LOAD_HEADER, REQUEST_KEYS, SERVICE_HEADER, SHED_REASON_HEADER,
};
use tokio::time::timeout;
use tonic::{Code, Status};

use super::ext_proc_messages::{
    HeaderMutation, HttpHeaders, ImmediateResponse, Part, ProcessingRequest, ProcessingResponse,
    Reply,
};
use super::message_reader::MessageReader;
use super::service_handle::{Permit, Shed};
use super::services::Services;
use crate::errors::Operation;
use crate::proto::escaped;
use crate::proto::value::Kind;

const ROUTE: &str = "/envoy.service.ext_proc.v3.ExternalProcessor/Process";
/// The gRPC statuses that correspond to 500, 503 and 504.
const GRPC_FAILURES: [Code; 5] = [
    Code::Unknown,
    Code::DeadlineExceeded,
    Code::Internal,
    Code::Unavailable,
    Code::DataLoss,
];

type Shared = (Arc<Services>, Arc<Unary>);

/// The route, without its state.
pub fn table() -> RouteTable<Shared> {
    RouteTable::default().post(ROUTE, process)
}

async fn process(
    State((services, limits)): State<Shared>,
    usage: ConnectionUsage,
    request: axum::extract::Request,
) -> Response {
    let name = request.headers().get(SERVICE_HEADER);
    let stream = ProcessStream {
        services,
        name: name.map(|it| escaped(it.as_bytes()).into_owned()),
        reader: MessageReader::new(request.into_body(), limits, usage),
        permit: None,
    };
    reply_stream(futures::stream::try_unfold(stream, |mut stream| async {
        let reply = stream.next_reply().await?;
        Ok(reply
            .is_some()
            .then_some((ProcessingResponse { reply }, stream)))
    }))
}

struct ProcessStream {
    services: Arc<Services>,
    /// The service named in the gRPC metadata.
    name: Option<String>,
    reader: MessageReader,
    permit: Option<Permit>,
}

impl ProcessStream {
    /// Answers the next message. `None` ends the stream.
    async fn next_reply(&mut self) -> Result<Option<Reply>, Status> {
        let message = if self.permit.is_some() {
            self.reader.next().await?
        } else {
            let message = timeout(BODY_TIMEOUT, self.reader.next()).await;
            message.map_err(|_| Status::deadline_exceeded("no request headers arrived"))??
        };
        let Some(message) = message else {
            return Ok(None);
        };
        let request = ProcessingRequest::decode(message)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let address = remote_address(&request);
        Ok(Some(match (request.part, &mut self.permit) {
            (Some(Part::RequestHeaders(headers)), None) => {
                return self.admit(headers, address).await;
            }
            (Some(Part::ResponseHeaders(headers)), Some(permit)) => {
                record_response(permit, &headers);
                Reply::ResponseHeaders(headers.without(LOAD_HEADER).into())
            }
            (Some(Part::ResponseTrailers(trailers)), Some(permit)) => {
                record_response(permit, &trailers);
                Reply::ResponseTrailers(())
            }
            (Some(Part::RequestBody(())), Some(_)) => Reply::RequestBody(()),
            (Some(Part::ResponseBody(())), Some(_)) => Reply::ResponseBody(()),
            (Some(Part::RequestTrailers(())), Some(_)) => Reply::RequestTrailers(()),
            // An earlier filter, such as the rate limit filter, has answered the request.
            (Some(Part::ResponseHeaders(_)), None) => return Ok(None),
            _ => {
                return Err(Status::invalid_argument(
                    "a stream must have the request headers once, as its first message",
                ));
            }
        }))
    }

    async fn admit(
        &mut self,
        headers: HttpHeaders,
        address: Option<String>,
    ) -> Result<Option<Reply>, Status> {
        // The reader empties a message that is too long.
        if headers.map.headers.is_empty() {
            return Ok(Some(Reply::Immediate(ImmediateResponse {
                status: http::StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE
                    .as_u16()
                    .into(),
                details: "quorate_max_request_bytes".to_owned(),
                ..ImmediateResponse::default()
            })));
        }
        let name = self.name.as_deref().or_else(|| headers.get(SERVICE_HEADER));
        let service = name
            .and_then(|name| self.services.get(name))
            .ok_or_else(|| {
                Status::not_found(format!(
                    "{SERVICE_HEADER} must name one of spec.backpressure.services"
                ))
            })?;
        let decision = {
            let descriptor = descriptor(&headers, address);
            let entries: Vec<_> = descriptor
                .iter()
                .map(|(key, value)| (*key, &**value))
                .collect();
            let attempt = headers
                .number(ATTEMPT_HEADER)
                .max(headers.number("x-envoy-attempt-count"));
            service.acquire(&Request {
                entries: &entries,
                is_retry: attempt > Some(1),
                lease: None,
            })
        };
        // A queued request keeps none of its headers.
        let removal = headers.without(DEGRADE_HEADER);
        drop(headers);
        let decision = tokio::select! {
            biased;
            decision = decision => decision,
            message = self.reader.next() => return match message? {
                None => Ok(None),
                Some(_) => Err(Status::invalid_argument("wait for the reply to the request headers")),
            },
        };
        let permit = match decision {
            Ok(permit) => self.permit.insert(permit),
            Err(shed) => return Ok(Some(refusal(&shed))),
        };
        let degrade = permit
            .is_degraded
            .then(|| HeaderMutation::set(&[(DEGRADE_HEADER, "true")]));
        Ok(Some(Reply::RequestHeaders(degrade.or(removal).into())))
    }
}

fn remote_address(request: &ProcessingRequest) -> Option<String> {
    let value = request
        .attributes
        .values()
        .find_map(|it| it.fields.get("source.address"))?;
    let Some(Kind::StringValue(address)) = &value.kind else {
        return None;
    };
    Some(address.parse::<SocketAddr>().ok()?.ip().to_string())
}

fn descriptor(headers: &HttpHeaders, address: Option<String>) -> Vec<(&str, Cow<'_, str>)> {
    let [path, method, host, remote_address] = REQUEST_KEYS;
    let entries = headers.map.headers.iter().filter_map(|header| {
        let value = &header.raw_value[..];
        let (key, value) = match std::str::from_utf8(&header.key).ok()? {
            ":path" => (path, value.split(|byte| *byte == b'?').next()?),
            ":method" => (method, value),
            ":authority" => (host, value),
            // A client must not choose its priority with a header named `path`.
            key if REQUEST_KEYS.contains(&key) => return None,
            key => (key, value),
        };
        Some((key, escaped(value)))
    });
    entries
        .chain(address.map(|it| (remote_address, it.into())))
        .collect()
}

/// What a response's headers or trailers say about the request.
fn outcome(status: Option<u32>, grpc_status: Option<&str>) -> Outcome {
    let code = grpc_status.map(|it| Code::from_bytes(it.as_bytes()));
    if status >= Some(500) || code.is_some_and(|it| GRPC_FAILURES.contains(&it)) {
        Outcome::Failure
    } else if status == Some(429) || code == Some(Code::ResourceExhausted) {
        Outcome::Refused
    } else {
        Outcome::Success
    }
}

fn record_response(permit: &mut Permit, headers: &HttpHeaders) {
    permit.on_response(
        outcome(headers.number(":status"), headers.get("grpc-status")),
        headers.get(LOAD_HEADER).and_then(load),
    );
}

fn load(header: &str) -> Option<f64> {
    match header.parse() {
        Ok(load) if (0.0..f64::INFINITY).contains(&load) => Some(load),
        _ => {
            Operation::LoadReport.report(
                format_args!("{LOAD_HEADER}: {header:.40}"),
                "a load report is ignored: send a percentage as a plain number, such as 85",
            );
            None
        }
    }
}

fn refusal(shed: &Shed) -> Reply {
    let problem = shed.to_error().problem;
    Reply::Immediate(ImmediateResponse {
        status: problem.status.into(),
        headers: HeaderMutation::set(&[
            ("content-type", "application/problem+json"),
            ("retry-after", &shed.retry_after_seconds.to_string()),
            (SHED_REASON_HEADER, shed.reason.name()),
        ]),
        body: serde_json::to_vec(&problem).expect("a problem is JSON"),
        details: format!("quorate_shed_{}", shed.reason.name()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_load_report_is_counted() {
        let before = Operation::LoadReport.count_error();
        assert_eq!(
            ["85.5", "85%", "-1", "NaN"].map(load),
            [Some(85.5), None, None, None]
        );
        assert_eq!(Operation::LoadReport.count_error(), before + 4);
    }

    #[test]
    fn too_many_requests_and_resource_exhausted_are_refusals() {
        for (status, grpc_status, expected) in [
            (Some(200), None, Outcome::Success),
            (Some(404), None, Outcome::Success),
            (Some(429), None, Outcome::Refused),
            (Some(503), None, Outcome::Failure),
            (Some(200), Some("8"), Outcome::Refused),
            (None, Some("8"), Outcome::Refused),
            (None, Some("14"), Outcome::Failure),
        ] {
            assert_eq!(outcome(status, grpc_status), expected);
        }
    }
}
