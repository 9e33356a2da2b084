//! A blocking client of GeoStore's HTTP API, for the steps of a test.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::{Method, Request};
use quorate_net_client::http::{Client as HttpClient, json_body};
use serde_json::{Map, Value, json};
use tokio::runtime::Runtime;

use crate::trust::{Trust, http_client};

/// Operations per batch. The server runs them one by one, and limits their total time.
const MAX_BATCH: usize = 64;
/// The blocking client's timeout. It only catches hangs.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Whether problem details say that a key does not exist.
fn is_not_found(problem: &Value) -> bool {
    problem["type"]
        .as_str()
        .is_some_and(|it| it.ends_with("not-found"))
}

/// The blocking client. `endpoint` is a member's base URL.
pub struct Client {
    http: HttpClient,
    runtime: Runtime,
}

impl Client {
    /// Creates a client. It needs `trust` if the members have certificates.
    ///
    /// # Errors
    /// The CA file cannot be read.
    pub fn new(trust: Option<&Trust>) -> Result<Self> {
        // Nothing polls an idle connection between calls, so its closing would go unnoticed.
        let http = http_client(trust, 0)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        Ok(Self { http, runtime })
    }

    fn call(&self, method: Method, url: &str, body: &Value) -> Result<Value> {
        let request = Request::builder()
            .method(method)
            .uri(url)
            .body(json_body(body))?;
        let sent = async { tokio::time::timeout(TIMEOUT, self.http.send(request)).await? };
        let response = self.runtime.block_on(sent).context(url.to_owned())?;
        let body: Value = serde_json::from_slice(response.body()).context(url.to_owned())?;
        ensure!(response.status().is_success(), "{url}: {body}");
        Ok(body)
    }

    /// The JSON document at a path.
    ///
    /// # Errors
    /// The request fails.
    pub fn get(&self, endpoint: &str, path: &str) -> Result<Value> {
        self.call(Method::GET, &format!("{endpoint}{path}"), &Value::Null)
    }

    fn batches(
        &self,
        endpoint: &str,
        operations: impl IntoIterator<Item = Value>,
    ) -> Result<Vec<Value>> {
        let (url, mut results) = (format!("{endpoint}/v1/batch"), Vec::new());
        let operations: Vec<_> = operations.into_iter().collect();
        for batch in operations.chunks(MAX_BATCH) {
            let mut response = self.call(Method::POST, &url, &json!({ "operations": batch }))?;
            results.extend(serde_json::from_value::<Vec<Value>>(
                response["results"].take(),
            )?);
        }
        ensure!(
            results.len() == operations.len(),
            "{url}: results are missing"
        );
        Ok(results)
    }

    /// Runs any number of batch operations, in order.
    ///
    /// # Errors
    /// One of them fails.
    pub fn write(&self, endpoint: &str, operations: impl IntoIterator<Item = Value>) -> Result<()> {
        for result in self.batches(endpoint, operations)? {
            ensure!(result["error"].is_null(), "{endpoint}: {result}");
        }
        Ok(())
    }

    /// Reads each key's type and value, or `null` if it does not exist.
    ///
    /// # Errors
    /// A read fails.
    pub fn read(
        &self,
        endpoint: &str,
        keys: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Vec<Value>> {
        let reads = keys
            .into_iter()
            .map(|key| json!({ "op": "get", "key": key.as_ref() }));
        let mut items = self.batches(endpoint, reads)?;
        for item in &mut items {
            if is_not_found(&item["error"]) {
                *item = Value::Null;
            }
            ensure!(item["error"].is_null(), "{endpoint}: {item}");
        }
        Ok(items)
    }

    /// Scans the store, and reads every key that starts with `prefix`.
    ///
    /// # Errors
    /// A request fails.
    pub fn dump(&self, endpoint: &str, prefix: &str) -> Result<Map<String, Value>> {
        let (mut keys, mut cursor) = (Vec::new(), Some(0));
        while let Some(from) = cursor {
            let page = self.get(endpoint, &format!("/v1/keys?cursor={from}"))?;
            let entries = page["keys"].as_array().with_context(|| page.to_string())?;
            let names = entries.iter().filter_map(|entry| entry["key"].as_str());
            keys.extend(
                names
                    .filter(|key| key.starts_with(prefix))
                    .map(str::to_owned),
            );
            cursor = page["cursor"].as_u64();
        }
        let items = self.read(endpoint, &keys)?;
        Ok(keys.into_iter().zip(items).collect())
    }
}
