//! Picks a member's log lines for the timeline. An outage that heals by itself leaves no
//! Kubernetes event, so without Prometheus only the logs show when it began and ended.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

/// Warnings that follow each other more closely are one burst.
const BURST_GAP: SignedDuration = SignedDuration::from_secs(10);
pub(super) const MAX_PER_LOG: usize = 20;

/// The last elections that the member won, and the first line of its last bursts of warnings.
pub(super) fn notable(log: &str) -> Vec<(Timestamp, String)> {
    let mut found: Vec<(Timestamp, String)> = Vec::new();
    let mut last_warning = None;
    for (time, level, message) in log.lines().filter_map(parse) {
        if level == "WARN" || level == "ERROR" {
            let previous = last_warning.replace(time);
            let is_repeat = found.last().is_some_and(|(_, last)| *last == message);
            if !is_repeat && previous.is_none_or(|it| time.duration_since(it) > BURST_GAP) {
                found.push((time, message));
            }
        } else if message.starts_with("a leader was elected") && message.ends_with("role=Leader") {
            found.push((time, "was elected leader".into()));
        }
    }
    found.split_off(found.len().saturating_sub(MAX_PER_LOG))
}

/// The time, level and message of a line in either log format.
fn parse(line: &str) -> Option<(Timestamp, String, String)> {
    if line.starts_with('{') {
        let fields: Value = serde_json::from_str(line).ok()?;
        let mut message = fields["message"].as_str()?.to_owned();
        for name in ["error", "name", "role"] {
            message.extend(
                fields[name]
                    .as_str()
                    .map(|value| format!(" {name}={value}")),
            );
        }
        let time = fields["timestamp"].as_str()?.parse().ok()?;
        return Some((time, fields["level"].as_str()?.into(), message));
    }
    let (time, rest) = line.split_once(' ')?;
    let (level, rest) = rest.trim_start().split_once(' ')?;
    let (_target, message) = rest.split_once(": ")?;
    Some((time.parse().ok()?, level.into(), message.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bursts_and_won_elections_are_found_in_both_formats() {
        let log = r#"2026-01-01T00:00:00.5Z  WARN a::b: first: cause
2026-01-01T00:00:05Z  WARN a::b: same burst
2026-01-01T00:00:06Z  INFO a::b: a leader was elected role=Follower
{"timestamp":"2026-01-01T00:00:07Z","level":"INFO","message":"a leader was elected","role":"Leader"}
{"timestamp":"2026-01-01T00:01:00Z","level":"ERROR","message":"second","error":"e"}
other output"#;
        let messages = Vec::from_iter(notable(log).into_iter().map(|(_, message)| message));
        assert_eq!(
            messages,
            ["first: cause", "was elected leader", "second error=e"]
        );
    }
}
