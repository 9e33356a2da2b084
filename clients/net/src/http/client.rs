//! An HTTP/1.1 client for absolute URLs.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use rustls::{ClientConfig, RootCertStore};

use super::message::collect;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection pool, which clones share.
#[derive(Clone)]
pub struct Client(legacy::Client<HttpsConnector<HttpConnector>, Full<Bytes>>);

impl Client {
    /// `trust` holds the CAs in PEM and the server name to verify. Without it, no certificate is
    /// accepted. With `max_idle_per_host` at 0, each request has its own connection.
    pub fn new(trust: Option<(&[u8], &str)>, max_idle_per_host: usize) -> Result<Self> {
        let mut tcp = HttpConnector::new();
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        tcp.set_nodelay(true);
        tcp.enforce_http(false);
        let config = match trust {
            Some((authorities, _)) => quorate_certificates::anonymous_client(authorities)?,
            None => ClientConfig::builder_with_provider(Arc::new(
                quorate_certificates::crypto_provider(),
            ))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth(),
        };
        let mut tls = HttpsConnectorBuilder::new()
            .with_tls_config(config)
            .https_or_http();
        if let Some((_, name)) = trust {
            tls = tls.with_server_name_resolver(FixedServerNameResolver::new(
                name.to_owned().try_into()?,
            ));
        }
        let mut builder = legacy::Client::builder(TokioExecutor::new());
        builder.pool_max_idle_per_host(max_idle_per_host);
        Ok(Self(builder.build(tls.enable_http1().wrap_connector(tcp))))
    }

    /// Sends a request and reads the response, whatever its status.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        collect(self.0.request(request.map(Full::new)).await?).await
    }
}

/// Whether [`Client::send`] failed before it sent the request.
pub fn is_connect_error(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(legacy::Error::is_connect)
}

/// Sends one request without TLS. Panics if it is called from an asynchronous task.
pub fn send_blocking(request: Request<Bytes>, timeout: Duration) -> Result<Response<Bytes>> {
    let client = Client::new(None, 0)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async { tokio::time::timeout(timeout, client.send(request)).await? })
}
