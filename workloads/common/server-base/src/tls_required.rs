//! The error for a client that speaks plaintext to a port that requires TLS. It is sent in the
//! port's own protocol, because such a client cannot read a TLS alert.

use std::convert::Infallible;
use std::io;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use futures::TryFutureExt;
use futures::future::BoxFuture;
use http::{HeaderValue, StatusCode, Version, header};
use hyper::service::service_fn;
use hyper_util::rt::TokioExecutor;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::conn::{Conn, HANDSHAKE_TIMEOUT};
use crate::http::grpc;
use crate::http::linger::drain_body;
use crate::http::problem::{ApiError, ErrorFormat, reformat};
use crate::refusals::{self, Cause};
use crate::serve::{protocols, transport};

/// Printable ASCII without `%`, so that it is valid in every protocol.
const MESSAGE: &str = "This port requires TLS. Connect with TLS, using the CA and the credentials \
                       of the resource's binding, or run the client with `quorate connect`.";
/// How much a Redis client may send before its connection is closed.
const MAX_REQUEST_BYTES: u64 = 64 << 10;

/// The protocol of a client port.
#[derive(Clone, Copy, Debug)]
pub enum Protocol {
    /// HTTP and gRPC, with the form of errors if it is not problem details.
    Http(Option<ErrorFormat>),
    /// RESP.
    Redis,
    /// Kafka has no error text before authentication, so the connection is only closed. A TLS
    /// alert would be read as the length of a response, and exhaust a Java client's heap.
    Kafka,
}

/// Sends the error, and takes no longer than a handshake may. No request is executed.
pub(crate) async fn refuse(tcp: TcpStream, protocol: Protocol) -> io::Error {
    refusals::record(Cause::Denied, MESSAGE);
    let reply: BoxFuture<'static, io::Result<()>> = match protocol {
        Protocol::Http(format) => reply_in_http(tcp, format),
        Protocol::Redis => Box::pin(reply_in_resp(tcp)),
        Protocol::Kafka => Box::pin(std::future::ready(Ok(()))),
    };
    if let Ok(Err(error)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, reply).await {
        tracing::debug!(%error, "a client was not told that it needs TLS");
    }
    io::Error::new(io::ErrorKind::InvalidData, "the client does not use TLS")
}

/// Answers every command, because client libraries ignore the errors of their first ones, such as
/// `CLIENT SETINFO`.
async fn reply_in_resp(mut tcp: TcpStream) -> io::Result<()> {
    let error = format!("-ERR {MESSAGE}\r\n");
    let (reader, mut writer) = tcp.split();
    let mut lines = BufReader::new(reader.take(MAX_REQUEST_BYTES)).split(b'\n');
    let mut has_arrays = false;
    while let Some(line) = lines.next_segment().await? {
        // A command is an array, or one line from a client that sends no arrays.
        let starts_array = line.starts_with(b"*");
        has_arrays |= starts_array;
        if starts_array || !has_arrays {
            writer.write_all(error.as_bytes()).await?;
        }
    }
    Ok(())
}

fn reply_in_http(
    tcp: TcpStream,
    format: Option<ErrorFormat>,
) -> BoxFuture<'static, io::Result<()>> {
    let service = service_fn(move |request: http::Request<hyper::body::Incoming>| {
        respond(request.map(Body::new), format)
    });
    let connection = protocols(TokioExecutor::new(), true)
        .serve_connection(transport(Conn::Left(tcp)), service)
        .into_owned();
    Box::pin(connection.map_err(io::Error::other))
}

async fn respond(request: Request, format: Option<ErrorFormat>) -> Result<Response, Infallible> {
    if grpc::is_call(&request) {
        return Ok(grpc::failed_precondition(MESSAGE));
    }
    let is_http1 = request.version() < Version::HTTP_2;
    drain_body(request).await;
    let error = ApiError::new(
        StatusCode::BAD_REQUEST,
        "tls-required",
        "TLS required",
        MESSAGE,
    );
    let mut response = error.into_response();
    if let Some(format) = format {
        reformat(&mut response, format);
    }
    if is_http1 {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    Ok(response)
}
