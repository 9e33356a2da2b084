//! A client of the Prometheus query API, which Thanos, Mimir and Cortex also serve.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_outbound::{HttpClient, Trust, client_config};
use rustls::ClientConfig;
use serde::Deserialize;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use crate::error::error_chain;

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BODY_BYTES: usize = 16 << 20;
/// How much of an error response is quoted.
const MAX_QUOTED_CHARS: usize = 200;

/// One series of an instant vector: its labels and its value.
pub type Sample = (BTreeMap<String, String>, f64);

/// How to reach a Prometheus. The files are read for every query, so they can be rotated.
#[derive(Clone, Debug, Default)]
pub struct Prometheus {
    /// The base URL, `http` or `https`.
    pub url: String,
    /// PEM certificates to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// A file that holds a bearer token.
    pub token_file: Option<PathBuf>,
    /// The tenant header and its value.
    pub tenant: Option<(HeaderName, HeaderValue)>,
}

/// A byte stream to Prometheus, such as a port-forward.
pub trait Tunnel: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Tunnel for T {}

/// The evaluation times of a range query, in Unix seconds.
#[derive(Clone, Copy, Debug)]
pub struct QueryRange {
    /// The first.
    pub start: i64,
    /// The last.
    pub end: i64,
    /// The distance between two.
    pub step: i64,
}

/// The settings of one query.
#[derive(Default)]
pub struct QueryOptions<'a> {
    /// Makes it a range query.
    pub range: Option<QueryRange>,
    /// Replaces the TCP connection. TLS still verifies the URL's host.
    pub tunnel: Option<Box<dyn Tunnel>>,
    /// PEM certificates that replace [`Prometheus::ca_file`].
    pub ca: Option<&'a [u8]>,
    /// A bearer token that replaces [`Prometheus::token_file`].
    pub token: Option<&'a str>,
    /// Replaces the default of 10 s.
    pub timeout: Option<Duration>,
}

/// One series of a response.
#[derive(Clone, Debug, PartialEq)]
pub struct TimeSeries {
    pub labels: BTreeMap<String, String>,
    /// Its finite values by Unix second, oldest first.
    pub points: Vec<(i64, f64)>,
}

/// Why a query failed. The text never holds the token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PrometheusError(String);

/// The result of an instant query.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueryResult {
    /// The series with a finite value.
    pub samples: Vec<Sample>,
    /// If there are any, series may be missing: this is how a partial response is reported.
    pub warnings: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct QueryResponse {
    data: Data,
    #[serde(default)]
    warnings: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Data {
    result: Vec<Series>,
}

#[derive(Debug, Deserialize)]
struct Series {
    metric: BTreeMap<String, String>,
    /// The timestamp, and the value as a string.
    value: Option<(f64, String)>,
    /// The same for a range query.
    #[serde(default)]
    values: Vec<(f64, String)>,
}

impl Prometheus {
    /// A Prometheus that needs no credentials.
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            ..Self::default()
        }
    }

    /// Checks the certificates and the token without sending a request.
    ///
    /// # Errors
    /// If a file is missing or unusable.
    pub fn validate(&self) -> Result<(), PrometheusError> {
        self.tls(None)?;
        self.headers(None).map(drop)
    }

    /// Runs an instant query.
    ///
    /// # Errors
    /// If no instant vector arrives in time.
    pub async fn query(&self, query: &str) -> Result<QueryResult, PrometheusError> {
        Ok(self.request(query, QueryOptions::default()).await?.into())
    }

    /// Runs an instant or a range query, and returns its series and the server's warnings.
    ///
    /// # Errors
    /// If no result arrives in time.
    pub async fn series(
        &self,
        query: &str,
        options: QueryOptions<'_>,
    ) -> Result<(Vec<TimeSeries>, Vec<String>), PrometheusError> {
        let response = self.request(query, options).await?;
        let series = response.data.result.into_iter().map(TimeSeries::from);
        Ok((series.collect(), response.warnings))
    }

    async fn request(
        &self,
        query: &str,
        options: QueryOptions<'_>,
    ) -> Result<QueryResponse, PrometheusError> {
        let base = self.url.trim_end_matches('/');
        let fail = |cause: String| PrometheusError(format!("Prometheus at {base}: {cause}"));
        let query = utf8_percent_encode(query, NON_ALPHANUMERIC);
        let path = match options.range {
            Some(QueryRange { start, end, step }) => {
                format!("query_range?query={query}&start={start}&end={end}&step={step}")
            }
            None => format!("query?query={query}"),
        };
        let mut request = Request::get(format!("{base}/api/v1/{path}"))
            .body(Bytes::new())
            .map_err(|error| fail(error.to_string()))?;
        *request.headers_mut() = self.headers(options.token)?;
        let tls = self.tls(options.ca)?;
        let timeout = options.timeout.unwrap_or(QUERY_TIMEOUT);
        let exchange = async {
            match options.tunnel {
                Some(tunnel) => send_through(tunnel, tls, request).await,
                None => Ok(HttpClient::new(tls)?.fetch(request, MAX_BODY_BYTES).await?),
            }
        };
        let response = tokio::time::timeout(timeout, exchange)
            .await
            .map_err(|_| fail(format!("no response within {timeout:?}")))?
            .map_err(|error| fail(error_chain(error.as_ref())))?;
        let status = response.status();
        if matches!(status.as_u16(), 401 | 403) {
            // The body is not quoted: a proxy may echo the credentials.
            return Err(fail(format!("{status}; check the token and the tenant")));
        }
        if !status.is_success() {
            let body = String::from_utf8_lossy(response.body());
            let start: String = body.trim().chars().take(MAX_QUOTED_CHARS).collect();
            return Err(fail(format!("{status}: {start}")));
        }
        serde_json::from_slice(response.body())
            .map_err(|error| fail(format!("not a query response ({error}); check the URL")))
    }

    fn headers(&self, token: Option<&str>) -> Result<HeaderMap, PrometheusError> {
        let mut headers = HeaderMap::from_iter(self.tenant.clone());
        if let Some(token) = token {
            let fail = |cause| PrometheusError(format!("Prometheus' token Secret: {cause}"));
            headers.insert(header::AUTHORIZATION, bearer(token).map_err(fail)?);
        } else if let Some(path) = &self.token_file {
            headers.insert(header::AUTHORIZATION, bearer_from_file(path)?);
        }
        Ok(headers)
    }

    fn tls(&self, ca: Option<&[u8]>) -> Result<ClientConfig, PrometheusError> {
        if let Some(ca) = ca {
            return quorate_certificates::anonymous_client(ca)
                .map_err(|error| PrometheusError(format!("Prometheus' CA: {error}")));
        }
        let Some(path) = &self.ca_file else {
            return client_config(Trust::System.for_url(&self.url))
                .map_err(|error| PrometheusError(error.to_string()));
        };
        if !self.url.starts_with("https://") {
            let error = "a CA file is set, but Prometheus' URL is not https; change one of them";
            return Err(PrometheusError(error.into()));
        }
        let pem = std::fs::read(path).ok();
        let config = pem.and_then(|pem| client_config(Trust::Only(&pem)).ok());
        config.ok_or_else(|| {
            PrometheusError(format!(
                "Prometheus' CA file {} is missing or holds no PEM certificate",
                path.display()
            ))
        })
    }
}

