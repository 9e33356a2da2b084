//! One job: why it waits, its attempts and its log.

use anyhow::Result;
use maud::{Html, html};
use quorate_kind_clients::job_queue::show::cell;
use quorate_kind_clients::redactor::Redactor;
use quorate_operations::status::fields::{items, text};
use serde_json::Value;

use super::api::Api;
use super::log_frames::merge_frames;
use super::run_actions::Run;
use super::state::{elapsed, state_badge, time, waits};
use crate::page::Page;
use crate::widgets::log::log_block;
use crate::widgets::{Table, card, empty, facts, or_error};

const MAX_LOG_BYTES: usize = 64 << 10;

pub async fn render(page: &Page, api: &Api<'_>, id: u64) -> Result<Html> {
    let job = api.get(&format!("jobs/{id}")).await?;
    let redactor = page.redactor().await;
    let explanation = if waits(&job) {
        Some(api.get(&format!("jobs/{id}/explain")).await?)
    } else {
        None
    };
    let title = format!("Job {id} {}", text(&job["name"]));
    Ok(html! {
        @if let Some(explanation) = explanation {
            (card(&format!("Why job {id} waits"), explain(&explanation, &redactor)))
        }
        (card(&title, html! { (Run::Job.button(page, &job)) (details(page, &job, &redactor)) }))
        (card(&format!("Log of job {id}"), or_error(log(page, api, &job).await)))
        @if !items(&job["pastAttempts"]).is_empty() {
            (card("Finished attempts", attempts(page, &job, &redactor)?))
        }
    })
}

/// Amounts by resource, such as `cpu 2, memory 1Gi`.
pub fn resources(amounts: &Value) -> String {
    let amounts = amounts.as_object().into_iter().flatten();
    let amounts: Vec<_> = amounts
        .map(|(name, amount)| format!("{name}\u{a0}{}", cell(amount)))
        .collect();
    if amounts.is_empty() {
        "–".into()
    } else {
        amounts.join(", ")
    }
}

/// The facts that have a value.
fn present<'a>(all: impl IntoIterator<Item = (&'a str, Html)>) -> Html {
    facts(
        all.into_iter()
            .filter(|(_, value)| !value.clone().into_string().is_empty()),
    )
}

fn explain(explanation: &Value, redactor: &Redactor) -> Html {
    let start = explanation["expectedStart"].as_str().unwrap_or("unknown");
    present([
        ("Blocked by", html! { (cell(&explanation["blockedBy"])) }),
        (
            "Reason",
            html! { (redactor.text(text(&explanation["message"]))) },
        ),
        (
            "Position in its queue",
            html! { (cell(&explanation["position"])) },
        ),
        ("Expected start", html! { (start) }),
    ])
}

/// The spec's `env` is left out, because it may hold credentials.
fn details(page: &Page, job: &Value, redactor: &Redactor) -> Html {
    let field = |value: &Value| html! { (redactor.text(&cell(value))) };
    let workflow = job["workflow"].as_u64().map(|id| id.to_string());
    let mut command = job["spec"]["command"].clone();
    redactor.document(&mut command);
    present([
        ("State", state_badge(job)),
        ("Message", field(&job["message"])),
        ("Exit code", field(&job["exitCode"])),
        (
            "Queue",
            html! { (text(&job["tenant"])) "/" (text(&job["queue"])) },
        ),
        (
            "Workflow",
            html! {
                @if let Some(id) = workflow { a href=(page.tab_link("workflows", &[("workflow", &id)])) { (id) } }
            },
        ),
        ("Item", field(&job["item"])),
        ("Image", field(&job["spec"]["image"])),
        (
            "Command",
            html! { @if !command.is_null() { span.mono { (command.to_string()) } } },
        ),
        ("Resources", html! { (resources(&job["resources"])) }),
        ("Nodes", field(&job["nodes"])),
        ("Submitted", time(&job["submittedAt"])),
        ("Started", time(&job["startedAt"])),
        ("Finished", time(&job["finishedAt"])),
        ("Duration", html! { (elapsed(job, "startedAt")) }),
    ])
}

