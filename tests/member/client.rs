//! Requests of the RaftCluster tests, each on its own connection, and assertions on responses.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use quorate_net_client::http::Connection;
use quorate_server_base::conn;
use quorate_server_base::tls::Tls;
use quorate_wire::Problem;
use tokio::net::TcpStream;

/// Longer than any response takes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub struct HttpResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl HttpResponse {
    pub fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .map_or("", |value| value.to_str().unwrap())
    }

    pub fn revision(&self) -> u64 {
        self.header("quorate-revision")
            .parse()
            .unwrap_or_else(|_| panic!("no revision: {self:?}"))
    }

    /// The problem type without its base URL.
    pub fn problem(&self) -> String {
        assert_eq!(
            self.header("content-type"),
            "application/problem+json",
            "{self:?}"
        );
        let problem: Problem = serde_json::from_slice(&self.body).unwrap();
        assert_eq!(problem.status, self.status.as_u16());
        problem
            .kind
            .strip_prefix(quorate_wire::PROBLEM_BASE)
            .unwrap()
            .to_owned()
    }

    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// Status and body, for a short comparison.
    pub fn status_and_body(&self) -> (u16, &str) {
        (
            self.status.as_u16(),
            std::str::from_utf8(&self.body).unwrap(),
        )
    }
}

/// Sends one request.
pub async fn send(
    to: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> std::io::Result<HttpResponse> {
    send_over(to, None, method, path, headers, body).await
}

/// Like [`send`], but over TLS with this server name if certificates are given.
pub async fn send_over(
    to: SocketAddr,
    tls: Option<(&Arc<Tls>, &str)>,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> std::io::Result<HttpResponse> {
    let mut request = Request::builder().method(method).uri(path);
    if !headers.iter().any(|(name, _)| *name == "host") {
        request = request.header("host", to.to_string());
    }
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.body(body.into()).unwrap();
    let exchange = async {
        let stream = TcpStream::connect(to).await?;
        let conn = conn::connect(
            stream,
            tls.map(|(tls, _)| tls),
            tls.map_or("", |(_, name)| name),
        )
        .await?;
        let response = async {
            Connection::handshake(conn, false)
                .await?
                .send(request)
                .await
        };
        let (head, body) = response.await.map_err(std::io::Error::other)?.into_parts();
        Ok(HttpResponse {
            status: head.status,
            headers: head.headers,
            body,
        })
    };
    tokio::time::timeout(REQUEST_TIMEOUT, exchange).await?
}
