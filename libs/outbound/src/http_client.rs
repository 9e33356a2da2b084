//! The HTTP/1.1 client of direct connections. It uses no proxy, follows no redirect and repeats no
//! request. A URL may be a secret, so no error has it.
//!
//! A URL is normalized before it is sent, which resolves its dot segments.

use std::time::Duration;

use anyhow::{Result, ensure};
use hyper::{Request, Response};
use reqwest::{Body, ClientBuilder, Error, redirect, retry};
use rustls::ClientConfig;

/// A pool of connections. The caller limits the time of each request.
pub struct HttpClient(reqwest::Client);

impl HttpClient {
    pub fn new(tls: ClientConfig) -> Result<Self> {
        Ok(Self(builder(tls).build()?))
    }

    /// A client that closes a connection once it has been unused for this long.
    pub fn with_idle_timeout(tls: ClientConfig, timeout: Duration) -> Result<Self> {
        Ok(Self(builder(tls).pool_idle_timeout(timeout).build()?))
    }

    /// Returns as soon as the response's headers have arrived.
    pub async fn send(&self, request: Request<impl Into<Body>>) -> Result<reqwest::Response> {
        let request = reqwest::Request::try_from(request).map_err(Error::without_url)?;
        Ok(self.0.execute(request).await.map_err(Error::without_url)?)
    }

    /// Returns the whole response. Fails if its body exceeds `max_bytes`.
    pub async fn fetch(
        &self,
        request: Request<impl Into<Body>>,
        max_bytes: usize,
    ) -> Result<Response<Vec<u8>>> {
        let mut response = self.send(request).await?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            ensure!(
                body.len() + chunk.len() <= max_bytes,
                "the response exceeds {max_bytes} bytes"
            );
            body.extend_from_slice(&chunk);
        }
        Ok(Response::<Body>::from(response).map(|_| body))
    }
}

fn builder(tls: ClientConfig) -> ClientBuilder {
    ClientBuilder::new()
        .tls_backend_preconfigured(tls)
        .no_proxy()
        .redirect(redirect::Policy::none())
        .retry(retry::never())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::trust::{Trust, client_config};

    /// Fetches at most four bytes from a server that sends this text once.
    async fn fetch(response: &'static str) -> Result<Response<Vec<u8>>> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/s3cret", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            while !lines.next_line().await.unwrap().unwrap().is_empty() {}
            lines.get_mut().write_all(response.as_bytes()).await
        });
        let client = HttpClient::new(client_config(Trust::Nothing).unwrap()).unwrap();
        client.fetch(Request::get(url).body("").unwrap(), 4).await
    }

    #[tokio::test]
    async fn a_redirect_is_returned_to_the_caller() {
        let response = fetch("HTTP/1.1 302 Found\r\nlocation: /other\r\n\r\n").await;
        let response = response.unwrap();
        assert_eq!(response.status().as_u16(), 302);
        assert_eq!(response.headers()["location"], "/other");
    }

    #[tokio::test]
    async fn a_body_is_read_up_to_the_limit() {
        let response = fetch("HTTP/1.1 200 OK\r\n\r\n1234").await.unwrap();
        assert_eq!(response.into_body(), b"1234");
        let error = fetch("HTTP/1.1 200 OK\r\n\r\n12345").await.unwrap_err();
        assert_eq!(error.to_string(), "the response exceeds 4 bytes");
    }

    #[tokio::test]
    async fn errors_omit_the_url() {
        for broken in ["", "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n1"] {
            let error = format!("{:#}", fetch(broken).await.unwrap_err());
            assert!(!error.contains("s3cret"), "{error}");
        }
    }
}
