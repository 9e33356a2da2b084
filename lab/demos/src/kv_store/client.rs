//! A client of one member. It never retries, so that the demos see every failure.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_net_client::http::{Client, request};
use tokio::time::timeout;

use crate::harness::Harness;

/// Longer than any request timeout of a member.
const TIMEOUT: Duration = Duration::from_secs(40);

pub(super) struct MemberClient {
    pub url: String,
    http: Client,
}

impl MemberClient {
    pub async fn all(harness: &Harness) -> Result<Vec<Self>> {
        let (urls, http) = (harness.endpoints().await?, Client::new(None, 4)?);
        Ok(urls
            .into_iter()
            .map(|url| Self {
                url,
                http: http.clone(),
            })
            .collect())
    }

    /// Returns the body of a successful response. A query may follow the key.
    pub async fn send(&self, method: &str, key: &str, value: &str) -> Result<String> {
        let url = format!("{}/kv/{key}", self.url);
        let request = request(method, &url, &[], value.to_owned())?;
        let response = timeout(TIMEOUT, self.http.send(request)).await??;
        let body = String::from_utf8_lossy(response.body()).into_owned();
        ensure!(response.status().is_success(), "{method} {url}: {body}");
        Ok(body)
    }
}
