//! The exporter's HTTP client. It runs on the SDK's export thread, never on the program's runtime.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::{Request, Response, Uri};
use opentelemetry_http::{HttpClient, HttpError};
use quorate_outbound::{Trust, client_config};
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::config::Config;

const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// The minimum time between two warnings about failed exports.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

pub(crate) struct CollectorClient {
    tls: ClientConfig,
    timeout: Duration,
    warn: Box<dyn Fn(String) + Send + Sync>,
    warned_at: Mutex<Option<Instant>>,
    is_failing: AtomicBool,
}

impl CollectorClient {
    pub fn new(config: &Config, warn: Box<dyn Fn(String) + Send + Sync>) -> Result<Self> {
        Ok(Self {
            tls: tls_config(config)?,
            timeout: config.timeout,
            warn,
            warned_at: Mutex::default(),
            is_failing: AtomicBool::new(false),
        })
    }

    /// Whether the latest export failed.
    pub fn is_failing(&self) -> bool {
        self.is_failing.load(Relaxed)
    }

    /// Uses a new connection, because nothing would poll an idle one between batches.
    fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let exchange = async {
            let client = quorate_outbound::HttpClient::new(self.tls.clone())?;
            let response = client.fetch(request, MAX_RESPONSE_BYTES).await?;
            Ok(response.map(Bytes::from))
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let result = runtime.block_on(async { tokio::time::timeout(self.timeout, exchange).await });
        // Dropping the runtime would wait for a stalled DNS lookup.
        runtime.shutdown_background();
        result
            .ok()
            .with_context(|| format!("no response within {:?}", self.timeout))?
    }

    fn report_failure(&self, url: &Uri, cause: &str) {
        self.is_failing.store(true, Relaxed);
        let mut warned_at = self
            .warned_at
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            let collector = url.authority().map_or("", |it| it.as_str());
            (self.warn)(format!(
                "cannot export spans to {collector}: {cause}; check that it serves OTLP/HTTP, not gRPC"
            ));
        }
    }
}

#[async_trait::async_trait]
impl HttpClient for CollectorClient {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let url = request.uri().clone();
        let result = self.send(request);
        match result.as_ref().map(Response::status) {
            Ok(status) if status.is_success() => self.is_failing.store(false, Relaxed),
            Ok(status) => self.report_failure(&url, &format!("status {status}")),
            Err(error) => self.report_failure(&url, &format!("{error:#}")),
        }
        Ok(result?)
    }
}

impl fmt::Debug for CollectorClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CollectorClient").finish_non_exhaustive()
    }
}

fn tls_config(config: &Config) -> Result<ClientConfig> {
    let mut tls = match &config.ca_file {
        None => client_config(Trust::PublicAnd(b"").for_url(&config.url))?,
        Some(file) => {
            let pem = std::fs::read(file).with_context(|| format!("cannot read {file}"))?;
            client_config(Trust::Only(&pem)).with_context(|| file.clone())?
        }
    };
    if let Some((certificate, key)) = &config.identity {
        let key =
            PrivateKeyDer::from_pem_file(key).with_context(|| format!("cannot read {key}"))?;
        let pair = CertifiedKey::from_der(certificates(certificate)?, key, tls.crypto_provider())?;
        tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(pair));
    }
    Ok(tls)
}

fn certificates(file: &str) -> Result<Vec<CertificateDer<'static>>> {
    let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    let certificates: Vec<_> = read.with_context(|| format!("cannot read {file}"))?;
    ensure!(!certificates.is_empty(), "{file} has no PEM certificate");
    Ok(certificates)
}
