//! Numbers, sizes and times as text.

use std::time::Duration;

use jiff::Timestamp;
use maud::{Markup, html};
use quorate_kind_clients::table::age;

pub(crate) use quorate_operations::status::objectives::percent;

/// An integer with thousands separators.
pub(crate) fn count(number: impl ToString) -> String {
    let text = number.to_string();
    let digits = text.trim_start_matches('-');
    let mut grouped = text[..text.len() - digits.len()].to_owned();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// Events per second.
pub(crate) fn rate(rate: f64) -> String {
    match rate {
        0.0 => "0".into(),
        ..10.0 => format!("{rate:.1}"),
        _ => count(rate.round()),
    }
}

/// Unlike [`duration`], it resolves fractions of a millisecond.
pub(crate) fn latency(seconds: f64) -> String {
    match seconds {
        0.0 => "0".into(),
        ..0.001 => format!("{} µs", rate(seconds * 1e6)),
        ..1.0 => format!("{} ms", rate(seconds * 1e3)),
        _ => format!("{} s", rate(seconds)),
    }
}

pub(crate) fn bytes(size: u64) -> String {
    const UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    match size.checked_ilog(1024) {
        None | Some(0) => format!("{size} B"),
        Some(power) => {
            let scaled = size as f64 / 1024_u64.pow(power) as f64;
            format!("{scaled:.1} {}", UNITS[power as usize])
        }
    }
}

pub(crate) fn duration(duration: Duration) -> String {
    match duration.as_secs() {
        0 => format!("{} ms", duration.as_millis()),
        1..120 => format!("{:.1} s", duration.as_secs_f64()),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds @ 7_200..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} d", seconds / 86_400),
    }
}

/// How long ago a time was, with the exact time as a tooltip.
pub(crate) fn ago(time: Timestamp) -> Markup {
    let exact = format!("{time:.0}");
    html! { time datetime=(exact) title=(exact) { (age(&exact, Timestamp::now())) " ago" } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_and_scaled() {
        assert_eq!(
            [0, 999, -1000, 1234567].map(count),
            ["0", "999", "-1,000", "1,234,567"]
        );
        assert_eq!(
            [0, 1023, 1536, u64::MAX].map(bytes),
            ["0 B", "1023 B", "1.5 KiB", "16.0 EiB"]
        );
    }
}