/// Knows the Secrets in a tenant's own namespace, which its Pods mount. Fails if it cannot read one.
async fn tenant_redactor(page: &Page, tenant: &Value) -> Result<Redactor> {
    let mut redactor = Redactor::default();
    let mut tenants = items(&page.resource()["spec"]["tenants"]).iter();
    let tenant = tenants
        .find(|it| it["name"] == *tenant)
        .unwrap_or(&Value::Null);
    let Some(namespace) = tenant["namespace"].as_str() else {
        return Ok(redactor);
    };
    for name in items(&tenant["secrets"]) {
        let secret = match page.client().secret(namespace, text(name)).await {
            Err(error) if error.is_not_found() => continue,
            secret => secret?,
        };
        for value in secret.values() {
            redactor.learn_secret(&String::from_utf8_lossy(value));
        }
    }
    Ok(redactor)
}

async fn log(page: &Page, api: &Api<'_>, job: &Value) -> Result<Html> {
    let id = job["id"].to_string();
    let frames = api.bytes(&format!("jobs/{id}/logs?format=frames")).await?;
    let log = merge_frames(&frames)?;
    let redactor = page.redactor().await;
    let tenant_redactor = tenant_redactor(page, &job["tenant"]).await;
    let mut is_cut = false;
    // Cutting comes second, so that the redactors see each secret whole.
    let mask = |text: &str| {
        let masked = match &tenant_redactor {
            Ok(tenant) => redactor.text(&tenant.text(text)),
            Err(_) => redactor.text(text),
        };
        is_cut = masked.len() > MAX_LOG_BYTES;
        end_of(&masked).to_owned()
    };
    let Some(shown) = log_block("Log", &log, "", usize::MAX, mask) else {
        return Ok(empty("The job has written nothing."));
    };
    Ok(html! {
        @if is_cut {
            p.muted { "This is the end of the log. " code { "quorate jobs logs " (id) } " prints what the JobQueue keeps of it." }
        }
        @if let Err(error) = tenant_redactor {
            p.muted { "The values of the tenant's Secrets are not masked: " (error) }
        }
        div.log { (shown) }
    })
}

/// Starts at a line, unless that would leave out much of what fits.
fn end_of(log: &str) -> &str {
    if log.len() <= MAX_LOG_BYTES {
        return log;
    }
    let end = &log[log.ceil_char_boundary(log.len() - MAX_LOG_BYTES)..];
    let line_end = end.find('\n').filter(|at| *at < MAX_LOG_BYTES / 16);
    line_end.map_or(end, |at| &end[at + 1..])
}

fn attempts(page: &Page, job: &Value, redactor: &Redactor) -> Result<Html> {
    let table = Table::new("Attempts")
        .column("Attempt")
        .column("Node")
        .column("Started")
        .column("Finished")
        .number("Duration")
        .column("Outcome")
        .column("Message");
    table.paged(
        &page.params,
        "attempts",
        items(&job["pastAttempts"]),
        |attempt| {
            html! {
                td { (cell(&attempt["attempt"])) }
                td.nowrap { (text(&attempt["node"])) }
                td.nowrap { (time(&attempt["startedAt"])) }
                td.nowrap { (time(&attempt["finishedAt"])) }
                td.num { (elapsed(attempt, "startedAt")) }
                td { (cell(&attempt["outcome"])) }
                td { (redactor.text(text(&attempt["message"]))) }
            }
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_log_is_cut_at_a_line_unless_that_line_is_long() {
        assert!(end_of(&"a line\n".repeat(MAX_LOG_BYTES)).starts_with("a line\n"));
        let log = "é".repeat(100_000) + "\nlast\n!";
        assert_eq!(end_of(&log).len(), MAX_LOG_BYTES - 1);
    }
}
