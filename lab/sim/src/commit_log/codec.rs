//! Encodes the simulated clients' Kafka requests and decodes the responses.

use bytes::Bytes;
use quorate_kafka::{Reader, Request, Value, Version, Writer, encode_request, read_response};

/// The encoding of the internal topics' records, and of subscriptions.
const NON_FLEXIBLE: Version = Version::new(0, 1);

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

pub fn encode_value(value: &impl Value) -> Vec<u8> {
    let mut writer = Writer::default();
    value.write(&mut writer, NON_FLEXIBLE);
    writer.content()
}

/// Decodes the value at the start of these bytes.
pub fn decode_value<T: Value>(bytes: &[u8]) -> T {
    let mut reader = Reader::new(Bytes::copy_from_slice(bytes), 10_000);
    T::read(&mut reader, NON_FLEXIBLE).unwrap_or_else(|error| panic!("format: {error}"))
}
