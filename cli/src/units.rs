//! The parsers of every flag that takes a duration or a size. `quorate lab` has the same grammar.

use std::time::Duration;

use quorate_lab_plan::duration::{parse_flag, parse_unbounded_flag};
pub(crate) use quorate_lab_plan::size::parse_bytes as size;

/// What a negative timeout means to kubectl.
const WEEK: Duration = Duration::from_secs(7 * 86_400);
/// Keeps a deadline from overflowing the clock.
const CENTURY: Duration = Duration::from_secs(36_500 * 86_400);

/// Parses `90s`, `1h30m` or `7d`. A bare number counts seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    Duration::try_from(parse_unbounded_flag(text)?).map_err(|_| format!("`{text}` is negative"))
}

/// A duration for an API that counts whole seconds.
pub(crate) fn seconds<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    let duration = duration(text)?;
    if duration.subsec_nanos() != 0 {
        return Err(format!("`{text}` is not a whole number of seconds"));
    }
    T::try_from(duration.as_secs()).map_err(|_| format!("`{text}` is too long"))
}

/// A duration above zero and of at most a year.
pub(crate) fn positive_duration(text: &str) -> Result<Duration, String> {
    nonzero(parse_flag(text)?)
}

/// How far to look back.
pub(crate) fn age(text: &str) -> Result<Duration, String> {
    nonzero(duration(text)?.min(CENTURY))
}

/// A timeout as kubectl reads it.
pub(crate) fn timeout(text: &str) -> Result<Duration, String> {
    Ok(Duration::try_from(parse_unbounded_flag(text)?).map_or(WEEK, |it| it.min(CENTURY)))
}

fn nonzero(duration: Duration) -> Result<Duration, String> {
    if duration.is_zero() {
        return Err("it must be above 0".into());
    }
    Ok(duration)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_duration_parser_reads_the_same_spellings() {
        for parse in [duration, positive_duration, age, timeout, parse_flag] {
            for (text, seconds) in [("90", 90), ("1m30s", 90), ("1.5h", 5400), ("2d", 172_800)] {
                assert_eq!(parse(text), Ok(Duration::from_secs(seconds)));
            }
            assert!(parse("soon").unwrap_err().contains("1h30m"));
        }
        assert_eq!(timeout("-1s"), Ok(WEEK));
        assert_eq!(seconds::<u32>("1h"), Ok(3600));
        for bad in ["1500ms", "-1", "5000000000"] {
            assert!(seconds::<u32>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_size_has_a_decimal_or_a_binary_unit() {
        for (text, bytes) in [
            ("7", 7),
            ("4GB", 4_000_000_000),
            ("1.5Gi", 3 << 29),
            ("2MiB", 2 << 20),
        ] {
            assert_eq!(size(text), Ok(bytes));
        }
        for bad in ["", "0", "512m", "-1Gi", "Gi", "1.2.3", "99999Pi", "1é"] {
            assert!(size(bad).is_err(), "{bad}");
        }
    }
}
