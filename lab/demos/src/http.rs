//! JSON requests to one member, each on its own connection.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Context;
use quorate_net_client::http::{self, Client, json_body};
use serde_json::Value;
use tokio::time::timeout;

/// Longer than any response from a healthy member takes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a request to a member's base URL, and returns the JSON response, whatever its status. A `null` document is omitted.
pub(super) async fn request(
    member: &str,
    method: &str,
    path: &str,
    document: &Value,
) -> anyhow::Result<Value> {
    let request = http::request(method, &format!("{member}{path}"), &[], json_body(document))?;
    let response = timeout(REQUEST_TIMEOUT, Client::new(None, 0)?.send(request)).await??;
    serde_json::from_slice(response.body())
        .with_context(|| format!("invalid response: {response:?}"))
}

/// The IP address in a member's base URL.
pub(super) fn address(url: &str) -> anyhow::Result<IpAddr> {
    let address = url.strip_prefix("http://").context("a plain URL")?;
    let (host, _) = address.rsplit_once(':').context("a port")?;
    Ok(host.parse()?)
}
