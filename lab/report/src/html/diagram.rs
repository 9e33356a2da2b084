//! The picture of an anomaly: a bar for each operation, and an arrow for each ordering.

use std::collections::BTreeSet;

use maud::{Html, html};
use quorate_history::Edge;

use crate::format::shorten;
use crate::report::Report;

pub(super) const MAX_OPERATIONS: usize = 12;
const WIDTH: usize = 1120;
const MAX_LABEL_LENGTH: usize = 72;
/// The width of a character of the labels' monospace font, rounded up.
const CHARACTER_WIDTH: usize = 8;
const BAR_HEIGHT: usize = 26;
const ROW_HEIGHT: usize = 52;
const MARGIN: usize = 6;

struct Bar {
    /// The operation's index in the history.
    index: usize,
    left: usize,
    width: usize,
    top: usize,
}

/// Draws the operations, of which the last exposes the anomaly.
pub(super) fn render(report: &Report<'_>, indices: &[usize], edges: &[Edge]) -> Html {
    let bars = layout(report, indices);
    let bar = |index| bars.iter().find(|bar| bar.index == index);
    let height = (bars.len() - 1) * ROW_HEIGHT + BAR_HEIGHT + 2 * MARGIN;
    html! {
        svg class="diagram" viewBox={ "0 0 " (WIDTH) " " (height) } {
            marker id="arrow" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6"
                orient="auto" { path d="M0 0L8 4L0 8z" {} }
            @for bar in &bars { (row(report, bar, indices.last() == Some(&bar.index))) }
            @for edge in edges {
                @if let Some((from, to)) = bar(edge.from).zip(bar(edge.to)) {
                    (arrow(from, to, &edge.label))
                }
            }
        }
    }
}

/// The two lines to the left of a bar: the operation, and where and when it ran.
fn labels(report: &Report<'_>, index: usize) -> [String; 2] {
    let operation = &report.run.history.operations[index];
    let node = operation
        .node
        .as_ref()
        .map_or(String::new(), |node| format!(" on {node}"));
    let time = report.seconds(operation.invoked);
    let origin = format!("process {}{node} at {time:.3} s", operation.process);
    [operation.to_string(), origin].map(|line| shorten(&line, MAX_LABEL_LENGTH))
}

/// Spaces invocations and returns evenly, because microseconds and seconds must both be visible.
fn layout(report: &Report<'_>, indices: &[usize]) -> Vec<Bar> {
    // At equal times an invocation comes first: such operations are concurrent.
    let events = |index: &usize| {
        let operation = &report.run.history.operations[*index];
        [
            (operation.invoked, 0),
            (operation.returned.max(operation.invoked), 1),
        ]
    };
    let order: BTreeSet<_> = indices.iter().flat_map(events).collect();
    let lines = indices.iter().flat_map(|index| labels(report, *index));
    let start = (lines.map(|line| line.chars().count()).fold(0, usize::max) + 2) * CHARACTER_WIDTH;
    let step = (WIDTH - MARGIN - start) / (order.len() - 1);
    let mut indices = indices.to_vec();
    indices.sort_by_key(events);
    let bar = |(row, index): (usize, usize)| {
        let [left, right] = events(&index).map(|event| start + step * order.range(..event).count());
        Bar {
            index,
            left,
            width: right - left,
            top: MARGIN + row * ROW_HEIGHT,
        }
    };
    indices.into_iter().enumerate().map(bar).collect()
}

fn row(report: &Report<'_>, bar: &Bar, is_witness: bool) -> Html {
    let history = report.run.history;
    let [label, origin] = labels(report, bar.index);
    html! {
        g class={ (history.operations[bar.index].outcome) @if is_witness { " witness" } } {
            title { (history.cite(bar.index)) }
            text class="label" y=(bar.top + 10) { (label) }
            text class="note" y=(bar.top + BAR_HEIGHT) { (origin) }
            rect x=(bar.left) y=(bar.top) width=(bar.width) height=(BAR_HEIGHT) rx="4" {}
            text x=(bar.left + bar.width / 2) y=(bar.top + 18) text-anchor="middle" { "#" (bar.index) }
        }
    }
}

/// Leaves a bar vertically and enters the other from the side: downward arrows on the left, and
/// upward ones on the right, so that the arrows of a cycle stay apart.
fn arrow(from: &Bar, to: &Bar, label: &str) -> Html {
    let gap = (ROW_HEIGHT - BAR_HEIGHT) / 2;
    let (x, start, label_y) = if from.top < to.top {
        (
            from.left + from.width / 4,
            from.top + BAR_HEIGHT,
            to.top - gap,
        )
    } else {
        (
            from.left + from.width * 3 / 4,
            from.top,
            to.top + BAR_HEIGHT + gap,
        )
    };
    let side = x.clamp(to.left, to.left + to.width);
    let path = if side == x {
        format!("M{x} {start}V{}", start.clamp(to.top, to.top + BAR_HEIGHT))
    } else {
        format!("M{x} {start}V{}H{side}", to.top + BAR_HEIGHT / 2)
    };
    html! {
        g class="edge" {
            path d=(path) marker-end="url(#arrow)" {}
            text x=(x + MARGIN) y=(label_y + 4) { (label) }
        }
    }
}
