//! The HTTP client under `object_store`: TLS, timeouts, and which failures are retried.
//!
//! It uses hyper, because reqwest's read timeout also counts the time of an upload, and so cannot
//! tell a slow one from a stalled one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::Method;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::rt::TokioExecutor;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService,
};
use quorate_outbound::{Outbound, Proxies, RequestSecrets};

use super::content_md5::ContentMd5;

/// How long a store may be silent while it assembles a multipart upload.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(180);
/// Retries of a store that has never responded. A wrong endpoint, CA or proxy is thus reported within seconds.
const FIRST_CONNECT_RETRIES: usize = 5;

type Client = legacy::Client<TimeoutConnector<HttpsConnector<Proxies>>, HttpRequestBody>;

#[derive(Clone, Debug)]
pub(super) struct Transport {
    client: Client,
    completion_client: Client,
    proxies: Proxies,
    checksum: Option<Arc<ContentMd5>>,
    has_responded: Arc<AtomicBool>,
    failed_connects: Arc<AtomicUsize>,
    is_rejected: Arc<AtomicBool>,
}

impl Transport {
    pub fn new(outbound: Outbound, stall_timeout: Duration) -> Self {
        let Outbound { tls, proxies } = outbound;
        let https = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1()
            .wrap_connector(proxies.clone());
        let client = |read_timeout| {
            let mut connector = TimeoutConnector::new(https.clone());
            connector.set_connect_timeout(Some(stall_timeout));
            connector.set_write_timeout(Some(stall_timeout));
            connector.set_read_timeout(Some(read_timeout));
            connector.set_reset_reader_on_write(true);
            legacy::Client::builder(TokioExecutor::new()).build(connector)
        };
        Self {
            client: client(stall_timeout),
            completion_client: client(COMPLETION_TIMEOUT),
            proxies,
            checksum: None,
            has_responded: Arc::default(),
            failed_connects: Arc::default(),
            is_rejected: Arc::default(),
        }
    }

    /// Sets this flag at each response that an invalid token could cause.
    pub fn reporting_to(mut self, is_rejected: Arc<AtomicBool>) -> Self {
        self.is_rejected = is_rejected;
        self
    }

    pub fn with_checksum(mut self, checksum: ContentMd5) -> Self {
        self.checksum = Some(Arc::new(checksum));
        self
    }

    /// `object_store` retries `Request` and never `Unknown`. Every request of a backup is safe to repeat.
    fn classify(&self, error: &legacy::Error) -> HttpErrorKind {
        if error.is_connect()
            && !self.has_responded.load(Relaxed)
            && self.failed_connects.fetch_add(1, Relaxed) >= FIRST_CONNECT_RETRIES
        {
            HttpErrorKind::Unknown
        } else {
            HttpErrorKind::Request
        }
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let failure =
            |kind, error: anyhow::Error| HttpError::new_boxed(kind, format!("{error:#}").into());
        if request.method() == Method::PUT
            && let Some(checksum) = &self.checksum
        {
            let added = checksum.add_to(&mut request).await;
            added.map_err(|error| failure(HttpErrorKind::Unknown, error))?;
        }
        let authorized = self.proxies.authorize(&mut request);
        authorized.map_err(|error| failure(HttpErrorKind::Unknown, error))?;
        let is_completion = request.method() == Method::POST && !request.body().is_empty();
        let client = if is_completion {
            &self.completion_client
        } else {
            &self.client
        };
        let secrets = RequestSecrets::of(&request);
        let response = client.request(request).await;
        let response = response.map_err(|error| failure(self.classify(&error), error.into()))?;
        self.has_responded.store(true, Relaxed);
        // S3 responds to an expired token with 400.
        if matches!(response.status().as_u16(), 400 | 401 | 403) {
            self.is_rejected.store(true, Relaxed);
        }
        // `object_store` puts the body of such a response into its error.
        if response.status().is_client_error() || response.status().is_server_error() {
            let (head, body) = response.into_parts();
            let text = match body.collect().await {
                Ok(body) => secrets.redact(&String::from_utf8_lossy(&body.to_bytes())),
                Err(error) => format!("cannot read the response: {error}"),
            };
            return Ok(HttpResponse::from_parts(head, text.into()));
        }
        let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}
