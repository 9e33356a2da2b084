//! The colours that the charts, the tables and the timeline share.

use std::collections::BTreeMap;

use maud::{Html, html};
use plotters::style::RGBColor;
use quorate_history::{History, Operation, Outcome};

use crate::statistics::is_served;

/// The classes of requests, in drawing order: errors cover served requests.
pub(super) const SERIES: [(&str, RGBColor); 3] = [
    ("served", RGBColor(59, 130, 216)),
    ("failed", RGBColor(214, 51, 74)),
    ("indeterminate", RGBColor(232, 150, 12)),
];
pub(super) const SERVED: usize = 0;

const FAULTS: [RGBColor; 6] = [
    RGBColor(225, 90, 70),
    RGBColor(135, 95, 215),
    RGBColor(20, 155, 140),
    RGBColor(200, 160, 20),
    RGBColor(215, 80, 170),
    RGBColor(100, 115, 135),
];

/// The operation's index in [`SERIES`].
pub(super) fn series(operation: &Operation) -> usize {
    match operation.outcome {
        _ if is_served(operation) => SERVED,
        Outcome::Fail => 1,
        _ => 2,
    }
}

/// A colour for each type of fault in the history.
pub(super) fn fault_colors(history: &History) -> BTreeMap<&str, RGBColor> {
    let mut colors = BTreeMap::new();
    for fault in &history.faults {
        let next = FAULTS[colors.len() % FAULTS.len()];
        colors.entry(fault.name.as_str()).or_insert(next);
    }
    colors
}

pub(super) fn css(RGBColor(red, green, blue): RGBColor) -> String {
    format!("#{red:02x}{green:02x}{blue:02x}")
}

/// A legend's symbol. The shape is `dot`, `line` or `band`.
pub(super) fn swatch(shape: &str, color: RGBColor) -> Html {
    html! { span class={ "swatch " (shape) } style={ "background:" (css(color)) } {} }
}
