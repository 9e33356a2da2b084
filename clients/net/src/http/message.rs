//! Builds requests and reads responses.

use anyhow::Result;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use serde_json::Value;

/// Builds a request.
pub fn request(
    method: &str,
    uri: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> Result<Request<Bytes>> {
    let mut request = Request::builder().method(method).uri(uri);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    Ok(request.body(body.into())?)
}

/// A document as a request body. `null` gives an empty body.
pub fn json_body(document: &Value) -> Bytes {
    match document {
        Value::Null => Bytes::new(),
        _ => document.to_string().into(),
    }
}

/// Percent-encodes a path segment or a query value.
pub fn escape(bytes: impl AsRef<[u8]>) -> String {
    percent_encode(bytes.as_ref(), NON_ALPHANUMERIC).to_string()
}

/// Reads a body as text, replacing invalid UTF-8.
pub async fn text(response: Response<Incoming>) -> Result<String> {
    Ok(String::from_utf8_lossy(collect(response).await?.body()).into_owned())
}

/// Reads the whole body, and merges the trailers into the headers.
pub(super) async fn collect(response: Response<Incoming>) -> Result<Response<Bytes>> {
    let (mut head, body) = response.into_parts();
    let body = body.collect().await?;
    if let Some(trailers) = body.trailers() {
        head.headers.extend(trailers.clone());
    }
    Ok(Response::from_parts(head, body.to_bytes()))
}
