//! The cron jobs, with the next and the last run of each.

use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt, stream};
use jiff::Timestamp;
use maud::{Html, html};
use quorate_kind_clients::job_queue::show::skipped_count;
use quorate_operations::status::fields::{items, text};
use serde_json::Value;

use super::api::Api;
use super::schedule_actions::buttons;
use super::state::{state_badge, time};
use crate::page::{Page, status_of};
use crate::widgets::format::duration;
use crate::widgets::{Paging, Table, Tone, badge, card, error_box};

const MAX_CONCURRENT_READS: usize = 4;

pub(super) async fn render(page: &Page) -> Result<Html> {
    page.refresh_every(Duration::from_secs(2));
    let api = Api::new(page).await?;
    let crons = api.get("crons").await?;
    let crons = items(&crons["items"]);
    let paging = Paging::new(&page.params, "page", crons.len())?;
    let redactor = page.redactor().await;
    let rows = stream::iter(&crons[paging.range()]).map(async |cron| {
        let spec = &cron["spec"];
        html! {
            td { (text(&cron["name"])) }
            td { (text(&cron["tenant"])) }
            td {
                span.mono.nowrap { (text(&spec["schedule"])) } " "
                span.muted { (spec["timeZone"].as_str().unwrap_or("UTC")) }
            }
            td.nowrap { (next_run(cron)) }
            td {
                (last_run(page, &api, cron).await)
                div.muted { (redactor.text(text(&cron["message"]))) }
            }
            td { (skipped(&cron["skipped"], |reason| redactor.text(reason))) }
            td.num { (buttons(page, cron)) }
        }
    });
    let rows: Vec<_> = rows.buffered(MAX_CONCURRENT_READS).collect().await;
    let table = Table::new("Schedules")
        .column("Name")
        .column("Tenant")
        .column("Schedule")
        .column("Next run")
        .column("Last run")
        .column("Skipped times")
        .number("Actions")
        .if_empty("There are no schedules. `quorate jobs submit --cron` creates one.");
    let content = html! { (table.rows(rows)) (paging.links("Schedules")) };
    Ok(html! { (api.scope_notice()) (card("Schedules", content)) })
}

/// The number of skipped times, and the latest of them with its reason.
fn skipped(skipped: &Value, redact: impl Fn(&str) -> String) -> Html {
    html! {
        @if let Some(gap) = items(&skipped["gaps"]).first() {
            (skipped_count(skipped))
            div.muted { (time(&gap["last"])) ": " (redact(text(&gap["reason"]))) }
        }
    }
}

fn next_run(cron: &Value) -> Html {
    if cron["spec"]["paused"] == true {
        return badge(Tone::Warn, "Paused");
    }
    let Ok(next) = text(&cron["nextAt"]).parse::<Timestamp>() else {
        return html! { "Never" };
    };
    let left = next
        .duration_since(Timestamp::now().min(next))
        .unsigned_abs();
    html! { (next.strftime("%F %T UTC").to_string()) " " span.muted { "in " (duration(left)) } }
}

async fn last_run(page: &Page, api: &Api<'_>, cron: &Value) -> Html {
    let runs = [("lastJob", "job"), ("lastWorkflow", "workflow")].into_iter();
    let runs = runs.filter_map(|(field, noun)| Some((cron[field].as_u64()?, noun)));
    let Some((id, noun)) = runs.max() else {
        return html! { span.muted { "None yet" } };
    };
    let link = page.tab_link(&format!("{noun}s"), &[(noun, &id.to_string())]);
    match api.get(&format!("{noun}s/{id}")).await {
        Ok(run) => html! {
            div.chips { (state_badge(&run)) " " a href=(link) { (noun) " " (id) } " " (time(&run["submittedAt"])) }
        },
        Err(error) if status_of(&error) == Some(404) => html! {
            span.muted { (noun) " " (id) ", no longer in the history" }
        },
        Err(error) => error_box(&error),
    }
}
