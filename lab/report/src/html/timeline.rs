//! The timeline's controls and data. `browser/timeline.js` draws it.

use std::io::{BufWriter, Write};

use anyhow::Result;
use base64::prelude::{BASE64_STANDARD, Engine};
use flate2::Compression;
use flate2::write::GzEncoder;
use maud::{Html, html};
use quorate_history::Outcome;
use serde::Serialize;

use super::palette::{SERIES, css, fault_colors, series};
use crate::report::{OPERATION_COLUMNS, Report};
use crate::statistics::latency;

/// The script's `Data`. Operations are stored by column, which compresses better. Times are
/// microseconds.
#[derive(Default, Serialize)]
struct Data<'a> {
    length: u64,
    colors: [String; SERIES.len()],
    faults: Vec<Band<'a>>,
    invoked: Vec<u64>,
    latency: Vec<u64>,
    process: Vec<u64>,
    node: Vec<&'a str>,
    series: Vec<usize>,
    outcome: Vec<Outcome>,
    error: Vec<&'a str>,
    label: Vec<String>,
}

#[derive(Serialize)]
struct Band<'a> {
    name: &'a str,
    color: String,
    from: u64,
    to: u64,
}

pub(super) fn render(report: &Report<'_>) -> Result<Html> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::new(3));
    let mut buffer = BufWriter::new(&mut gzip);
    serde_json::to_writer(&mut buffer, &data(report))?;
    buffer.flush()?;
    drop(buffer);
    let encoded = BASE64_STANDARD.encode(gzip.finish()?);
    Ok(html! {
        section id="timeline" {
            div class="heading" {
                h2 { "Timeline" }
                div class="controls" {
                    input id="filter" type="search" aria-label="Filter"
                        placeholder="Key, value, node, error or #index";
                    select id="lanes" aria-label="Lanes" {
                        option value="process" { "By process" }
                        option value="node" { "By node" }
                    }
                    button id="zoom-in" { "Zoom in" }
                    button id="zoom-out" { "Zoom out" }
                    button id="reset" { "Reset" }
                }
            }
            canvas id="canvas" tabindex="0" aria-label="Operations over time" {}
            div class="heading note" {
                output id="status" { "The timeline is loading. It needs JavaScript." }
                span { "Scroll to zoom. Drag or use the arrow keys to pan." }
            }
            div class="scroll" {
                table {
                    thead { tr { @for column in OPERATION_COLUMNS { th { (column) } } } }
                    tbody id="operations" {}
                }
            }
            script id="data" type="application/gzip" { (Html::from_already_escaped(encoded)) }
        }
    })
}

fn data<'a>(report: &Report<'a>) -> Data<'a> {
    let history = report.run.history;
    let micros = |time| report.elapsed(time).as_micros() as u64;
    let colors = fault_colors(history);
    let bands = history.faults.iter().map(|fault| Band {
        name: &fault.name,
        color: css(colors[fault.name.as_str()]),
        from: micros(fault.started),
        to: micros(fault.ended),
    });
    let mut data = Data {
        length: report.length().as_micros() as u64,
        colors: SERIES.map(|(_, color)| css(color)),
        faults: bands.collect(),
        ..Data::default()
    };
    for operation in &history.operations {
        data.invoked.push(micros(operation.invoked));
        data.latency.push(latency(operation));
        data.process.push(operation.process);
        data.node
            .push(operation.node.as_deref().unwrap_or_default());
        data.series.push(series(operation));
        data.outcome.push(operation.outcome);
        data.error
            .push(operation.error.as_deref().unwrap_or_default());
        data.label.push(operation.to_string());
    }
    data
}
