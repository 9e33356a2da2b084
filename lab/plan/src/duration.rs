//! Durations as plans and flags write them: `300ms`, `20s`, `1h30m`.

use std::time::Duration;

use jiff::SignedDuration;
use serde::de::Error;
use serde::{Deserialize, Deserializer};

/// Keeps sums of durations, and instants derived from them, far from overflow.
const MAX: Duration = Duration::from_secs(366 * 24 * 3600);

/// Parses a duration that may be negative.
pub(crate) fn parse_signed(text: &str) -> Result<SignedDuration, String> {
    match text.parse::<SignedDuration>() {
        Ok(duration) if duration.unsigned_abs() <= MAX => Ok(duration),
        Ok(_) => Err(format!("`{text}` is longer than a year")),
        Err(_) => Err(format!(
            "`{text}` is not a duration; write it as 300ms, 20s or 1h30m"
        )),
    }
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
