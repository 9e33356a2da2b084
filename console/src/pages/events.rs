//! The events of a resource, or of one of its pods.

use anyhow::Result;
use maud::{Html, html};
use quorate_kind_clients::redactor::Redactor;
use quorate_operations::status::fields::{name, text};
use quorate_resource_client::event_time;
use serde_json::Value;

use super::logs::find_pod;
use crate::page::Page;
use crate::widgets::format::ago;
use crate::widgets::{Table, Tone, badge, card, filter_form, message, select_field};

pub(super) async fn render(page: &Page) -> Result<Html> {
    // `quorate up` records no events about pods.
    let pods = if page.context.is_local() {
        &[]
    } else {
        page.pods().await.unwrap_or_default()
    };
    let subject = match page.params.get("pod") {
        Some(pod) => find_pod(page, pod).await?,
        None => page.resource(),
    };
    let (events, redactor) = tokio::join!(page.client().events_of(subject), page.redactor());
    let mut events = events?;
    events.reverse();
    let subjects = pods.iter().map(|pod| (name(pod), name(pod)));
    let subjects = [("", page.name())].into_iter().chain(subjects);
    Ok(card(
        "Events",
        html! {
            @if !pods.is_empty() {
                (filter_form("Show", select_field("About", "pod", page.params.get("pod"), subjects)))
            }
            (table().paged(&page.params, "page", &events, |event| row(event, &redactor))?)
        },
    ))
}

pub(super) fn table() -> Table<'static> {
    Table::new("Events")
        .column("Last seen")
        .column("Reason")
        .column("Message")
        .if_empty("No events.")
}

pub(super) fn row(event: &Value, redactor: &Redactor) -> Html {
    let is_warning = event["type"] == "Warning";
    let count = event["series"]["count"]
        .as_u64()
        .or(event["count"].as_u64());
    html! {
        td.nowrap { @if let Some(time) = event_time(event) { (ago(time)) } }
        td {
            (badge(if is_warning { Tone::Warn } else { Tone::Neutral }, text(&event["reason"])))
            @if is_warning { span.visually-hidden { " (warning)" } }
        }
        td.message {
            (message(&redactor.text(text(&event["message"]))))
            @if let Some(count @ 2..) = count { span.muted { " (" (count) " times)" } }
        }
    }
}
