//! A client of the DynamoDB and Streams APIs, for requests that are safe to repeat.

use std::cell::Cell;
use std::io::ErrorKind;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::Request;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use quorate_net_client::dialer::has_io_error;
use quorate_net_client::retry::RetryTimer;
use quorate_outbound::RequestSecrets;
use serde_json::Value as Json;
use url::{Position, Url};

use crate::aws_hosts;
use crate::credentials::Credentials;
use crate::read_limit::{ReadLimit, consumed_units};
use crate::rotation::Rotation;
use crate::transport::{RESPONSE_TIMEOUT, Transport};

const STREAMS: &str = "DynamoDBStreams";
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// Applies until the endpoint has responded, so that a wrong URL is reported soon.
const FIRST_RETRY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a read waits at first, if there is another URL to try. It doubles with each timeout.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(5);
const READ_PREFIXES: [&str; 5] = ["BatchGet", "Describe", "Get", "List", "Scan"];
const THROTTLING_CODES: [&str; 4] = [
    "ThrottlingException",
    "ProvisionedThroughputExceededException",
    "RequestLimitExceeded",
    "LimitExceededException",
];
const ITEM_REFUSAL_CODES: [&str; 3] = [
    "ValidationException",
    "SerializationException",
    "ItemCollectionSizeLimitExceededException",
];

/// An error response.
#[derive(Debug, thiserror::Error)]
#[error("{code}: {message}")]
struct ApiError {
    code: String,
    message: String,
    is_transient: bool,
}

/// Whether the endpoint responded with an error of this type.
pub(crate) fn has_code(error: &anyhow::Error, code: &str) -> bool {
    error
        .downcast_ref::<ApiError>()
        .is_some_and(|it| it.code == code)
}

/// The reason, if the endpoint has refused a write because of an item's content.
pub(crate) fn item_refusal(error: &anyhow::Error) -> Option<&str> {
    let error = error.downcast_ref::<ApiError>()?;
    let is_refusal = ITEM_REFUSAL_CODES.contains(&error.code.as_str());
    is_refusal.then_some(&error.message)
}

/// Takes the elements of a list that a response may omit.
pub(crate) fn take_list(list: &mut Json) -> Vec<Json> {
    list.as_array_mut().map_or_else(Vec::new, std::mem::take)
}

/// Waits before a retry: exponentially longer, with jitter, for up to 3.2 s.
pub(crate) async fn back_off(attempt: u32) {
    let max_ms = 50 << attempt.min(6);
    tokio::time::sleep(Duration::from_millis(fastrand::u64(max_ms / 2..max_ms))).await;
}

/// One DynamoDB endpoint. Requests go to its URLs in turn.
pub struct Client {
    /// Identifies the endpoint in messages and checkpoints.
    pub(crate) name: String,
    urls: Vec<Url>,
    streams_url: Option<Url>,
    pub(crate) read_limit: Option<ReadLimit>,
    credentials: Credentials,
    transport: Transport,
    pub(crate) warn: fn(&str),
    rotation: Rotation,
    has_responded: Cell<bool>,
}

impl Client {
    /// `warn` is called when a request has been retried for several seconds, and for each item that
    /// the endpoint refuses or leaves out of an index.
    pub fn new(
        name: String,
        urls: &[String],
        credentials: Credentials,
        transport: Transport,
        warn: fn(&str),
    ) -> Result<Self> {
        ensure!(!urls.is_empty(), "{name} serves no clients yet");
        Ok(Self {
            name,
            urls: urls.iter().map(|it| parse_url(it)).collect::<Result<_>>()?,
            streams_url: None,
            read_limit: None,
            credentials,
            transport,
            warn,
            rotation: Rotation::new(urls.len()),
            has_responded: Cell::new(false),
        })
    }

    /// Sends the requests of the Streams API to this URL.
    pub fn set_streams_url(&mut self, url: &str) -> Result<()> {
        self.streams_url = Some(parse_url(url)?);
        Ok(())
    }

    /// Limits scans and reads of items to this many read capacity units per second.
    pub fn limit_reads(&mut self, units_per_second: NonZeroU32) {
        self.read_limit = Some(ReadLimit::new(units_per_second, Instant::now()));
    }

    /// Calls `Scan` or `BatchGetItem`, within the limit on reads.
    pub(crate) async fn read(&self, operation: &str, mut body: Json) -> Result<Json> {
        let Some(limit) = &self.read_limit else {
            return self.call(operation, body).await;
        };
        body["ReturnConsumedCapacity"] = "TOTAL".into();
        let reservation = limit.reserve(Instant::now());
        tokio::time::sleep_until(reservation.start.into()).await;
        let response = self.call(operation, body).await?;
        limit.settle(&reservation, consumed_units(&response));
        Ok(response)
    }

    pub(crate) async fn call(&self, operation: &str, body: Json) -> Result<Json> {
        self.retry("DynamoDB", operation, body).await
    }

    pub(crate) async fn call_streams(&self, operation: &str, body: Json) -> Result<Json> {
        self.retry(STREAMS, operation, body).await
    }

