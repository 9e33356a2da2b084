//! Users' keys and values, which are arbitrary bytes, as text.

use base64::prelude::{BASE64_STANDARD, Engine};
use maud::{Html, html};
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

/// The start of the data on one line.
pub fn preview(data: &[u8]) -> Html {
    let start = truncate(data, MAX_PREVIEW_BYTES);
    html! {
        @if data.is_empty() {
            span.muted { "empty" }
        } @else {
            span.mono.data { (escaped(start, &[])) @if start.len() < data.len() { "…" } }
        }
    }
}

/// The data with its line breaks, in a box that scrolls.
pub fn block(label: &str, data: &[u8]) -> Html {
    partial_block(label, data, data.len())
}

/// A [`block`] of a value of `length` bytes. `data` is all of it, or more than a block shows.
pub fn partial_block(label: &str, data: &[u8], length: usize) -> Html {
    let start = truncate(data, MAX_BLOCK_BYTES);
    html! {
        (text_block(label, escaped(start, &['\n', '\t'])))
        @if start.len() < length {
            p.muted { "The first " (bytes(start.len() as u64)) " of " (bytes(length as u64)) "." }
        }
    }
}

/// Text as it is stored. Invalid UTF-8 and the control characters that are not `kept` become
/// escapes, which their style tells apart from a stored backslash.
fn escaped(data: &[u8], kept: &[char]) -> Html {
    let is_escaped = |it: char| it.is_control() && !kept.contains(&it);
    html! {
        @for chunk in data.utf8_chunks() {
            @for part in chunk.valid().split_inclusive(is_escaped) {
                @let text = part.trim_end_matches(is_escaped);
                (text)
                @if text.len() < part.len() { span.escape { (part[text.len()..].escape_default().to_string()) } }
            }
            @if !chunk.invalid().is_empty() { span.escape { (chunk.invalid().escape_ascii().to_string()) } }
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
            let expected =
                r#"&lt;b&gt;<span class="escape">\u{0}</span><span class="escape">\xff</span>"#;
            assert!(shown.contains(expected), "{shown}");
        }
    }

    #[test]
    fn backslashes_and_line_ends_appear_as_stored() {
        let shown = preview(br"C:\\tmp").into_string();
        assert!(shown.contains(r">C:\\tmp<"), "{shown}");
        let shown = block("Value", b"a\\b\r\nc").into_string();
        let expected = "a\\b<span class=\"escape\">\\r</span>\nc";
        assert!(shown.contains(expected), "{shown}");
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
