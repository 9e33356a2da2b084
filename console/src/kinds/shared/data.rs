//! Users' keys and values, which are arbitrary bytes, as text.

use base64::prelude::{BASE64_STANDARD, Engine};
use maud::{Html, html};
use quorate_kind_clients::kv::printable;
use serde::Deserialize;

use crate::widgets::format::bytes;
use crate::widgets::text_block;

const MAX_PREVIEW_BYTES: usize = 120;
pub const MAX_BLOCK_BYTES: usize = 64 << 10;

/// Bytes that JSON carries as base64.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct Base64(pub Vec<u8>);

impl TryFrom<String> for Base64 {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        BASE64_STANDARD.decode(text).map(Self)
    }
}

/// Bytes that JSON carries as a string if they are text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(untagged)]
pub enum Payload {
    Text(String),
    Binary { base64: Base64 },
}

impl Payload {
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Binary { base64 } => &base64.0,
        }
    }
}

/// The start of the data on one line. Control characters and invalid UTF-8 are escaped.
pub fn preview(data: &[u8]) -> Html {
    let start = truncate(data, MAX_PREVIEW_BYTES);
    html! {
        @if data.is_empty() {
            span.muted { "empty" }
        } @else {
            span.mono.data { (printable(start)) @if start.len() < data.len() { "…" } }
        }
    }
}

/// The data with its line breaks, in a box that scrolls.
pub fn block(label: &str, data: &[u8]) -> Html {
    let start = truncate(data, MAX_BLOCK_BYTES);
    let is_readable = |c: char| !c.is_control() || matches!(c, '\n' | '\t');
    let text = match str::from_utf8(start) {
        Ok(text) if text.chars().all(is_readable) => text.to_owned(),
        _ => printable(start),
    };
    html! {
        (text_block(label, &text))
        @if start.len() < data.len() {
            p.muted {
                "The first " (bytes(start.len() as u64)) " of " (bytes(data.len() as u64)) "."
            }
        }
    }
}

/// A preview that opens to a block if it leaves something out.
pub fn expandable(label: &str, data: &[u8]) -> Html {
    html! {
        @if data.len() > MAX_PREVIEW_BYTES {
            details { summary { (preview(data)) } (block(label, data)) }
        } @else {
            (preview(data))
        }
    }
}

/// At most `limit` bytes, without splitting a UTF-8 character.
fn truncate(data: &[u8], limit: usize) -> &[u8] {
    let is_boundary = |end: &usize| data.get(*end).is_none_or(|byte| byte & 0xc0 != 0x80);
    let end = (limit - 3..=limit).rev().find(is_boundary);
    &data[..end.unwrap_or(limit).min(data.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_and_binary_data_stay_text() {
        for shown in [preview(b"<b>\0\xff"), block("Value", b"<b>\0\xff")] {
            let shown = shown.into_string();
            assert!(shown.contains(r"&lt;b&gt;\u{0}\xff"), "{shown}");
        }
    }

    #[test]
    fn a_preview_ends_between_characters() {
        let text = "a".to_owned() + &"é".repeat(MAX_PREVIEW_BYTES);
        assert!(
            preview(text.as_bytes())
                .into_string()
                .ends_with("é…</span>")
        );
    }
}
