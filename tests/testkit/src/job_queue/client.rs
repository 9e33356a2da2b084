//! A blocking client of the JobQueue's HTTP API.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use quorate_net_client::http::request;
use serde_json::Value;

use crate::trust::{Trust, http_client};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

/// A token, and the scheduler to send it to. Each request has its own connection.
#[derive(Clone, Debug)]
pub struct Client {
    /// A base URL.
    pub endpoint: String,
    /// The TLS settings, for an `https` URL.
    pub trust: Option<Trust>,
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
            trust: None,
            token: String::from_utf8(token)?,
        })
    }

    fn send(&self, method: &str, path: &str, key: Option<&str>, body: &str) -> Result<String> {
        let url = format!("{}/api/v1/{path}", self.endpoint);
        let bearer = format!("Bearer {}", self.token);
        let mut headers = vec![("authorization", bearer.as_str())];
        headers.extend(key.map(|key| ("idempotency-key", key)));
        let request = request(method, &url, &headers, body.to_owned())?;
        let client = http_client(self.trust.as_ref(), 0)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let response = runtime.block_on(async {
            tokio::time::timeout(REQUEST_TIMEOUT, client.send(request)).await?
        })?;
        let body = str::from_utf8(response.body())?;
        ensure!(response.status().is_success(), "{method} {path}: {body}");
        Ok(body.into())
    }

    /// The body at `/api/v1/PATH`.
    pub fn text(&self, path: &str) -> Result<String> {
        self.send("GET", path, None, "")
    }

    /// The document at `/api/v1/PATH`.
    pub fn get(&self, path: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.text(path)?)?)
    }

    /// Posts a document, with an idempotency key if one is given, and returns the ID in the response.
    pub fn post(&self, path: &str, document: &Value, key: Option<&str>) -> Result<u64> {
        serde_json::from_str::<Value>(&self.send("POST", path, key, &document.to_string())?)?["id"]
            .as_u64()
            .context("the response has no ID")
    }
}
