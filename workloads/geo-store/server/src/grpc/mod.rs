//! The gRPC service `quorate.geostore.v1.GeoStore`, as axum routes on the client port.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequest, Request, State};
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, TryStreamExt};
use prost::Message;
use quorate_geo_store_core::api::{Error, MAX_REQUEST_BYTES, WriteLevel};
use quorate_geo_store_core::proto::bounds::{self, ClientMessage};
use quorate_geo_store_core::proto::{request, response, v1};
use quorate_grpc::unary::{self, ReadError, Unary};
use quorate_server_base::http::admission::{Admitted, ConnectionUsage};
use quorate_server_base::http::refusal::{Classified, cause_of_grpc_code};
use quorate_server_base::http::route_table::RouteTable;
use quorate_server_base::refusals::Cause;
use tonic::{Code, Status};

use crate::handle::Protocol;
use crate::service::{Batch, MAX_BATCH_OPERATIONS, Service, Session};

/// The service's name, for health checks.
pub const SERVICE: &str = "quorate.geostore.v1.GeoStore";

/// The routes of the service's methods.
pub fn router(service: Arc<Service>) -> Router {
    table().into_router().with_state(service)
}

/// The routes without their state.
pub fn table() -> RouteTable<Arc<Service>> {
    RouteTable::default()
        .post(&format!("/{SERVICE}/Execute"), execute)
        .post(&format!("/{SERVICE}/Batch"), batch)
        .post(&format!("/{SERVICE}/Scan"), scan)
        .post(&format!("/{SERVICE}/Watch"), watch)
        .post(&format!("/{SERVICE}/Divergence"), divergence)
}

/// A failed call, and the refusal that it counts as.
struct CallError(Status, Option<Cause>);

impl From<Error> for CallError {
    fn from(error: Error) -> Self {
        let code = match error {
            Error::WrongType(_) | Error::NotAnInteger | Error::PreconditionFailed => {
                Code::FailedPrecondition
            }
            Error::Overflow => Code::OutOfRange,
            Error::TooLarge(_) => Code::ResourceExhausted,
            Error::Invalid(_) => Code::InvalidArgument,
            Error::SessionTimeout
            | Error::Unavailable(_)
            | Error::Loading
            | Error::NeedsReplyRoom(_) => Code::Unavailable,
            Error::Timeout(_) => Code::DeadlineExceeded,
        };
        Self(Status::new(code, error.to_string()), Some(error.cause()))
    }
}

impl IntoResponse for CallError {
    fn into_response(self) -> Response {
        let Self(status, cause) = self;
        let detail = status.message().into();
        let mut response = status.into_http::<Body>();
        response
            .extensions_mut()
            .insert(Classified { cause, detail });
        response
    }
}

/// Extracts a call's request message, which counts until its admission is dropped.
struct Call<M>(M, ConnectionUsage, Admitted);

impl<M: ClientMessage> FromRequest<Arc<Service>> for Call<M> {
    type Rejection = CallError;

    async fn from_request(request: Request, service: &Arc<Service>) -> Result<Self, CallError> {
        let usage: ConnectionUsage = request.extensions().get().cloned().unwrap_or_default();
        let unary = Unary {
            admission: Arc::clone(&service.admission),
            max_request_bytes: MAX_REQUEST_BYTES,
        };
        match unary.read_admitted(&usage, request.into_body()).await {
            Ok((bytes, admitted)) => Ok(Self(bounds::decode(bytes)?, usage, admitted)),
            Err(ReadError::TooLong) => Err(Error::TooLarge(format!(
                "the message is longer than {MAX_REQUEST_BYTES} bytes"
            ))
            .into()),
            Err(ReadError::Failed(status)) => {
                let cause = cause_of_grpc_code(status.code() as i32);
                Err(CallError(status, cause))
            }
        }
    }
}

fn resume(service: &Service, write: WriteLevel, read: i32, token: &str) -> Result<Session, Error> {
    Session::resume(
        &service.handle,
        Protocol::Grpc,
        write,
        request::read_level(read)?,
        token,
    )
}

