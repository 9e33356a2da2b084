//! The health and admin endpoints of a simulated pod in the Kubernetes tests, served at the pod's address.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Secret;
use quorate_certificates::{Credentials, Pem, crypto_provider};
use quorate_net_client::dialer::Stream;
use quorate_plan::testing::group::RequestError;
use quorate_wire::{GroupRequest, PROBLEM_BASE, Problem};
use serde::Serialize;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::sign::SingleCertAndKey;

use super::members::{Member, Members};

const ADMIN_PORT: u16 = 7072;
const HEALTH_PORT: u16 = 7073;

/// Requires a client certificate from the CA of this TLS Secret, as a member's admin port does.
pub fn acceptor(secret: &Secret) -> Result<TlsAcceptor> {
    let file = |key: &str| {
        let content = secret.data.as_ref().and_then(|data| data.get(key));
        anyhow::Ok(&content.with_context(|| format!("no {key}"))?.0[..])
    };
    let credentials = Credentials::read(Pem {
        certificate: file("tls.crt")?,
        key: file("tls.key")?,
        authority: file("ca.crt")?,
    })?;
    let config = ServerConfig::builder_with_provider(crypto_provider().into())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(credentials.clients)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(credentials.own)));
    Ok(Arc::new(config).into())
}

/// Serves until the returned set is dropped, which also closes every connection.
pub async fn serve(
    member: &Member,
    members: &Arc<Mutex<Members>>,
    address: IpAddr,
    tls: TlsAcceptor,
) -> Result<JoinSet<()>> {
    let mut serving = JoinSet::new();
    for (port, tls) in [(ADMIN_PORT, Some(tls)), (HEALTH_PORT, None)] {
        let listener = TcpListener::bind((address, port)).await?;
        let (member, members) = (member.clone(), Arc::clone(members));
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (member, members) = (member.clone(), Arc::clone(&members));
                let service = service_fn(move |request| {
                    let (member, members) = (member.clone(), Arc::clone(&members));
                    async move { Ok::<_, Infallible>(handle(&member, &members, request).await) }
                });
                let tls = tls.clone();
                connections.spawn(async move {
                    let stream: Box<dyn Stream> = match tls {
                        Some(tls) => Box::new(tls.accept(stream).await?),
                        None => Box::new(stream),
                    };
                    let http = http1::Builder::new();
                    anyhow::Ok(http.serve_connection(TokioIo::new(stream), service).await?)
                });
                while connections.try_join_next().is_some() {}
            }
        });
    }
    Ok(serving)
}

async fn handle(
    member: &Member,
    members: &Mutex<Members>,
    request: Request<Incoming>,
) -> Response<Full<Bytes>> {
    if request.method() == Method::GET {
        let status = members.lock().unwrap().status(member);
        return match status {
            Some(status) => respond(200, &status),
            None => refuse(503, "this member has gone"),
        };
    }
    let (path, body) = match read(request).await {
        Ok(parsed) => parsed,
        Err(error) => return refuse(400, &format!("{error:#}")),
    };
    let Some(request) = GroupRequest::parse(&path, &body) else {
        let is_known = members.lock().unwrap().kind_request(member, &path, &body);
        return match is_known {
            true => respond(200, &body),
            false => refuse(400, &format!("there is no {path}")),
        };
    };
    let answer = members.lock().unwrap().group_request(member, &request);
    match answer {
        Ok(configuration) => respond(200, &configuration),
        Err(refused) => {
            let status = match refused {
                RequestError::NotLeader | RequestError::Gone => 503,
                RequestError::NoSuchMember => 404,
                RequestError::OtherConfiguration | RequestError::NotDamaged => 409,
            };
            refuse(status, &format!("{refused:?}"))
        }
    }
}

/// The path after `/admin/`, and the body.
async fn read(request: Request<Incoming>) -> Result<(String, Value)> {
    let path = request.uri().path().trim_start_matches("/admin/");
    let path = path.to_owned();
    let body = request.into_body().collect().await?.to_bytes();
    Ok((path, serde_json::from_slice(&body)?))
}

fn respond(status: u16, body: &impl Serialize) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(serde_json::to_vec(body).unwrap()));
    *response.status_mut() = StatusCode::from_u16(status).unwrap();
    response
}

fn refuse(status: u16, message: &str) -> Response<Full<Bytes>> {
    let problem = Problem {
        kind: format!("{PROBLEM_BASE}simulated"),
        title: message.into(),
        status,
        detail: message.into(),
        field: None,
        leader: None,
    };
    respond(status, &problem)
}
