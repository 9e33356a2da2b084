//! The HTML report. It loads nothing, and only its timeline needs JavaScript.

mod anomalies;
mod charts;
mod diagram;
mod palette;
mod timeline;

use anyhow::Result;
use base64::prelude::{BASE64_STANDARD, Engine};
use maud::{DOCTYPE, Html, html};
use sha2::{Digest, Sha256};

use crate::format::printable;
use crate::report::{DEFINITIONS, FAULT_COLUMNS, Report};

const STYLE: &str = include_str!("../../browser/report.css");
const SCRIPT: &str = include_str!("../../browser/timeline.js");

pub(crate) fn render(report: &Report<'_>) -> Result<String> {
    let run = &report.run;
    let has_operations = !run.history.operations.is_empty();
    let policy = format!(
        "default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-{}'",
        BASE64_STANDARD.encode(Sha256::digest(SCRIPT))
    );
    let summary = html! {
        (header(report))
        (anomalies::smallest(report))
        @if has_operations { (charts::render(report)?) }
        @if !run.history.faults.is_empty() { (faults(report)) }
        (checks(report))
        (anomalies::all(report))
    };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(policy);
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (run.verdict) ": " (printable(run.title)) }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                (Html::from_already_escaped(printable(&summary.into_string())))
                @if has_operations {
                    (timeline::render(report)?)
                    script type="module" { (Html::from_already_escaped_const(SCRIPT)) }
                }
                @if let Some(plan) = run.plan {
                    section { h2 { "Plan" } pre { (printable(plan)) } }
                }
            }
        }
    };
    Ok(page.into_string())
}

fn header(report: &Report<'_>) -> Html {
    let run = &report.run;
    html! {
        header {
            div class="heading" {
                h1 { span class={ "verdict " (run.verdict) } { (run.verdict) } " " (run.title) }
                span class="note" {
                    "Quorate chaos lab " (env!("CARGO_PKG_VERSION"))
                    @if let Some(seed) = run.seed { " · seed " (seed) }
                }
            }
            p {
                a href="#checks" { (report.conclusion()) }
                " Repeat with " code id="command" { (run.command) }
            }
            @if let Some(warning) = run.warning { p { strong { "Warning: " } (warning) } }
            dl {
                @for (name, value) in report.figures() { div { dt { (name) } dd { (value) } } }
            }
        }
    }
}

fn checks(report: &Report<'_>) -> Html {
    html! {
        section id="checks" {
            h2 { "Checks" }
            table {
                tr { th { "Check" } th { "Verdict" } th { "Details" } }
                @for result in report.run.results {
                    tr {
                        td { (result.checker) }
                        td { span class={ "verdict " (result.verdict) } { (result.verdict) } }
                        td { (result.summary) }
                    }
                }
            }
        }
    }
}

fn faults(report: &Report<'_>) -> Html {
    let colors = palette::fault_colors(report.run.history);
    html! {
        section id="faults" {
            h2 { "Faults" }
            table {
                tr { @for column in FAULT_COLUMNS { th { (column) } } }
                @for (index, (fault, cells)) in report.fault_rows().enumerate() {
                    tr {
                        td {
                            (palette::swatch("band", colors[fault.name.as_str()]))
                            a href="#timeline" data-fault=(index) { (cells[0]) }
                        }
                        @for cell in &cells[1..] { td { (cell) } }
                    }
                }
            }
            p class="note" { (DEFINITIONS) }
        }
    }
}
