//! The latest complete checkpoints.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;
use maud::{Html, html};

use super::report;
use crate::page::Page;
use crate::widgets::format::{ago, bytes, count, duration};
use crate::widgets::{PAGE_SIZE, Table, Tone, card, meter};

pub(super) async fn render(page: &Page) -> Result<Html> {
    let reports = report::read(page).await?;
    // A member that has restarted knows only the later ones.
    let all = reports.values().flat_map(|report| &report.checkpoints);
    let by_epoch: BTreeMap<_, _> = all
        .map(|checkpoint| (checkpoint.epoch, checkpoint))
        .collect();
    let checkpoints: Vec<_> = by_epoch.into_values().rev().take(PAGE_SIZE).collect();
    let longest = checkpoints
        .iter()
        .map(|it| it.duration_ms)
        .max()
        .unwrap_or(0);
    let table = Table::new("Checkpoints")
        .column("Epoch")
        .column("Completed")
        .column("Duration")
        .number("Added data")
        .if_empty("No checkpoint has completed yet.");
    let rows = checkpoints.iter().map(|checkpoint| {
        let ratio = checkpoint.duration_ms as f64 / longest as f64;
        html! {
            td { (count(checkpoint.epoch)) }
            td { @if let Ok(time) = Timestamp::from_millisecond(checkpoint.time_ms) { (ago(time)) } }
            td { (meter(ratio, Tone::Info, duration(Duration::from_millis(checkpoint.duration_ms)))) }
            td.num { (bytes(checkpoint.bytes)) }
        }
    });
    let content = html! {
        p.muted { "After a failure, the job resumes from the newest one." }
        (table.rows(rows))
    };
    Ok(html! { (reports.warning()) (card("Checkpoints", content)) })
}
