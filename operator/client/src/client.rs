//! The operator's HTTP client for the admin and health endpoints of cluster members.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use quorate_wire::{MemberRequest, MemberStatus, PROBLEM_BASE, Problem};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::task::JoinSet;

use crate::error::error_chain;
use crate::{ClientCertificate, Error, Resolver, TlsError};

/// Maximum response size, far above any valid response.
const MAX_BODY_BYTES: usize = 4 << 20;

/// How long a call may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// To connect, for each address.
    pub connect: Duration,
    /// For a read, from the first byte out to the last byte in.
    pub read: Duration,
    /// For a change, which the group must commit.
    pub change: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(1),
            read: Duration::from_secs(2),
            change: Duration::from_secs(10),
        }
    }
}

/// The admin and health listeners of the members of one cluster. Cheap to clone; clones share their connections.
#[derive(Clone, Debug)]
pub struct Client {
    http: hyper_util::client::legacy::Client<HttpsConnector<HttpConnector<Resolver>>, Full<Bytes>>,
    admin_scheme: &'static str,
    timeouts: Timeouts,
}

impl Client {
    /// A client that finds members by `resolver`. With an identity the admin listener is called over TLS with that
    /// certificate; the health listener is always plain.
    ///
    /// # Errors
    /// When the identity is not usable.
    pub fn new(
        resolver: Resolver,
        identity: Option<&ClientCertificate>,
        timeouts: Timeouts,
    ) -> Result<Self, TlsError> {
        let mut connector = HttpConnector::new_with_resolver(resolver);
        connector.enforce_http(false);
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(timeouts.connect));
        let tls = match identity {
            Some(identity) => identity.client_config()?,
            None => rustls::ClientConfig::builder_with_provider(
                quorate_certificates::crypto_provider().into(),
            )
            .with_safe_default_protocol_versions()?
            .with_root_certificates(rustls::RootCertStore::empty())
            .with_no_client_auth(),
        };
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1()
            .wrap_connector(connector);
        let http = hyper_util::client::legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            // A paused or replaced member must not be talked to over a connection to its predecessor for long.
            .pool_idle_timeout(Duration::from_secs(10))
            .pool_max_idle_per_host(2)
            .build(connector);
        Ok(Self {
            http,
            admin_scheme: if identity.is_some() { "https" } else { "http" },
            timeouts,
        })
    }

    /// A client for the health listeners, which never use TLS, with one timeout for every call.
    ///
    /// # Errors
    /// When rustls has no usable protocol version.
    pub fn plain(timeout: Duration) -> Result<Self, TlsError> {
        let timeouts = Timeouts {
            connect: timeout,
            read: timeout,
            change: timeout,
        };
        Self::new(Resolver::System, None, timeouts)
    }

    /// `GET /status` of a health listener, given as `HOST:PORT`.
    ///
    /// # Errors
    /// When no such document came within the read timeout.
    pub async fn status(&self, health: &str) -> Result<MemberStatus, Error> {
        self.call(
            Method::GET,
            format!("http://{health}/status"),
            None::<&()>,
            self.timeouts.read,
        )
        .await
    }

    /// Sends `POST /admin/{path}` and returns the response body.
    ///
    /// # Errors
    /// See [`Error`]. Each request type documents when it is refused.
    pub async fn admin_request(
        &self,
        admin: &str,
        request: &MemberRequest,
    ) -> Result<Value, Error> {
        let url = format!("{}://{admin}/admin/{}", self.admin_scheme, request.path);
        let timeout = self.timeouts.change;
        self.call(Method::POST, url, Some(&request.body), timeout)
            .await
    }

    /// Scrapes `/metrics` from each `(name, health address)`. Members that do not respond are omitted.
    pub async fn metrics(&self, members: Vec<(String, String)>) -> BTreeMap<String, String> {
        let mut requests = JoinSet::new();
        for (name, health) in members {
            let client = self.clone();
            requests.spawn(async move {
                let url = format!("http://{health}/metrics");
                let timeout = client.timeouts.read;
                let response = client.send(Method::GET, &url, None::<&()>, timeout).await;
                let (status, body) = response.ok()?;
                let text = String::from_utf8(body.into()).ok()?;
                status.is_success().then_some((name, text))
            });
        }
        let responses = requests.join_all().await;
        responses.into_iter().flatten().collect()
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        url: String,
        body: Option<&impl Serialize>,
        timeout: Duration,
    ) -> Result<T, Error> {
        let (status, body) = self.send(method, &url, body, timeout).await?;
        decode(&url, status, &body)
    }

    async fn send(
        &self,
        method: Method,
        url: &str,
        body: Option<&impl Serialize>,
        timeout: Duration,
    ) -> Result<(StatusCode, Bytes), Error> {
        let mut request = Request::builder()
            .method(method)
            .uri(url)
            .header(header::ACCEPT, "application/json");
        let body = match body {
            Some(body) => {
                request = request.header(header::CONTENT_TYPE, "application/json");
                Bytes::from(serde_json::to_vec(body).map_err(|_| Error::BadUrl(url.to_owned()))?)
            }
            None => Bytes::new(),
        };
        let mut request = request
            .body(Full::new(body))
            .map_err(|_| Error::BadUrl(url.to_owned()))?;
        if request.method() != Method::GET {
            quorate_telemetry::inject(request.headers_mut());
        }
        with_timeout(timeout, url, async {
            let response = self.http.request(request).await;
            let response = response.map_err(|error| Error::unreachable(url, &error))?;
            read_body(response, url).await
        })
        .await
    }
}

pub(crate) async fn with_timeout<T>(
    timeout: Duration,
    url: &str,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let result = tokio::time::timeout(timeout, call).await;
    result.map_err(|_| Error::TimedOut {
        url: url.to_owned(),
        after: timeout,
    })?
}

pub(crate) async fn read_body(
    response: Response<Incoming>,
    url: &str,
) -> Result<(StatusCode, Bytes), Error> {
    let status = response.status();
    let body = Limited::new(response.into_body(), MAX_BODY_BYTES)
        .collect()
        .await
        .map_err(|error| Error::UnexpectedResponse {
            url: url.to_owned(),
            status: status.as_u16(),
            reason: error_chain(error.as_ref()),
        })?;
    Ok((status, body.to_bytes()))
}

pub(crate) fn decode<T: DeserializeOwned>(
    url: &str,
    status: StatusCode,
    body: &[u8],
) -> Result<T, Error> {
    let foreign = |reason: String| Error::UnexpectedResponse {
        url: url.to_owned(),
        status: status.as_u16(),
        reason,
    };
    if status.is_success() {
        return serde_json::from_slice(body).map_err(|error| foreign(error.to_string()));
    }
    match serde_json::from_slice::<Problem>(body) {
        Ok(problem) if problem.kind.starts_with(PROBLEM_BASE) => Err(Error::Refused {
            url: url.to_owned(),
            problem: Box::new(problem),
        }),
        Ok(problem) => Err(foreign(format!("problem type `{}`", problem.kind))),
        Err(_) => Err(foreign(
            String::from_utf8_lossy(&body[..body.len().min(200)]).into_owned(),
        )),
    }
}
