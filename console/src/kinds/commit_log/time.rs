//! A point in time as a form field takes it.

use anyhow::{Context, Result};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use quorate_lab_plan::duration;

/// Parses an age such as `2h`, or a date or time. Without an offset it is in UTC.
pub fn parse(text: &str, now: Timestamp) -> Result<Timestamp> {
    let text = text.trim();
    let in_utc = || {
        Offset::UTC
            .to_timestamp(text.parse::<DateTime>().ok()?)
            .ok()
    };
    // `12:00:00` is also a duration, but is meant as a time of day.
    let age = duration::parse(text).ok().filter(|_| !text.contains(':'));
    let time = text
        .parse::<Timestamp>()
        .ok()
        .or_else(in_utc)
        .or(age.map(|age| now - age));
    time.with_context(|| {
        format!("`{text}` is not a time; write 2026-05-01 12:00 (UTC), or an age such as 2h")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_absolute_or_an_age() {
        let now = "2026-05-01T02:00:00Z".parse().unwrap();
        for text in [
            "2h",
            "2026-05-01",
            "2026-05-01 00:00",
            "2026-05-01T01:00+01:00",
        ] {
            assert_eq!(
                parse(text, now).unwrap().to_string(),
                "2026-05-01T00:00:00Z"
            );
        }
        assert!(parse("12:00:00", now).is_err());
    }
}
