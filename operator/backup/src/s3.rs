//! Connects `object_store` to an S3-compatible store, over the HTTP and TLS stack that the members already link.

use std::time::Duration;

use anyhow::{Context, Result};
use http_body_util::BodyExt;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{Client, connect};
use hyper_util::rt::TokioExecutor;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService,
};
use object_store::{ClientOptions, RetryConfig};
use quorate_wire::S3Bucket;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RETRIES: usize = 5;

/// Static credentials. No metadata service is ever asked for any.
pub struct S3Credentials {
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    authority: Option<String>,
}

impl S3Credentials {
    /// Looks up AWS's usual variable names. `authority` is a CA in PEM form, trusted besides the public ones.
    pub fn read(
        lookup: impl Fn(&str) -> Option<String>,
        authority: Option<String>,
    ) -> Result<Self> {
        let optional = |name| lookup(name).map(|value| value.trim().to_owned());
        let required =
            |name| optional(name).with_context(|| format!("the S3 credentials lack {name}"));
        let credentials = Self {
            access_key_id: required("AWS_ACCESS_KEY_ID")?,
            secret_access_key: required("AWS_SECRET_ACCESS_KEY")?,
            session_token: optional("AWS_SESSION_TOKEN"),
            authority,
        };
        let headers = credentials.access_key_id.clone()
            + credentials.session_token.as_deref().unwrap_or_default();
        anyhow::ensure!(
            headers.bytes().all(|byte| byte.is_ascii_graphic()),
            "the S3 credentials must be printable ASCII"
        );
        Ok(credentials)
    }
}

pub(crate) fn connect(bucket: &S3Bucket, credentials: S3Credentials) -> Result<AmazonS3> {
    // `object_store` panics when it signs an invalid URL.
    let base = bucket.endpoint.as_deref().unwrap_or("https://aws");
    let is_valid =
        quorate_wire::is_s3_endpoint(&format!("{base}/{}/{}", bucket.region, bucket.bucket));
    anyhow::ensure!(
        is_valid && !bucket.bucket.is_empty(),
        "the S3 endpoint, region or bucket is invalid; an endpoint is like https://s3.example.com:9000"
    );
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&bucket.bucket)
        .with_region(&bucket.region)
        .with_access_key_id(credentials.access_key_id)
        .with_secret_access_key(credentials.secret_access_key)
        .with_retry(RetryConfig {
            max_retries: MAX_RETRIES,
            ..RetryConfig::default()
        })
        .with_http_connector(Transport::new(&credentials.authority.unwrap_or_default())?);
    if let Some(endpoint) = &bucket.endpoint {
        builder = builder.with_endpoint(endpoint);
    }
    if let Some(token) = credentials.session_token {
        builder = builder.with_token(token);
    }
    Ok(builder.build()?)
}

#[derive(Clone, Debug)]
struct Transport(Client<HttpsConnector<connect::HttpConnector>, HttpRequestBody>);

impl Transport {
    fn new(authority: &str) -> Result<Self> {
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
        let mut tcp = connect::HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1();
        Ok(Self(
            Client::builder(TokioExecutor::new()).build(connector.wrap_connector(tcp)),
        ))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.0.request(request).await.map_err(|error| {
            let kind = if error.is_connect() {
                HttpErrorKind::Connect
            } else {
                HttpErrorKind::Interrupted
            };
            HttpError::new_boxed(kind, format!("{:#}", anyhow::Error::new(error)).into())
        })?;
        let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}