    /// Calls an operation that only a KvStore has.
    pub(crate) async fn call_quorate(&self, operation: &str, body: Json) -> Result<Json> {
        self.retry("Quorate", operation, body).await
    }

    async fn retry(&self, service: &str, operation: &str, mut body: Json) -> Result<Json> {
        body.as_object_mut()
            .expect("a request is an object")
            .retain(|_, value| !value.is_null());
        let body = Bytes::from(body.to_string());
        let limit = if self.has_responded.get() {
            RETRY_TIMEOUT
        } else {
            FIRST_RETRY_TIMEOUT
        };
        let mut timer = RetryTimer::new(limit, Some(self.warn));
        let is_read = READ_PREFIXES.iter().any(|it| operation.starts_with(it));
        let mut read_timeout = FIRST_READ_TIMEOUT;
        let mut attempt = 0;
        let target = format!("{service}_20120810.{operation}");
        loop {
            let index = self.rotation.next(is_read, Instant::now());
            let url = match (service, &self.streams_url) {
                (STREAMS, Some(url)) => url.clone(),
                (STREAMS, None) => aws_hosts::streams_url(&self.urls[index])?,
                _ => self.urls[index].clone(),
            };
            let key = self.credentials.key().await?;
            let request = sign(&url, &target, body.clone(), &key, &self.credentials.region)?;
            let exchange = self.exchange(index, request);
            // A write is not abandoned early: a paused member could apply it after newer ones.
            let result = if is_read && self.urls.len() > 1 && read_timeout < RESPONSE_TIMEOUT {
                tokio::time::timeout(read_timeout, exchange).await
            } else {
                Ok(exchange.await)
            };
            let Ok(result) = result else {
                (self.warn)(&format!(
                    "{url} has not responded to {operation} within {read_timeout:?}; trying another member"
                ));
                self.rotation.on_timeout(index, Instant::now());
                read_timeout *= 2;
                continue;
            };
            let error = match result {
                Ok(response) => return Ok(response),
                // The Streams API may have a host of its own.
                Err(error) if url != self.urls[index] => {
                    error.context(format!("{operation} failed at {url}"))
                }
                Err(error) => error.context(format!("{operation} failed at {}", self.name)),
            };
            let is_final = error
                .downcast_ref::<ApiError>()
                .is_some_and(|it| !it.is_transient)
                || has_io_error(&error, ErrorKind::PermissionDenied);
            if is_final || !timer.allows_retry(&error) {
                return Err(error);
            }
            back_off(attempt).await;
            attempt += 1;
        }
    }

    async fn exchange(&self, index: usize, request: Request<Bytes>) -> Result<Json> {
        let secrets = RequestSecrets::of(&request);
        let response = self.transport.send(request).await?;
        self.has_responded.set(true);
        self.rotation.on_response(index);
        let status = response.status();
        let body = serde_json::from_slice(response.body()).map_or(Json::Null, Json::Object);
        if status.is_success() && body.is_object() {
            return Ok(body);
        }
        let code = body["__type"].as_str().and_then(|it| it.rsplit('#').next());
        let message = body["message"].as_str().or(body["Message"].as_str());
        Err(ApiError {
            is_transient: status.is_server_error()
                || code.is_some_and(|it| THROTTLING_CODES.contains(&it)),
            code: code.map_or_else(|| status.to_string(), str::to_owned),
            message: secrets.redact(
                message
                    .or(code)
                    .unwrap_or("this is not a DynamoDB endpoint"),
            ),
        }
        .into())
    }
}

fn sign(
    url: &Url,
    target: &str,
    body: Bytes,
    key: &AwsCredential,
    default_region: &str,
) -> Result<Request<Bytes>> {
    let host = &url[Position::BeforeHost..Position::AfterPort];
    let region = aws_hosts::region(url).unwrap_or(default_region);
    let mut request = Request::post(format!("{}://{host}{}", url.scheme(), url.path()))
        .header("content-type", "application/x-amz-json-1.0")
        .header("x-amz-target", target)
        .body(body.clone().into())?;
    AwsAuthorizer::new(key, "dynamodb", region).try_authorize(&mut request, None)?;
    request.headers_mut().insert("host", host.parse()?);
    Ok(request.map(|_| body))
}

fn parse_url(text: &str) -> Result<Url> {
    let url = Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    url.with_context(|| format!("{text} is not an http:// or https:// URL"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_for_aws_is_signed_for_the_region_of_its_url() {
        let url = parse_url("https://dynamodb.eu-north-1.amazonaws.example:443").unwrap();
        let key = crate::access_key::access_key("id", "secret", None).unwrap();
        let request = sign(&url, "Scan", Bytes::new(), &key, "us-east-1").unwrap();
        let header = |name: &str| request.headers()[name].to_str().unwrap();
        assert_eq!(header("host"), "dynamodb.eu-north-1.amazonaws.example");
        assert!(header("authorization").contains("/eu-north-1/dynamodb/"));
    }
}
