//! Reads of the `/kv` routes, which several kinds serve.

use anyhow::Result;
use base64::Engine;
use bytes::Bytes;
use http::{Request, Response};
use hyper::body::Incoming;
use quorate_net_client::http::{Endpoints, escape, text};
use serde_json::Value;

/// Gets a path, and returns the successful response before its body is read.
pub async fn read(endpoints: &Endpoints, path: &str) -> Result<Response<Incoming>> {
    endpoints
        .send(Request::get(path).body(Bytes::new())?, true, None)
        .await
}

/// Calls `on_entry` for each entry of every page of `/kv?QUERY`.
pub async fn scan(
    endpoints: &Endpoints,
    query: &str,
    mut on_entry: impl FnMut(&Value) -> Result<()>,
) -> Result<()> {
    let mut start = Vec::new();
    loop {
        let response = read(endpoints, &format!("/kv?{query}&start={}", escape(start))).await?;
        let page: Value = serde_json::from_str(&text(response).await?)?;
        page["entries"]
            .as_array()
            .into_iter()
            .flatten()
            .try_for_each(&mut on_entry)?;
        start = decode(&page["next"])?;
        if start.is_empty() {
            return Ok(());
        }
    }
}

/// The bytes of a key or a value in a JSON response.
pub fn decode(field: &Value) -> Result<Vec<u8>> {
    Ok(base64::engine::general_purpose::STANDARD.decode(field.as_str().unwrap_or_default())?)
}

/// Escapes what would break a line or control a terminal.
pub fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() || character == '\\' {
                text.extend(character.escape_default());
            } else {
                text.push(character);
            }
        }
        text += &chunk.invalid().escape_ascii().to_string();
    }
    text
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_output_keeps_one_entry_on_one_line() {
        assert_eq!(
            super::printable(b"\"\xc3\xa9\"\t\n\\\x1b\xff"),
            r#""é"\t\n\\\u{1b}\xff"#
        );
    }
}
