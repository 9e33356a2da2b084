//! The list of jobs, with the reason why each one waits.

use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt, stream};
use maud::{Html, html};
use quorate_operations::status::fields::{items, text};
use serde_json::Value;

use super::api::Api;
use super::job::{self, resources};
use super::run_actions::Run;
use super::state::{elapsed, filter_fields, state_badge, time, waits};
use crate::kinds::shared::data::preview;
use crate::page::Page;
use crate::params::link;
use crate::widgets::{Table, card, filter_form, hidden_field, text_field};

const MAX_CONCURRENT_READS: usize = 4;
/// Explaining a pending job costs the leader a pass over the queue. With more pending jobs than
/// this, each is explained only on its own page.
const MAX_PENDING_TO_EXPLAIN: u64 = 2000;

pub(super) async fn render(page: &Page) -> Result<Html> {
    page.refresh_every(Duration::from_secs(2));
    let api = Api::new(page).await?;
    if let Some(id) = page.params.number::<u64>("job")? {
        return Ok(html! {
            p { a href="?" { "All jobs" } }
            (job::render(page, &api, id).await?)
        });
    }
    let filters = ["name", "state", "tenant", "queue", "workflow"];
    let (jobs, pager) = api.list("jobs", &filters).await?;
    let tenants = api.get("tenants").await?;
    let pending = items(&tenants["items"]).iter();
    let pending: u64 = pending.filter_map(|it| it["pendingJobs"].as_u64()).sum();
    let reasons = stream::iter(&jobs).map(async |job| {
        if pending > MAX_PENDING_TO_EXPLAIN && job["state"] == "Pending" {
            return None;
        }
        Some(reason(&api, job).await)
    });
    let reasons: Vec<_> = reasons.buffered(MAX_CONCURRENT_READS).collect().await;
    let redactor = page.redactor().await;
    let table = Table::new("Jobs")
        .column("Job")
        .column("Queue")
        .column("State")
        .column("Reason")
        .column("Resources")
        .column("Submitted")
        .number("Duration")
        .number("Actions")
        .if_empty("No job matches.");
    let rows = jobs.iter().zip(reasons).map(|(job, reason)| {
        let id = job["id"].to_string();
        html! {
            td {
                a href=(link(&[("job", &id)])) { (id) " " (text(&job["name"])) }
                @if let Some(item) = job["item"].as_str() { div.muted { (preview(redactor.text(item).as_bytes())) } }
            }
            td.nowrap { (text(&job["tenant"])) "/" (text(&job["queue"])) }
            td { (state_badge(job)) }
            td {
                @match reason {
                    Some(reason) => (redactor.text(&reason)),
                    None => a href=(link(&[("job", &id)])) aria-label={ "Explain job " (id) } { "Explain" },
                }
            }
            td { (resources(&job["resources"])) }
            td.nowrap { (time(&job["submittedAt"])) }
            td.num { (elapsed(job, "startedAt")) }
            td.num { (Run::Job.button(page, job)) }
        }
    });
    let workflow = page.params.get("workflow");
    let fields = html! {
        (filter_fields(page))
        (text_field("Queue", "queue", page.params.get("queue")))
        @if let Some(workflow) = workflow { (hidden_field("workflow", workflow)) }
    };
    let title = workflow.map_or("Jobs".into(), |id| format!("Jobs of workflow {id}"));
    let content = html! { (filter_form("Filter", fields)) (table.rows(rows)) (pager) };
    Ok(html! { (api.scope_notice()) (card(&title, content)) })
}

async fn reason(api: &Api<'_>, job: &Value) -> String {
    if !waits(job) {
        return text(&job["message"]).to_owned();
    }
    match api.get(&format!("jobs/{}/explain", job["id"])).await {
        Ok(explanation) => text(&explanation["message"]).to_owned(),
        Err(error) => format!("no explanation: {error:#}"),
    }
}