fn reply(
    service: &Service,
    usage: &ConnectionUsage,
    session: &mut Session,
    message: &impl Message,
) -> Result<Response, CallError> {
    let body = service.response_body(usage, unary::prefixed(message), session)?;
    Ok(unary::reply_body(body))
}

async fn execute(
    State(service): State<Arc<Service>>,
    Call(call, usage, _admitted): Call<v1::ExecuteRequest>,
) -> Result<Response, CallError> {
    let tokens = service.handle.tokens();
    let mut session = resume(
        &service,
        request::write_level(call.write)?,
        call.read,
        &call.session,
    )?;
    let command = request::key_command(tokens, call.key, call.operations)?;
    let outcomes = session.run(command.clone()).await?;
    let message = v1::ExecuteResponse {
        outcomes: response::outcomes(tokens, &command, &outcomes),
        session: session.token(),
    };
    reply(&service, &usage, &mut session, &message)
}

async fn batch(
    State(service): State<Arc<Service>>,
    Call(call, usage, _admitted): Call<v1::BatchRequest>,
) -> Result<Response, CallError> {
    if call.requests.len() > MAX_BATCH_OPERATIONS {
        return Err(Error::TooLarge(format!(
            "a batch has at most {MAX_BATCH_OPERATIONS} requests"
        ))
        .into());
    }
    let tokens = service.handle.tokens();
    let mut session = resume(
        &service,
        request::write_level(call.write)?,
        call.read,
        &call.session,
    )?;
    let commands = call
        .requests
        .into_iter()
        .map(|it| request::key_command(tokens, it.key, it.operations));
    let commands: Vec<_> = commands.collect::<Result<_, _>>()?;
    let (mut batch, mut results) = (Batch::new(&mut session), Vec::new());
    for command in commands {
        let mut entry = v1::batch_response::Entry::default();
        match batch.run(command.clone()).await {
            Ok(outcomes) => entry.outcomes = response::outcomes(tokens, &command, &outcomes),
            Err(error) => entry.error = Some(response::error(&error)),
        }
        batch.response_bytes += entry.encoded_len();
        results.push(entry);
    }
    let message = v1::BatchResponse {
        results,
        session: session.token(),
    };
    reply(&service, &usage, &mut session, &message)
}

async fn scan(
    State(service): State<Arc<Service>>,
    Call(call, usage, _admitted): Call<v1::ScanRequest>,
) -> Result<Response, CallError> {
    let mut session = resume(&service, WriteLevel::default(), call.read, &call.session)?;
    let (cursor, limit) = request::scan_page(&call);
    let (keys, cursor) = session.scan(cursor, limit).await?;
    let message = response::scan(&keys, cursor, session.token());
    reply(&service, &usage, &mut session, &message)
}

async fn watch(
    State(service): State<Arc<Service>>,
    Call(call, ..): Call<v1::WatchRequest>,
) -> Result<Response, CallError> {
    let session = resume(&service, WriteLevel::default(), call.read, &call.session)?;
    let v1::WatchRequest { key, path, get, .. } = call;
    let get = v1::Operation {
        path: path.clone(),
        kind: Some(v1::operation::Kind::Get(get.unwrap_or_default())),
    };
    let read = request::key_command(service.handle.tokens(), key.clone(), vec![get])?;
    let watcher = service.watch(session, read).await?;
    let chunks = watcher.into_stream(move |session, item| {
        unary::prefixed(&v1::WatchResponse {
            item: item.map(|item| response::item(session.handle.tokens(), &key, &path, &item)),
            session: session.token(),
        })
    });
    let chunks = chunks.map_err(|error| CallError::from(error).0);
    Ok(unary::reply_chunks(chunks.boxed()))
}

async fn divergence(
    State(service): State<Arc<Service>>,
    _: Call<v1::DivergenceRequest>,
) -> Response {
    let status = service.handle.status();
    let pairs = status.divergence.iter().cloned();
    let pairs = pairs.map(|it| v1::divergence_response::Pair {
        from: it.from,
        to: it.to,
        age_ms: it.age_ms,
    });
    unary::reply(Ok(v1::DivergenceResponse {
        pairs: pairs.collect(),
    }))
}
