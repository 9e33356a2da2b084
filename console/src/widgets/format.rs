//! Numbers, sizes and times as text.

use jiff::Timestamp;
use maud::{Html, html};
use quorate_kind_clients::table::age;

pub(crate) use quorate_operations::status::format::{bytes, count, duration};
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
    match seconds {
        0.0 => "0".into(),
        ..0.001 => format!("{} µs", rate(seconds * 1e6)),
        ..1.0 => format!("{} ms", rate(seconds * 1e3)),
        _ => format!("{} s", rate(seconds)),
    }
}

/// How long ago a time was, with the exact time as a tooltip.
pub(crate) fn ago(time: Timestamp) -> Html {
    let exact = format!("{time:.0}");
    html! { time datetime=(exact) title=(exact) { (age(&exact, Timestamp::now())) " ago" } }
}
