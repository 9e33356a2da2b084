//! An ext_proc service that admits everything: the baseline of the backpressure benchmark. Its
//! argument is the address to listen on.

use std::convert::Infallible;

use axum::Router;
use axum::body::Body;
use axum::response::IntoResponse;
use axum::routing::post;
use axum::serve::ListenerExt;
use bytes::{Buf, Bytes, BytesMut};
use futures::StreamExt;
use http::{HeaderMap, HeaderValue};
use http_body_util::BodyExt;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = std::env::args().nth(1).unwrap_or_default();
    let listener = tokio::net::TcpListener::bind(address).await?;
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    let serving = async || grpc(Body::from(&b"\0\0\0\0\x02\x08\x01"[..]));
    let routes = Router::new()
        .route("/grpc.health.v1.Health/Check", post(serving))
        .route(
            "/envoy.service.ext_proc.v3.ExternalProcessor/Process",
            post(process),
        );
    Ok(axum::serve(listener, routes).await?)
}

/// Answers each message with an empty response of its type, without decoding it.
async fn process(body: Body) -> impl IntoResponse {
    let mut buffer = BytesMut::new();
    let responses = body.into_data_stream().map(move |chunk| {
        buffer.extend_from_slice(&chunk.unwrap_or_default());
        let mut responses = Vec::new();
        while buffer.len() > 5
            && let length = 5 + (&buffer[1..]).get_u32() as usize
            && length <= buffer.len()
        {
            // A response's field number is that of its request minus one.
            responses.extend([0, 0, 0, 0, 2, buffer[5].wrapping_sub(1 << 3), 0]);
            buffer.advance(length);
        }
        Ok::<_, Infallible>(Bytes::from(responses))
    });
    grpc(Body::from_stream(responses))
}

fn grpc(body: Body) -> impl IntoResponse {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from(0));
    let body = body.with_trailers(async { Some(Ok(trailers)) });
    ([("content-type", "application/grpc")], Body::new(body))
}
