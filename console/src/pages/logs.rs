//! The end of a member's log.

use std::io;

use anyhow::{Context, Result, ensure};
use maud::{Html, html};
use quorate_operations::status::fields::{name, text};
use quorate_resource_client::{LogOptions, containers};
use serde_json::Value;

use crate::page::Page;
use crate::widgets::format::count;
use crate::widgets::log::log_block;
use crate::widgets::{Tone, card, empty, filter_form, notice, or_error, select_field, text_field};

const DEFAULT_LINES: usize = 200;
const MAX_LINES: usize = 5000;
const MAX_BYTES: usize = 8 << 20;

/// Only the resource's own pods are shown, because the redactor knows only their Secrets.
pub(super) async fn find_pod<'a>(page: &'a Page, wanted: &str) -> Result<&'a Value> {
    let found = page.pods().await?.iter().find(|pod| name(pod) == wanted);
    found.with_context(|| format!("{} has no pod {wanted}", page.name()))
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    let (params, pods) = (&page.params, page.pods().await?);
    let Some(wanted) = params.get("pod").or(pods.first().map(name)) else {
        return Ok(card("Logs", empty("No pods.")));
    };
    let pod = find_pod(page, wanted).await;
    let containers = pod
        .iter()
        .flat_map(|pod| containers(pod))
        .map(|it| text(&it["name"]));
    let containers = Vec::from_iter(containers.map(|name| (name, name)));
    let lengths = [("", "200"), ("1000", "1,000"), ("5000", "5,000")];
    // A local log has the output of all runs.
    let current = if page.context.is_local() {
        "All"
    } else {
        "Current"
    };
    let runs = [("", current), ("previous", "Before the last restart")];
    let form = filter_form(
        "Show",
        html! {
            (select_field("Pod", "pod", Some(wanted), pods.iter().map(|pod| (name(pod), name(pod)))))
            @if containers.len() > 1 {
                (select_field("Container", "container", params.get("container"), [("", "Main")].into_iter().chain(containers)))
            }
            (select_field("Run", "run", params.get("run"), runs))
            (select_field("Last lines", "lines", params.get("lines"), lengths))
            (text_field("Containing", "q", params.get("q")))
        },
    );
    let log = match pod {
        Ok(_) => log(page, wanted).await,
        Err(error) => Err(error),
    };
    Ok(card("Logs", html! { (form) (or_error(log)) }))
}

async fn log(page: &Page, pod: &str) -> Result<Html> {
    let lines = page.params.number("lines")?.unwrap_or(DEFAULT_LINES);
    ensure!(
        lines <= MAX_LINES,
        "at most {MAX_LINES} lines are shown; `quorate logs` prints all"
    );
    let wanted = page.params.get("q");
    let options = LogOptions {
        container: page.params.get("container").map(Into::into),
        tail: Some(wanted.map_or(lines, |_| MAX_LINES)),
        previous: page.params.get("run") == Some("previous"),
        ..LogOptions::default()
    };
    let mut bytes = Vec::new();
    let sink = |chunk: &[u8]| {
        bytes.extend_from_slice(chunk);
        if bytes.len() > MAX_BYTES {
            return Err(io::Error::other("it exceeds 8 MiB; choose fewer lines"));
        }
        Ok(())
    };
    page.client()
        .logs(page.namespace(), pod, &options, sink)
        .await?;
    let (redactor, failures) = &*page.redactor_and_failures().await;
    let log = String::from_utf8_lossy(&bytes);
    let label = format!("Log of {pod}");
    let log = log_block(&label, &log, wanted.unwrap_or_default(), lines, |it| {
        redactor.text(it)
    });
    let absence = match wanted {
        Some(_) => format!("No match in the last {} lines.", count(MAX_LINES)),
        None => "No lines.".to_owned(),
    };
    Ok(html! {
        @for failure in failures { (notice(Tone::Warn, format!("Could not read {failure}"))) }
        @if let Some(log) = log { div.log { (log) } } @else { (empty(absence)) }
    })
}