/// Uses hyper, because [`HttpClient`] cannot run on a given stream.
async fn send_through(
    mut tunnel: Box<dyn Tunnel>,
    tls: ClientConfig,
    mut request: Request<Bytes>,
) -> Result<Response<Vec<u8>>, Box<dyn std::error::Error + Send + Sync>> {
    let uri = request.uri().clone();
    let authority = uri.authority().ok_or("the URL has no host")?;
    if uri.scheme_str() == Some("https") {
        let name = authority.host().to_owned().try_into()?;
        tunnel = Box::new(
            TlsConnector::from(Arc::new(tls))
                .connect(name, tunnel)
                .await?,
        );
    }
    request
        .headers_mut()
        .insert(header::HOST, authority.as_str().parse()?);
    *request.uri_mut() = uri
        .path_and_query()
        .ok_or("the URL has no path")?
        .clone()
        .into();
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(tunnel)).await?;
    tokio::spawn(connection);
    let response = sender.send_request(request.map(Full::new)).await?;
    let (head, body) = response.into_parts();
    let body = Limited::new(body, MAX_BODY_BYTES).collect().await?;
    Ok(Response::from_parts(head, body.to_bytes().into()))
}

fn bearer_from_file(path: &Path) -> Result<HeaderValue, PrometheusError> {
    let fail = |cause: &str| {
        PrometheusError(format!(
            "Prometheus' token file {}: {cause}",
            path.display()
        ))
    };
    let token = std::fs::read_to_string(path).map_err(|error| fail(&error.to_string()))?;
    bearer(&token).map_err(fail)
}

fn bearer(token: &str) -> Result<HeaderValue, &'static str> {
    let token = token.trim();
    let value = HeaderValue::try_from(format!("Bearer {token}")).ok();
    let mut value = value
        .filter(|_| !token.is_empty())
        .ok_or("it must hold one token on one line")?;
    value.set_sensitive(true);
    Ok(value)
}

impl From<Series> for TimeSeries {
    fn from(series: Series) -> Self {
        let points = series.value.into_iter().chain(series.values);
        let points =
            points.filter_map(|(time, value)| Some((time as i64, value.parse::<f64>().ok()?)));
        Self {
            labels: series.metric,
            points: points.filter(|(_, value)| value.is_finite()).collect(),
        }
    }
}

impl From<QueryResponse> for QueryResult {
    fn from(response: QueryResponse) -> Self {
        let series = response.data.result.into_iter().map(TimeSeries::from);
        let samples = series.filter_map(|series| Some((series.labels, series.points.last()?.1)));
        Self {
            samples: samples.collect(),
            warnings: response.warnings,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_that_are_not_finite_are_dropped() {
        let series =
            |name: &str, value: &str| json!({ "metric": { "name": name }, "value": [1.5, value] });
        let result = [
            series("a", "0.75"),
            series("b", "NaN"),
            series("c", "-2.5"),
            series("d", "+Inf"),
        ];
        let response =
            json!({ "status": "success", "data": { "resultType": "vector", "result": result } });
        let response: QueryResponse = serde_json::from_value(response).unwrap();
        let samples = QueryResult::from(response).samples;
        let values: Vec<_> = samples
            .iter()
            .map(|(labels, value)| (labels["name"].as_str(), *value))
            .collect();
        assert_eq!(values, [("a", 0.75), ("c", -2.5)]);
    }
}
