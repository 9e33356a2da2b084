//! A blocking client of the JobQueue's HTTP API.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use serde_json::Value;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const READ_TIMEOUT: Duration = Duration::from_secs(6);

/// A token, and the scheduler to send it to. Each request has its own connection.
#[derive(Clone, Debug)]
pub struct Client {
    /// A base URL without TLS.
    pub endpoint: String,
    /// The bearer token.
    pub token: String,
}

impl Client {
    /// A client with the token in this Secret.
    pub fn new(endpoint: &str, secret: &Value) -> Result<Self> {
        let token = base64::engine::general_purpose::STANDARD.decode(
            secret["data"]["token"]
                .as_str()
                .context("the Secret has no token")?,
        )?;
        Ok(Self {
            endpoint: endpoint.into(),
            token: String::from_utf8(token)?,
        })
    }

    fn send(&self, method: &str, path: &str, headers: &str, body: &str) -> Result<String> {
        let mut stream = TcpStream::connect_timeout(
            &self.endpoint.trim_start_matches("http://").parse()?,
            CONNECT_TIMEOUT,
        )?;
        stream.set_read_timeout(Some(READ_TIMEOUT))?;
        let (token, length) = (&self.token, body.len());
        stream.write_all(format!("{method} /api/v1/{path} HTTP/1.0\r\nauthorization: Bearer {token}\r\ncontent-length: {length}\r\n{headers}\r\n{body}").as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        let (head, body) = response
            .split_once("\r\n\r\n")
            .context("the response is incomplete")?;
        ensure!(
            head.split(' ')
                .nth(1)
                .is_some_and(|status| status.starts_with('2')),
            "{method} {path}: {body}"
        );
        Ok(body.into())
    }

    /// The body at `/api/v1/PATH`.
    pub fn text(&self, path: &str) -> Result<String> {
        self.send("GET", path, "", "")
    }

    /// The document at `/api/v1/PATH`.
    pub fn get(&self, path: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.text(path)?)?)
    }

    /// Posts a document, with an idempotency key if one is given, and returns the ID in the response.
    pub fn post(&self, path: &str, document: &Value, key: Option<&str>) -> Result<u64> {
        let header = key
            .map(|key| format!("idempotency-key: {key}\r\n"))
            .unwrap_or_default();
        serde_json::from_str::<Value>(&self.send("POST", path, &header, &document.to_string())?)?["id"].as_u64().context("the response has no ID")
    }

    /// The items of all pages. The parameter `cursor` takes this `field` of the last item.
    pub fn all(&self, path: &str, cursor: &str, field: &str) -> Result<Vec<Value>> {
        let mut items: Vec<Value> = Vec::new();
        loop {
            let query = items
                .last()
                .map(|last| format!("?{cursor}={}", last[field]))
                .unwrap_or_default();
            let page = self.get(&format!("{path}{query}"))?;
            items.extend_from_slice(page["items"].as_array().context("the page has no items")?);
            if page["more"] != true {
                return Ok(items);
            }
        }
    }
}
