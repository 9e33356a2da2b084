//! The gRPC transport of a call.

use axum::body::Body;
use bytes::BytesMut;
use futures::{StreamExt, TryStreamExt, stream};
use http_body_util::BodyExt;
use quorate_grpc::unary::{BODY_TIMEOUT, reply_body, reply_chunks, too_slow};
use quorate_server_base::http::admission::ConnectionUsage;
use tonic::Code;

use super::call::{Call, Chunks, Input, Response};
use super::error::{Error, Result};
use super::methods::{Kind, Method};
use super::server::Server;
use super::stalls::Stalls;
use crate::reply_memory::UNCOUNTED_BYTES;

/// Serves a call.
pub async fn serve(
    call: Call,
    method: &'static Method,
    body: Body,
    stalls: &Stalls,
) -> axum::response::Response {
    let server = call.server.clone();
    let input = async move {
        if method.kind != Kind::Bidirectional {
            return only_message(&server, body).await;
        }
        let state = (server, ConnectionUsage::default(), body, BytesMut::new());
        let messages = stream::try_unfold(state, async |(server, usage, mut body, mut buffer)| {
            let message = server.reader.next(&usage, &mut body, &mut buffer).await?;
            Ok(message.map(|message| (message, (server, usage, body, buffer))))
        });
        Ok(Input::Stream(messages.boxed()))
    };
    let reply = |chunks: Chunks| {
        let pieces = stalls.split(chunks);
        reply_chunks(pieces.map_err(|error| error.0).boxed())
    };
    let large = match call.run(method, input).await {
        Err(error) => return error.0.into_http(),
        Ok(Response::Stream(chunks)) => return reply(chunks),
        Ok(Response::Message(message)) if message.len() <= UNCOUNTED_BYTES => {
            return reply_body(message.into());
        }
        Ok(Response::Message(message)) => stream::iter([Ok(message)]).boxed(),
        Ok(Response::Range(head, entries)) => stream::iter([Ok(head)]).chain(entries).boxed(),
    };
    reply(large).map(|body| stalls.track(body))
}

/// Reads a request to its end, because HTTP/2 resets a stream that is answered earlier.
async fn only_message(server: &Server, mut body: Body) -> Result<Input> {
    // A client sends all its calls over one connection, so that gets no smaller share of the budget.
    let (usage, mut buffer) = (ConnectionUsage::default(), BytesMut::new());
    let reader = &server.reader;
    let (message, admitted) = reader.complete(&usage, &mut body, &mut buffer).await?;
    let rest = async {
        while buffer.is_empty() {
            match body.frame().await {
                Some(Ok(frame)) if frame.data_ref().is_some_and(|data| !data.is_empty()) => break,
                Some(Ok(_)) => {}
                _ => return true,
            }
        }
        false
    };
    let is_ended = tokio::time::timeout(BODY_TIMEOUT, rest).await;
    if is_ended.map_err(|_| too_slow())? {
        return Ok(Input::Message(message, admitted));
    }
    Err(Error::other(
        Code::InvalidArgument,
        "this method takes exactly one message",
    ))
}
