//! A resource's backups, as its status records them.

use anyhow::Result;
use jiff::Timestamp;
use maud::{Html, html};
use quorate_operations::backup;
use quorate_operations::status::fields::{items, text};
use quorate_operations::status::summary;

use crate::actions::backup_destination;
use crate::page::Page;
use crate::widgets::format::{ago, bytes};
use crate::widgets::{Table, Tone, badge, card, empty, facts, notice};

pub(super) async fn render(page: &Page) -> Result<Html> {
    let resource = page.resource();
    if let Err(error) = backup::ensure_configured(resource) {
        return Ok(card("Backups", empty(format!("No backups: {error}."))));
    }
    let (spec, status) = (&resource["spec"]["backup"], &resource["status"]["backup"]);
    let redactor = page.redactor().await;
    let mut lines = vec![
        (
            "Last backup",
            summary::last_backup(resource, Timestamp::now()),
        ),
        (
            "Schedule",
            spec["schedule"].as_str().unwrap_or("on demand only").into(),
        ),
        ("Destination", backup_destination(spec)),
    ];
    for (title, field) in [
        ("Restored from", "restoredFrom"),
        ("Restore warning", "restoreWarning"),
    ] {
        lines.extend(
            status[field]
                .as_str()
                .map(|value| (title, value.to_owned())),
        );
    }
    let lines = lines
        .iter()
        .map(|(title, value)| (*title, html! { (redactor.text(value)) }));
    let backups = Vec::from_iter(items(&status["backups"]).iter().rev());
    let table = Table::new("Backups")
        .column("Name")
        .column("State")
        .number("Size")
        .number("Taken")
        .if_empty("No backups yet.");
    let table = table.paged(&page.params, "page", &backups, |it| {
        let state = backup::state(text(&it["name"]), it["failedVerification"] == true);
        html! {
            td.mono { (text(&it["name"])) }
            td { (badge(if state == "Good" { Tone::Good } else { Tone::Bad }, state)) }
            td.num { @if let Some(size) = it["bytes"].as_u64() { (bytes(size)) } }
            td.num { @if let Ok(time) = text(&it["time"]).parse() { (ago(time)) } }
        }
    })?;
    let content = html! {
        @for note in summary::backup_operations(resource, Timestamp::now()) {
            (notice(Tone::Warn, redactor.text(&note)))
        }
        (facts(lines))
        (table)
    };
    Ok(card("Backups", content))
}
