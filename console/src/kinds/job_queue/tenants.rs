//! What the tenants and their queues hold and ask for, and the nodes that provide it.

use anyhow::Result;
use maud::{Html, html};
use quorate_operations::status::fields::{items, text};
use serde_json::Value;

use super::api::Api;
use super::job::resources;
use crate::page::Page;
use crate::widgets::format::count;
use crate::widgets::{Table, Tone, badge, card, meter};

pub(super) async fn render(page: &Page) -> Result<Html> {
    let api = Api::new(page).await?;
    let (tenants, queues, nodes) =
        tokio::try_join!(api.get("tenants"), api.get("queues"), api.get("nodes"))?;
    let tenants = html! {
        p.muted {
            "A share is the largest fraction that a tenant holds of any resource. "
            "Among tenants with pending jobs, the scheduler keeps the shares in proportion to the weights."
        }
        (tenant_table(page, items(&tenants["items"]))?)
    };
    Ok(html! {
        (api.scope_notice())
        (card("Tenants", tenants))
        (card("Queues", queue_table(page, items(&queues["items"]))?))
        (card("Nodes", node_table(page, items(&nodes["items"]))?))
    })
}

fn account_columns(table: Table<'_>) -> Table<'_> {
    table
        .number("Weight")
        .column("Share")
        .number("Running")
        .number("Pending")
        .column("Used")
}

/// `filter` selects the account's jobs.
fn account_cells(page: &Page, account: &Value, filter: &[(&str, &str)]) -> Html {
    let share = account["dominantShare"].as_f64().unwrap_or(0.0);
    let jobs = |field: &str, state| {
        let link = page.tab_link("jobs", &[filter, &[("state", state)]].concat());
        html! { @if account[field] == 0 { "0" } @else { a href=(link) { (count(&account[field])) } } }
    };
    html! {
        td.num { (account["weight"].to_string()) }
        td { (meter(share, Tone::Info, format!("{:.0}%", share * 100.0))) }
        td.num { (jobs("runningJobs", "Running")) }
        td.num { (jobs("pendingJobs", "Pending")) }
        td { (resources(&account["used"])) }
    }
}

fn tenant_table(page: &Page, tenants: &[Value]) -> Result<Html> {
    let table = account_columns(Table::new("Tenants").column("Tenant"));
    let table = table.column("Quota").column("Limit");
    table.paged(&page.params, "tenants", tenants, |tenant| {
        let name = text(&tenant["name"]);
        html! {
            td { (name) }
            (account_cells(page, tenant, &[("tenant", name)]))
            td { (resources(&tenant["quota"])) }
            td { (resources(&tenant["limit"])) }
        }
    })
}

fn queue_table(page: &Page, queues: &[Value]) -> Result<Html> {
    let table = account_columns(Table::new("Queues").column("Tenant").column("Queue"));
    let table = table.column("Pending demand");
    table.paged(&page.params, "queues", queues, |queue| {
        let (tenant, name) = (text(&queue["tenant"]), text(&queue["name"]));
        html! {
            td { (tenant) }
            td { (name) }
            (account_cells(page, queue, &[("tenant", tenant), ("queue", name)]))
            td { (resources(&queue["pendingDemand"])) }
        }
    })
}

fn node_table(page: &Page, nodes: &[Value]) -> Result<Html> {
    let table = Table::new("Nodes")
        .column("Node")
        .column("State")
        .number("Jobs")
        .column("Allocated")
        .column("Capacity")
        .if_empty("No worker has registered.");
    table.paged(&page.params, "nodes", nodes, |node| {
        let state = text(&node["state"]);
        let tone = if state == "Ready" {
            Tone::Good
        } else {
            Tone::Warn
        };
        html! {
            td.nowrap { (text(&node["name"])) }
            td { (badge(tone, state)) " " (text(&node["message"])) }
            td.num { (count(&node["runningJobs"])) }
            td { (resources(&node["allocated"])) }
            td { (resources(&node["available"])) }
        }
    })
}
