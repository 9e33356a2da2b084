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

use super::problem::{ApiError, bad_request, slow_body, too_large};

/// The field that stands for the whole body.
const BODY: &str = "body";

/// Reads a body of at most `limit` bytes within `timeout`.
pub async fn read(
    body: Body,
    timeout: Duration,
    limit: usize,
    limit_name: &str,
) -> Result<Bytes, ApiError> {
    let read = tokio::time::timeout(timeout, read_whole(body, limit, limit_name)).await;
    read.map_err(|_| slow_body())?
}

/// Copies each frame into one buffer. Joining the frames at the end would take twice the reserved memory.
async fn read_whole(body: Body, limit: usize, limit_name: &str) -> Result<Bytes, ApiError> {
    let length = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    let mut bytes = Vec::with_capacity(length.min(limit));
    let mut frames = body.into_data_stream();
    while let Some(frame) = frames.next().await {
        let frame = frame
            .map_err(|error| bad_request(BODY, format!("The body cannot be read: {error}.")))?;
        if bytes.len() + frame.len() > limit {
            return Err(too_large(BODY, limit_name, limit));
        }
        bytes.extend_from_slice(&frame);
    }
    Ok(bytes.into_boxed_slice().into())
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
    fn array_is_rejected_for_an_object() {
        let array = "{\"_inner\": [{\"word\": \"a\"}, [\"b\"]]}";
        assert_eq!(field::<Strict>(array).as_deref(), Some("_inner[1]"));
        let good: Outer = object(b"{\"theNumber\": 7}").unwrap();
        assert_eq!((good.the_number, good.inner), (7, vec![]));
    }
}
