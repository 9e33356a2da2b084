//! The smallest anomaly with its proof, and the list of all anomalies, such as lost writes.

use maud::{Html, html};
use quorate_history::Anomaly;

use super::diagram;
use crate::format::count;
use crate::report::{OPERATION_COLUMNS, Report};

/// Further anomalies of a group are plain text, so that a browser copes with 100,000 of them.
const MAX_LINKED: usize = 100;

pub(super) fn smallest(report: &Report<'_>) -> Html {
    let Some(anomaly) = report.smallest_anomaly() else {
        return html! {};
    };
    html! {
        section id="anomaly" {
            div class="heading" {
                h2 { "Smallest anomaly: " (anomaly.name) }
                (timeline_link(anomaly))
            }
            p { (anomaly.sentence) }
            @if let Some(drawn) = anomaly.operations.rchunks(diagram::MAX_OPERATIONS).next() {
                figure { (diagram::render(report, drawn, &anomaly.edges)) }
                p class="note" {
                    "Time runs to the right, in order but not to scale. "
                    @if drawn.len() < anomaly.operations.len() {
                        "The picture shows the last " (drawn.len()) " operations of the proof. "
                    }
                    @if let Some(sentence) = report.preceding_fault(anomaly) { (sentence) }
                }
                (operations(report, anomaly))
            }
        }
    }
}

pub(super) fn all(report: &Report<'_>) -> Html {
    let groups = report.anomaly_groups();
    html! {
        @if !groups.is_empty() {
            section id="anomalies" {
                h2 { "Anomalies" }
                @for (title, anomalies) in &groups {
                    h3 { (title) }
                    (list(report, anomalies))
                }
            }
        }
    }
}

fn list(report: &Report<'_>, anomalies: &[&Anomaly]) -> Html {
    let (linked, rest) = anomalies.split_at(anomalies.len().min(MAX_LINKED));
    html! {
        ol class="scroll" {
            @for anomaly in linked {
                li {
                    (anomaly.sentence) " " (timeline_link(anomaly))
                    // A sentence cannot cite this many.
                    @if anomaly.operations.len() > diagram::MAX_OPERATIONS {
                        (operations(report, anomaly))
                    }
                }
            }
        }
        @if !rest.is_empty() {
            details {
                summary { (count(rest.len())) " more" }
                pre class="scroll" { @for anomaly in rest { (anomaly.sentence) "\n" } }
            }
        }
    }
}

fn operations(report: &Report<'_>, anomaly: &Anomaly) -> Html {
    html! {
        details {
            summary { "Operations of the proof" }
            table {
                tr { @for column in OPERATION_COLUMNS { th { (column) } } }
                @for index in &anomaly.operations {
                    tr { @for cell in report.operation_row(*index) { td { (cell) } } }
                }
            }
        }
    }
}

fn timeline_link(anomaly: &Anomaly) -> Html {
    let indices: Vec<_> = anomaly.operations.iter().map(usize::to_string).collect();
    html! {
        @if !indices.is_empty() {
            a href="#timeline" data-operations=(indices.join(",")) { "Show in the timeline" }
        }
    }
}
