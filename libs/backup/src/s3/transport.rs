//! The HTTP client under `object_store`: TLS, timeouts, and which failures are retried.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result};
use http_body_util::BodyExt;
use hyper::Method;
use hyper::header::PROXY_AUTHORIZATION;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::rt::TokioExecutor;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::content_md5::ContentMd5;
use super::proxy::Route;

/// How long a store may be silent while it assembles a multipart upload.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(180);
/// Retries of a store that has never responded. A wrong endpoint, CA or proxy is thus reported within seconds.
const FIRST_CONNECT_RETRIES: usize = 5;

type Client = legacy::Client<TimeoutConnector<HttpsConnector<Route>>, HttpRequestBody>;

#[derive(Clone, Debug)]
pub(super) struct Transport {
    client: Client,
    completion_client: Client,
    route: Route,
    checksum: Arc<ContentMd5>,
    has_responded: Arc<AtomicBool>,
    failed_connects: Arc<AtomicUsize>,
}

impl Transport {
    pub fn new(
        authority: &str,
        route: Route,
        checksum: ContentMd5,
        stall_timeout: Duration,
    ) -> Result<Self> {
        // The image has no CA bundle.
        let mut roots = rustls::RootCertStore {
            roots: webpki_roots::TLS_SERVER_ROOTS.into(),
        };
        for certificate in CertificateDer::pem_slice_iter(authority.as_bytes()) {
            roots.add(certificate.context("the store's CA must be in PEM form")?)?;
        }
        let tls = rustls::ClientConfig::builder_with_provider(
            rustls::crypto::ring::default_provider().into(),
        )
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
        let https = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1()
            .wrap_connector(route.clone());
        let client = |read_timeout| {
            let mut connector = TimeoutConnector::new(https.clone());
            connector.set_connect_timeout(Some(stall_timeout));
            connector.set_write_timeout(Some(stall_timeout));
            connector.set_read_timeout(Some(read_timeout));
            connector.set_reset_reader_on_write(true);
            legacy::Client::builder(TokioExecutor::new()).build(connector)
        };
        Ok(Self {
            client: client(stall_timeout),
            completion_client: client(COMPLETION_TIMEOUT),
            route,
            checksum: Arc::new(checksum),
            has_responded: Arc::default(),
            failed_connects: Arc::default(),
        })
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
        if request.method() == Method::PUT {
            let added = self.checksum.add_to(&mut request).await;
            added.map_err(|error| failure(HttpErrorKind::Unknown, error))?;
        }
        if let Route::Forward(proxy) = &self.route
            && let Some(value) = proxy.authorization.clone()
        {
            request.headers_mut().insert(PROXY_AUTHORIZATION, value);
        }
        let is_completion = request.method() == Method::POST && !request.body().is_empty();
        let client = if is_completion {
            &self.completion_client
        } else {
            &self.client
        };
        let response = client.request(request).await;
        let response = response.map_err(|error| failure(self.classify(&error), error.into()))?;
        self.has_responded.store(true, Relaxed);
        let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}
