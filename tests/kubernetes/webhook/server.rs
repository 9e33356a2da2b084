//! A validating admission webhook that denies every request. Like Kyverno, it sets no status code.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use quorate_certificates::crypto_provider;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;

pub const DENIAL: &str = "a cost center label is required";

/// The API server of the test cluster runs on this machine.
const HOST: &str = "127.0.0.1";

/// Serves until it is dropped, which also closes every connection.
pub struct Webhook {
    address: SocketAddr,
    certificate: String,
    _runtime: Runtime,
}

impl Webhook {
    pub fn start() -> Result<Self> {
        let issued = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
        let key = PrivatePkcs8KeyDer::from(issued.signing_key.serialize_der());
        let config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![issued.cert.der().clone()], key.into())?;
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let runtime = Runtime::new()?;
        let listener = runtime.block_on(TcpListener::bind((HOST, 0)))?;
        let address = listener.local_addr()?;
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let handshake = acceptor.accept(stream);
                tokio::spawn(async move {
                    let stream = TokioIo::new(handshake.await?);
                    let builder = http1::Builder::new();
                    builder.serve_connection(stream, service_fn(deny)).await?;
                    anyhow::Ok(())
                });
            }
        });
        Ok(Self {
            address,
            certificate: issued.cert.pem(),
            _runtime: runtime,
        })
    }

    /// The `clientConfig` of a ValidatingWebhookConfiguration.
    pub fn client_config(&self) -> Value {
        json!({
            "url": format!("https://{}/", self.address),
            "caBundle": STANDARD.encode(&self.certificate),
        })
    }
}

async fn deny(request: Request<Incoming>) -> Result<Response<Full<Bytes>>> {
    let review: Value = serde_json::from_slice(&request.collect().await?.to_bytes())?;
    let review = json!({
        "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "response": {
            "uid": review["request"]["uid"], "allowed": false, "status": { "message": DENIAL },
        },
    });
    let response = Response::builder().header(CONTENT_TYPE, "application/json");
    Ok(response.body(Full::from(review.to_string()))?)
}
