//! Scrapes a member's Prometheus metrics.

use anyhow::{Result, ensure};
use quorate_net_client::http::{Connection, request};

/// The metrics of the member at `host`, in the text format.
pub async fn scrape(host: &str) -> Result<String> {
    get(&format!("{host}:7073"), "/metrics").await
}

/// The body of a successful `GET`.
pub async fn get(address: &str, path: &str) -> Result<String> {
    let request = request("GET", path, &[("host", address)], "")?;
    let mut connection = Connection::open(address, false).await?;
    let response = connection.send(request).await?;
    let status = response.status();
    ensure!(status.is_success(), "{address}{path} answers {status}");
    Ok(String::from_utf8(response.into_body().into())?)
}
