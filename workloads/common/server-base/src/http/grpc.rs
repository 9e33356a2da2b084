//! Recognizes and refuses gRPC calls on a port that also serves HTTP.

use axum::Extension;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use http::{Method, Version};

use super::refusal::Classified;
use crate::refusals::Cause;

const GRPC: &str = "application/grpc";

/// Whether a request is a gRPC call. A web page can set the content type, but browsers do not speak
/// HTTP/2 without TLS.
pub fn is_call(request: &Request) -> bool {
    request.version() == Version::HTTP_2 && has_call_headers(request)
}

/// Whether a request is a gRPC call that came over HTTP/1, as from a proxy that does not know the
/// port's protocol. The client would never get the status, which is in the response's trailers.
pub(super) fn is_call_over_http1(request: &Request) -> bool {
    request.version() < Version::HTTP_2 && has_call_headers(request)
}

fn has_call_headers(request: &Request) -> bool {
    request.method() == Method::POST
        && (request.headers().get(CONTENT_TYPE))
            .is_some_and(|it| it.as_bytes().starts_with(GRPC.as_bytes()))
}

/// A Trailers-Only response with the status UNAUTHENTICATED.
pub fn unauthenticated(message: &'static str) -> Response {
    denied("16", message)
}

/// A Trailers-Only response with the status FAILED_PRECONDITION, which clients do not retry.
pub(crate) fn failed_precondition(message: &'static str) -> Response {
    denied("9", message)
}

fn denied(code: &'static str, message: &'static str) -> Response {
    let headers = [
        ("content-type", GRPC),
        ("grpc-status", code),
        ("grpc-message", message),
    ];
    let refusal = Classified {
        cause: Some(Cause::Denied),
        detail: message.into(),
    };
    (headers, Extension(refusal)).into_response()
}
