//! Idle HTTP/1.1 connections to pods. On Kubernetes each one is a port-forward, which is slow to
//! open and appears in the audit log.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::header::HOST;
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::time::{Instant, sleep_until};

use crate::error::causes;
use crate::{Member, MemberStream};

const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_RESPONSE_BYTES: usize = 64 << 20;

pub(crate) struct HttpConnection(SendRequest<Full<Bytes>>);

impl HttpConnection {
    pub async fn start(stream: MemberStream) -> Result<Self, String> {
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(root_cause)?;
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    pub async fn send(&mut self, request: &Request<Bytes>) -> Result<Response<Bytes>, String> {
        let mut request = request.clone().map(Full::new);
        let host = request.headers_mut().entry(HOST);
        host.or_insert(HeaderValue::from_static("localhost"));
        self.0.ready().await.map_err(root_cause)?;
        let response = self.0.send_request(request).await.map_err(root_cause)?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
        let body = body.map_err(|error| error.to_string())?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }
}

fn root_cause(error: hyper::Error) -> String {
    causes(&error).last().unwrap_or(&error).to_string()
}

/// Namespace, pod, address and port.
type Key = (String, String, Option<IpAddr>, u16);

fn key(member: &Member, port: u16) -> Key {
    (
        member.namespace.clone(),
        member.name.clone(),
        member.ip,
        port,
    )
}

struct Idle {
    key: Key,
    connection: HttpConnection,
    expires: Instant,
}

/// Clones share their connections.
#[derive(Clone, Default)]
pub(crate) struct HttpPool(Arc<Mutex<Vec<Idle>>>);

impl HttpPool {
    /// The most recently used connection, so that surplus ones expire.
    pub fn take(&self, member: &Member, port: u16) -> Option<HttpConnection> {
        let (key, mut idle) = (key(member, port), self.0.lock().expect("not poisoned"));
        let index = idle.iter().rposition(|it| it.key == key)?;
        Some(idle.remove(index).connection)
    }

    pub fn put(&self, member: &Member, port: u16, connection: HttpConnection) {
        let expires = Instant::now() + IDLE_TIMEOUT;
        self.0.lock().expect("not poisoned").push(Idle {
            key: key(member, port),
            connection,
            expires,
        });
        let pool = Arc::downgrade(&self.0);
        tokio::spawn(async move {
            sleep_until(expires).await;
            if let Some(pool) = pool.upgrade() {
                let mut idle = pool.lock().expect("not poisoned");
                idle.retain(|it| it.expires > expires);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use quorate_local::StateDir;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use crate::ResourceClient;

    use super::*;

    /// Answers two requests on each connection with that connection's number, and then closes it.
    async fn serve(listener: TcpListener) {
        for number in 0..9 {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            for _ in 0..2 {
                while stream.read_line(&mut String::new()).await.unwrap() > "\r\n".len() {}
                let response = format!("HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n{number}");
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        }
    }

    #[tokio::test]
    async fn a_connection_is_reused_until_the_member_closes_it() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener));
        let member = Member {
            ip: Some(address.ip()),
            ..Member::default()
        };
        let client = ResourceClient::local(StateDir::existing("/".as_ref()).unwrap(), |_| {});
        for connection in ["0", "0", "1", "1", "2"] {
            let body = client.http_get(&member, address.port(), "/").await;
            assert_eq!(body.unwrap(), connection);
        }
    }
}
