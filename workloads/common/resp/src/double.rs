//! Floating-point numbers as Redis writes them: the shortest text that reads back as the same number.

use crate::{Reply, Version};

/// Reads a number as C does: no spaces, no `nan`.
pub fn parse(text: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?;
    text.parse::<f64>().ok().filter(|number| !number.is_nan())
}

/// Formats a number.
pub fn format(number: f64) -> String {
    match number.abs() {
        ..9e18 if number.fract() == 0.0 => (number as i64).to_string(),
        1e-6..9e18 => number.to_string(),
        1.0.. => format!("{number:e}").replace('e', "e+"),
        _ => format!("{number:e}").to_lowercase(),
    }
}

/// Replies with a number, or null.
pub fn reply(reply: &mut Reply<'_>, number: Option<f64>) {
    match (number.map(format), reply.version) {
        (None, _) => reply.null(),
        (Some(text), Version::Resp2) => reply.bulk(text.as_bytes()),
        (Some(text), Version::Resp3) => reply
            .out
            .extend([b",", text.as_bytes(), b"\r\n"].into_iter().flatten()),
    }
}
