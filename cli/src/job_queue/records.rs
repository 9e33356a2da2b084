//! Exports usage and audit records, page by page.

use std::collections::BTreeSet;

use anyhow::Result;
use quorate_kind_clients::job_queue::client::Client;
use quorate_kind_clients::job_queue::show::{cell, list};
use quorate_net_client::http::escape;
use serde_json::{Value, json};

use crate::output::print;

/// The path of each tenant's records. Only the administrator sees several.
async fn journals(client: &Client, path: &str) -> Result<BTreeSet<String>> {
    let path = format!("{path}?limit=1000");
    if client.selects_tenant() {
        return Ok([path].into());
    }
    let mut paths = BTreeSet::new();
    // The usage totals include removed tenants.
    for collection in ["tenants", "usage"] {
        for item in list(&client.get(collection).await?["items"]) {
            paths.insert(format!("{path}&tenant={}", escape(cell(&item["tenant"]))));
        }
    }
    Ok(paths)
}

/// All records as one page.
pub(super) async fn collect(client: &Client, path: &str) -> Result<Value> {
    let mut items = Vec::new();
    for journal in journals(client, path).await? {
        let mut after = Some(0);
        while let Some(sequence) = after {
            let page = client.get(&format!("{journal}&after={sequence}")).await?;
            items.extend_from_slice(list(&page["items"]));
            let last = items.last().filter(|_| page["more"] == true);
            after = last.and_then(|item| item["sequence"].as_u64());
        }
    }
    Ok(json!({ "items": items }))
}

/// Prints all records below one header.
pub(super) async fn print_csv(client: &Client, path: &str) -> Result<()> {
    let mut needs_header = true;
    for journal in journals(client, path).await? {
        let mut after = Some(0_u64);
        while let Some(sequence) = after {
            let csv = client
                .text(&format!("{journal}&after={sequence}&format=csv"))
                .await?;
            let (_, rows) = csv.split_once('\n').unwrap_or_default();
            print(if std::mem::take(&mut needs_header) {
                &csv
            } else {
                rows
            })?;
            after = rows
                .lines()
                .last()
                .and_then(|row| row.split(',').next()?.parse().ok());
        }
    }
    Ok(())
}
