//! A blocking client of one KvStore member, and waits on the resource's status.

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::Response;
use quorate_net_client::http::{json_body, request, send_blocking};
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};

/// It never retries. A request is written as `METHOD PATH`.
pub struct Client(pub String);

impl Client {
    pub fn all(host: &LocalHost) -> Result<Vec<Self>> {
        Ok(host.endpoints()?.into_iter().map(Self).collect())
    }

    /// Sends a request, which must end with this status.
    pub fn expect(
        &self,
        status: u16,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Vec<u8>>,
    ) -> Result<Response<String>> {
        let (method, path) = line.split_once(' ').context("no path")?;
        let request = request(method, &format!("{}{path}", self.0), headers, body.into())?;
        let response =
            send_blocking(request, DEADLINE)?.map(|it| String::from_utf8_lossy(&it).into_owned());
        ensure!(
            response.status() == status,
            "{line} on {}: {response:?}",
            self.0
        );
        Ok(response)
    }

    /// A query may follow the key.
    pub fn put(&self, key: &str, value: &str) -> Result<Response<String>> {
        self.expect(204, &format!("PUT /kv/{key}"), &[], value)
    }

    pub fn get(&self, key: &str) -> Result<String> {
        Ok(self
            .expect(200, &format!("GET /kv/{key}"), &[], "")?
            .into_body())
    }

    pub fn json(&self, status: u16, line: &str, body: &Value) -> Result<Value> {
        Ok(serde_json::from_str(
            self.expect(status, line, &[], json_body(body))?.body(),
        )?)
    }
}

/// Calls the first member's admin port, which must respond with this status.
pub fn admin(host: &LocalHost, status: u16, line: &str) -> Result<Value> {
    let member = host.up.members()?.first().context("no member")?.address;
    let (found, body) = host.admin()?.send(member, line, &Value::Null)?;
    ensure!(found == status, "{line}: {found} {body}");
    Ok(serde_json::from_str(&body)?)
}

pub fn encode(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

/// A spec whose ranges split early, and whose requests outlast a busy machine.
pub fn small_ranges() -> Value {
    json!({
        "ranges": { "splitBytes": 4096, "mergeBytes": 0 },
        "limits": { "requestTimeoutMs": 30_000 },
    })
}

/// Writes the keys `k00` to `k59`, and waits until they span several of the [`small_ranges`].
pub fn fill(host: &LocalHost, client: &Client) -> Result<Vec<String>> {
    let keys: Vec<_> = (0..60).map(|it| format!("k{it:02}")).collect();
    for key in &keys {
        client.put(key, &key.repeat(60))?;
    }
    host.up.wait("the ranges split", DEADLINE, || {
        Ok(admin(host, 200, "GET /admin/ranges")?["ranges"][2].is_object())
    })?;
    Ok(keys)
}

pub fn wait_status(host: &LocalHost, what: &str, holds: impl Fn(&Value) -> bool) -> Result<()> {
    host.up.wait(what, DEADLINE, || {
        let status = host.resource()?["status"].take();
        ensure!(holds(&status), "{status}");
        Ok(true)
    })
}
