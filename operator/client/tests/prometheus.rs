//! Tests of the operator's Prometheus client against a local HTTPS server that requires a token and a tenant.
#![allow(clippy::unwrap_used)]

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use quorate_client::{Prometheus, QueryCache, QueryOptions};
use rustls_pki_types::PrivateKeyDer;
use serde_json::json;
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};

const TOKEN: &str = "s3cret";

/// Answers every query with one series, and the query `partial` with a warning too.
async fn respond(request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    let has = |name: &str, value: &str| request.headers().get(name).is_some_and(|it| it == value);
    if !has("authorization", &format!("Bearer {TOKEN}")) || !has("x-scope-orgid", "team") {
        let echo = format!("{:?}", request.headers());
        return Ok(Response::builder().status(401).body(echo.into()).unwrap());
    }
    let mut body = json!({ "status": "success", "data": { "result": [{ "metric": {}, "value": [1.0, "2"] }] } });
    if request.uri() == "/prefix/api/v1/query?query=partial" {
        body["warnings"] = json!(["a store is down"]);
    }
    Ok(Response::new(body.to_string().into()))
}

fn certificate() -> rcgen::CertifiedKey<rcgen::KeyPair> {
    rcgen::generate_simple_self_signed(vec!["127.0.0.1".into()]).unwrap()
}

/// Starts the server. Returns a working configuration, and the folder of its files.
async fn serve() -> (Prometheus, TempDir) {
    let signed = certificate();
    let key = PrivateKeyDer::try_from(signed.signing_key.serialize_der()).unwrap();
    let provider = quorate_certificates::crypto_provider();
    let config = rustls::ServerConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![signed.cert.der().clone()], key)
        .unwrap();
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/prefix/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(stream) = acceptor.accept(stream).await {
                let stream = TokioIo::new(stream);
                tokio::spawn(http1::Builder::new().serve_connection(stream, service_fn(respond)));
            }
        }
    });
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: String| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        Some(path)
    };
    let prometheus = Prometheus {
        url,
        ca_file: file("ca.crt", signed.cert.pem()),
        token_file: file("token", format!("{TOKEN}\n")),
        tenant: Some(("X-Scope-OrgID".parse().unwrap(), "team".parse().unwrap())),
    };
    (prometheus, folder)
}

async fn error(prometheus: &Prometheus) -> String {
    prometheus.query("up").await.unwrap_err().to_string()
}

#[tokio::test]
async fn a_query_uses_https_the_token_and_the_tenant() {
    let (prometheus, _folder) = serve().await;
    assert_eq!(prometheus.query("up").await.unwrap().samples.len(), 1);
    let without_tenant = Prometheus {
        tenant: None,
        ..prometheus
    };
    let error = error(&without_tenant).await;
    assert!(error.contains("401") && !error.contains(TOKEN), "{error}");
}

#[tokio::test]
async fn rotated_files_are_used_by_the_next_query() {
    let (prometheus, folder) = serve().await;
    prometheus.query("up").await.unwrap();
    std::fs::write(folder.path().join("token"), "another").unwrap();
    assert!(error(&prometheus).await.contains("401"));
    std::fs::write(folder.path().join("ca.crt"), certificate().cert.pem()).unwrap();
    assert!(error(&prometheus).await.contains("certificate"));
}

#[tokio::test]
async fn unusable_files_are_named_before_any_query() {
    for name in ["token", "ca.crt"] {
        let (prometheus, folder) = serve().await;
        prometheus.validate().unwrap();
        let path = folder.path().join(name);
        std::fs::write(&path, "\n").unwrap();
        let error = prometheus.validate().unwrap_err().to_string();
        assert!(error.contains(path.to_str().unwrap()), "{error}");
    }
}

#[tokio::test]
async fn a_warning_makes_the_results_incomplete() {
    let (prometheus, _folder) = serve().await;
    let cache = QueryCache::default();
    let read = || cache.read(|results, is_complete| Some((results.concat().len(), is_complete)));
    cache.refresh(&prometheus, &["up", "up"]).await.unwrap();
    assert_eq!(read(), Some((2, true)));
    let warning = cache.refresh(&prometheus, &["partial", "up"]).await;
    assert!(warning.unwrap_err().contains("a store is down"));
    assert_eq!(read(), Some((2, false)));
}

#[tokio::test]
async fn a_tunnel_carries_tls_for_the_host_of_the_url() {
    let (server, folder) = serve().await;
    let address = server.url.split('/').nth(2).unwrap();
    let ca = std::fs::read(folder.path().join("ca.crt")).unwrap();
    let query = async |url: &str| {
        let prometheus = Prometheus {
            tenant: server.tenant.clone(),
            ..Prometheus::new(url)
        };
        let options = QueryOptions {
            tunnel: Some(Box::new(TcpStream::connect(address).await.unwrap())),
            ca: Some(&ca),
            token: Some(TOKEN),
            ..QueryOptions::default()
        };
        prometheus.series("partial", options).await
    };
    let (series, warnings) = query(&server.url).await.unwrap();
    assert_eq!(series[0].points, [(1, 2.0)]);
    assert_eq!(warnings, ["a store is down"]);
    let error = query("https://another.invalid").await.unwrap_err();
    assert!(error.to_string().contains("certificate"), "{error}");
}
