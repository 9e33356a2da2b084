//! Reads HTTP request bodies with a timeout and a size limit. JSON errors name the offending field.

use std::marker::PhantomData;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use bytes::Bytes;
use futures::StreamExt;
use http::header::CONTENT_TYPE;
use http_body::Body as _;
use serde::Deserializer;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, DeserializeOwned, MapAccess, Visitor};
use tokio::time::{Instant, timeout_at};

use super::problem::{ApiError, bad_request, slow_body, too_large};

/// The field that stands for the whole body.
const BODY: &str = "body";

/// The slowest upload that is read to its end. An HTTP/2 stream reaches it with a round trip of half a second.
const MIN_BYTES_PER_SECOND: f64 = 128.0 * 1024.0;

/// When the next part of a body is due. A client may pause for `timeout`, and lag that far behind the minimum rate.
pub fn deadline(started: Instant, received_bytes: usize, timeout: Duration) -> Instant {
    let earned = Duration::from_secs_f64(received_bytes as f64 / MIN_BYTES_PER_SECOND);
    Instant::now().min(started + earned) + timeout
}

/// Reads a body of at most `limit` bytes, each part by its [`deadline`].
pub async fn read(
    body: Body,
    timeout: Duration,
    limit: usize,
    limit_name: &str,
) -> Result<Bytes, ApiError> {
    let started = Instant::now();
    // Joining the frames at the end would take twice the reserved memory.
    let length = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    let mut bytes = Vec::with_capacity(length.min(limit));
    let mut frames = body.into_data_stream();
    loop {
        let next = timeout_at(deadline(started, bytes.len(), timeout), frames.next());
        let Some(frame) = next.await.map_err(|_| slow_body())? else {
            return Ok(bytes.into_boxed_slice().into());
        };
        let frame = frame
            .map_err(|error| bad_request(BODY, format!("The body cannot be read: {error}.")))?;
        if bytes.len() + frame.len() > limit {
            return Err(too_large(BODY, limit_name, limit));
        }
        bytes.extend_from_slice(&frame);
    }
}

/// Reads a JSON object from a request. It requires `application/json`, which a web page cannot send cross-origin without a
/// CORS preflight.
pub async fn json<T: DeserializeOwned>(
    request: Request,
    timeout: Duration,
    limit: usize,
    limit_name: &str,
) -> Result<T, ApiError> {
    let content_type = request.headers().get(CONTENT_TYPE);
    let content_type = content_type
        .and_then(|content_type| content_type.to_str().ok())
        .unwrap_or_default();
    let kind = content_type.split(';').next().unwrap_or_default();
    if !kind.trim().eq_ignore_ascii_case("application/json") {
        return Err(bad_request("content-type", "It must be application/json."));
    }
    let bytes = read(request.into_body(), timeout, limit, limit_name).await?;
    object(&bytes)
}

/// Parses a JSON object. An error names the path of the offending field.
pub fn object<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ApiError> {
    let mut json = serde_json::Deserializer::from_slice(bytes);
    let Object(value) = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let message = error.inner().to_string();
        bad_request(
            &field_path(&error.path().to_string(), &message),
            format!("{message}."),
        )
    })?;
    json.end()
        .map_err(|error| bad_request(BODY, format!("{error}.")))?;
    Ok(value)
}

/// The path of the offending field. For a missing or duplicate field, `path` ends at the parent and only serde's message has
/// the name.
fn field_path(path: &str, message: &str) -> String {
    let name = ["missing field `", "duplicate field `"]
        .iter()
        .find_map(|prefix| Some(message.strip_prefix(prefix)?.split_once('`')?.0));
    // `?` is a field whose name could not be read, and `.` the whole.
    let path = path.trim_end_matches('?').trim_end_matches('.');
    match (path, name) {
        ("", None) => BODY.into(),
        ("", Some(name)) => name.into(),
        (path, None) => path.into(),
        (path, Some(name)) => format!("{path}.{name}"),
    }
}

/// A struct that deserializes only from a JSON object. By default serde also accepts an array of field values.
pub struct Object<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct OnlyMap<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for OnlyMap<T> {
            type Value = T;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
                T::deserialize(MapAccessDeserializer::new(map))
            }
        }

        deserializer.deserialize_map(OnlyMap(PhantomData)).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize, PartialEq)]
    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    struct Outer {
        the_number: u64,
        #[serde(default)]
        inner: Vec<Inner>,
    }

    #[derive(Debug, Deserialize, PartialEq)]
    #[serde(deny_unknown_fields)]
    struct Inner {
        word: String,
    }

    #[derive(Deserialize)]
    struct Strict {
        _inner: Vec<Object<Inner>>,
    }

    fn field<T: DeserializeOwned>(text: &str) -> Option<String> {
        let refusal = object::<T>(text.as_bytes()).err().unwrap();
        assert_eq!(refusal.problem.status, 400);
        refusal.problem.field
    }

    #[test]
    fn errors_name_the_field() {
        let table = [
            ("", "body"),
            ("{", "body"),
            ("{\"theNumber\": 1, \"inner\": [{", "inner[0]"),
            ("null", "body"),
            ("[1, []]", "body"),
            ("{\"theNumber\": 1} x", "body"),
            ("{}", "theNumber"),
            ("{\"theNumber\": \"1\"}", "theNumber"),
            ("{\"theNumber\": 1, \"theNumber\": 2}", "theNumber"),
            ("{\"theNumber\": 1, \"other\": 2}", "other"),
            ("{\"theNumber\": 1, \"inner\": {}}", "inner"),
            ("{\"theNumber\": 1, \"inner\": [{}]}", "inner[0].word"),
            (
                "{\"theNumber\": 1, \"inner\": [{\"word\": 1}]}",
                "inner[0].word",
            ),
        ];
        for (text, expected) in table {
            assert_eq!(field::<Outer>(text).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_steady_upload_earns_time_and_a_trickle_does_not() {
        let timeout = Duration::from_secs(5);
        let started = Instant::now() - Duration::from_secs(8);
        let is_late = |bytes| deadline(started, bytes, timeout) < Instant::now();
        assert!(is_late(100) && !is_late(1 << 20));
        assert!(deadline(started, 1 << 30, timeout) <= Instant::now() + timeout);
    }

    #[test]
    fn array_is_rejected_for_an_object() {
        let array = "{\"_inner\": [{\"word\": \"a\"}, [\"b\"]]}";
        assert_eq!(field::<Strict>(array).as_deref(), Some("_inner[1]"));
        let good: Outer = object(b"{\"theNumber\": 7}").unwrap();
        assert_eq!((good.the_number, good.inner), (7, vec![]));
    }
}
