//! A minimal HTTP client for the demos: JSON documents, and one connection per request.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Context;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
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
    let address = member.strip_prefix("http://").context("a plain URL")?;
    let document = match document {
        Value::Null => String::new(),
        _ => document.to_string(),
    };
    let length = document.len();
    let request = format!("{method} {path} HTTP/1.0\r\ncontent-length: {length}\r\n\r\n{document}");
    let exchange = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        anyhow::Ok(response)
    };
    let response = timeout(REQUEST_TIMEOUT, exchange).await??;
    let document = response
        .split_once("\r\n\r\n")
        .map(|(_, document)| document);
    serde_json::from_str(document.unwrap_or_default())
        .with_context(|| format!("invalid response: {response:?}"))
}

/// The IP address in a member's base URL.
pub(super) fn address(url: &str) -> anyhow::Result<IpAddr> {
    let address = url.strip_prefix("http://").context("a plain URL")?;
    let (host, _) = address.rsplit_once(':').context("a port")?;
    Ok(host.parse()?)
}
