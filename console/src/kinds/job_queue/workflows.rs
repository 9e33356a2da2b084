//! The list of workflows, and one workflow as a graph with the log of a selected task.

use std::collections::BTreeMap;

use anyhow::Result;
use maud::{Html, html};
use quorate_operations::status::fields::{items, text};
use serde_json::Value;

use super::api::Api;
use super::job;
use super::run_actions::{Run, rerun_from_button};
use super::state::{elapsed, filter_fields, job_counts, state_badge, time, tone};
use crate::kinds::shared::graph::{self, Node};
use crate::page::Page;
use crate::params::link;
use crate::widgets::format::count;
use crate::widgets::{Paging, Table, card, facts, filter_form, or_error, stats};

/// Of a larger workflow, the graph has the tasks on the table's page.
const MAX_DRAWN_TASKS: usize = 200;
const MAX_NAMED_DEPENDENCIES: usize = 8;

pub(super) async fn render(page: &Page) -> Result<Html> {
    let api = Api::new(page).await?;
    match page.params.number::<u64>("workflow")? {
        Some(id) => workflow(page, &api, id).await,
        None => list(page, &api).await,
    }
}

async fn list(page: &Page, api: &Api<'_>) -> Result<Html> {
    let (workflows, pager) = api.list("workflows", &["name", "state", "tenant"]).await?;
    let table = Table::new("Workflows")
        .column("Workflow")
        .column("Tenant")
        .column("State")
        .column("Jobs")
        .column("Submitted")
        .number("Duration")
        .number("Actions")
        .if_empty("No workflow matches.");
    let rows = workflows.iter().map(|workflow| {
        let id = workflow["id"].to_string();
        html! {
            td { a href=(link(&[("workflow", &id)])) { (id) " " (text(&workflow["name"])) } }
            td { (text(&workflow["tenant"])) }
            td { (state_badge(workflow)) }
            td { (job_counts(workflow)) }
            td.nowrap { (time(&workflow["submittedAt"])) }
            td.num { (elapsed(workflow, "submittedAt")) }
            td.num { (Run::Workflow.button(page, workflow)) }
        }
    });
    let content = html! { (filter_form("Filter", filter_fields(page))) (table.rows(rows)) (pager) };
    Ok(html! { (api.scope_notice()) (card("Workflows", content)) })
}

async fn workflow(page: &Page, api: &Api<'_>, id: u64) -> Result<Html> {
    let workflow = api.get(&format!("workflows/{id}")).await?;
    let tasks = items(&workflow["tasks"]);
    let paging = Paging::new(&page.params, "page", tasks.len())?;
    let listed = &tasks[paging.range()];
    let drawn = if tasks.len() <= MAX_DRAWN_TASKS {
        tasks
    } else {
        listed
    };
    let summary = stats([
        ("State", state_badge(&workflow)),
        ("Tenant", html! { (text(&workflow["tenant"])) }),
        ("Submitted", time(&workflow["submittedAt"])),
        ("Duration", html! { (elapsed(&workflow, "submittedAt")) }),
    ]);
    let overview = html! {
        (Run::Workflow.button(page, &workflow))
        p.toolbar {
            a href="?" { "All workflows" }
            a href=(page.tab_link("jobs", &[("workflow", &id.to_string())])) { "Its jobs" }
        }
        (summary)
        (parameters(page, &workflow).await)
        (graph::draw("Graph of the tasks", &nodes(page, drawn)))
        p.muted {
            "Select a task to see its log."
            @if drawn.len() < tasks.len() { " The graph has only the tasks on this page of the table." }
        }
    };
    let selected = match page.params.number("job")? {
        Some(job) => or_error(job::render(page, api, job).await),
        None => html! {},
    };
    let task_table = html! { (task_table(page, &workflow, listed).await) (paging.links("Tasks")) };
    Ok(html! {
        (card(&format!("Workflow {id} {}", text(&workflow["name"])), overview))
        (selected)
        (card("Tasks", task_table))
    })
}

async fn parameters(page: &Page, workflow: &Value) -> Html {
    let mut parameters = workflow["parameters"].clone();
    page.redactor().await.document(&mut parameters);
    html! {
        @if let Some(all) = parameters.as_object().filter(|it| !it.is_empty()) {
            h3 { "Parameters" }
            (facts(all.iter().map(|(name, value)| (name.as_str(), html! { span.mono { (text(value)) } }))))
        }
    }
}

/// Selects a task's job. Of several, the first that failed is the most interesting.
fn task_link(page: &Page, task: &Value) -> String {
    let failed = task["failedItems"][0]["job"].as_u64();
    let job = failed.or(task["jobs"][0].as_u64()).map(|id| id.to_string());
    page.params.link_with(&[("job", &job.unwrap_or_default())])
}

fn nodes(page: &Page, tasks: &[Value]) -> Vec<Node> {
    let indexes: BTreeMap<_, _> = tasks
        .iter()
        .map(|task| text(&task["name"]))
        .zip(0..)
        .collect();
    let nodes = tasks.iter().map(|task| {
        let dependencies = items(&task["dependsOn"]).iter();
        let state = match items(&task["jobs"]).len() {
            ..=1 => text(&task["state"]).to_owned(),
            jobs => format!("{}, {} jobs", text(&task["state"]), count(jobs)),
        };
        Node {
            title: text(&task["name"]).to_owned(),
            lines: vec![state],
            tone: tone(task),
            href: Some(task_link(page, task)),
            inputs: dependencies
                .filter_map(|name| indexes.get(text(name)).copied())
                .collect(),
        }
    });
    nodes.collect()
}

async fn task_table(page: &Page, workflow: &Value, tasks: &[Value]) -> Html {
    let redactor = page.redactor().await;
    let table = Table::new("Tasks")
        .column("Task")
        .column("State")
        .column("Jobs")
        .column("Depends on")
        .column("Message")
        .number("Actions");
    table.rows(tasks.iter().map(|task| {
        let all = items(&task["dependsOn"]);
        let (named, rest) = all.split_at(all.len().min(MAX_NAMED_DEPENDENCIES));
        html! {
            td { a href=(task_link(page, task)) { (text(&task["name"])) } }
            td { (state_badge(task)) }
            td { (job_counts(task)) }
            td {
                (Vec::from_iter(named.iter().map(text)).join(", "))
                @if !rest.is_empty() { " and " (count(rest.len())) " more" }
            }
            td { (redactor.text(text(&task["message"]))) }
            td.num { (rerun_from_button(page, workflow, text(&task["name"]))) }
        }
    }))
}
