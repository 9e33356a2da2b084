//! Numbers, sizes and times as text.

use jiff::Timestamp;
use maud::{Html, html};
use quorate_kind_clients::table::age;

pub(crate) use quorate_operations::status::format::{bytes, count, counted, duration};
pub(crate) use quorate_operations::status::objectives::percent;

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
    match std::time::Duration::try_from_secs_f64(seconds) {
        Ok(latency) if !latency.is_zero() => quorate_durations::precise(latency),
        _ => "0".into(),
    }
}

/// How long ago a time was, with the exact time as a tooltip.
pub(crate) fn ago(time: Timestamp) -> Html {
    let exact = format!("{time:.0}");
    html! { time datetime=(exact) title=(exact) { (age(&exact, Timestamp::now())) " ago" } }
}
