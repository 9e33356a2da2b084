//! Durations as plans and flags write them: `300ms`, `20s`, `1h30m`, `7d`.

use std::time::Duration;

use jiff::{SignedDuration, Span, SpanRelativeTo};
use serde::de::Error;
use serde::{Deserialize, Deserializer};

/// Keeps sums of durations, and instants derived from them, far from overflow.
const MAX: Duration = Duration::from_secs(366 * 24 * 3600);

/// The grammar of every duration, without a limit. A day has 24 hours.
fn parse_with_unit(text: &str) -> Result<SignedDuration, String> {
    text.parse::<Span>()
        .and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()))
        .map_err(|_| format!("`{text}` is not a duration; write it as 300ms, 20s, 1h30m or 7d"))
}

/// Parses a flag's duration of any sign and length. A bare number counts seconds.
pub fn parse_unbounded_flag(text: &str) -> Result<SignedDuration, String> {
    text.parse()
        .map(SignedDuration::from_secs)
        .or_else(|_| parse_with_unit(text))
}

fn bounded(text: &str, duration: SignedDuration) -> Result<SignedDuration, String> {
    if duration.unsigned_abs() > MAX {
        return Err(format!("`{text}` is longer than a year"));
    }
    Ok(duration)
}

/// Parses a duration that may be negative.
pub fn parse_signed(text: &str) -> Result<SignedDuration, String> {
    bounded(text, parse_with_unit(text)?)
}

/// Like [`parse`], but a bare number counts seconds.
pub fn parse_flag(text: &str) -> Result<Duration, String> {
    let duration = bounded(text, parse_unbounded_flag(text)?)?;
    Duration::try_from(duration).map_err(|_| format!("`{text}` is negative"))
}

/// Parses a duration.
pub fn parse(text: &str) -> Result<Duration, String> {
    Duration::try_from(parse_signed(text)?).map_err(|_| format!("`{text}` is negative"))
}

/// The text that [`parse`] reads back.
pub fn format(duration: Duration) -> String {
    let signed = SignedDuration::try_from(duration).unwrap_or(SignedDuration::MAX);
    format!("{signed:#}").replace(' ', "")
}

/// For `#[serde(with = "crate::duration")]`.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    // A bare number gets the same advice as any other text.
    match serde_json::Value::deserialize(deserializer)? {
        serde_json::Value::String(text) => parse(&text),
        other => parse(&other.to_string()),
    }
    .map_err(D::Error::custom)
}

/// For `#[serde(default, deserialize_with = "crate::duration::optional")]`.
pub fn optional<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    deserialize(deserializer).map(Some)
}
