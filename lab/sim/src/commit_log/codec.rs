//! Encodes the simulated clients' Kafka requests and decodes the responses.

use bytes::Bytes;
use quorate_kafka::{Reader, Request, encode_request, read_response};

/// Encodes a request without its length prefix.
pub fn encode<R: Request>(correlation: i32, version: i16, request: &R) -> Bytes {
    Bytes::from(encode_request(correlation, version, "me", request).concat()).slice(4..)
}

/// Decodes a response.
pub fn read<R: Request>(frame: Bytes, version: i16) -> R::Response {
    let response = read_response::<R>(&mut Reader::new(frame, 10_000), version);
    response.map_or_else(
        |error| panic!("protocol: {error}"),
        |(_, response)| response,
    )
}
