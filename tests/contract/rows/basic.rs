//! A new resource serves the client of its binding. The other rows rely on these operations.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

pub const ROW: Row = Row {
    name: "basic",
    hosts: &[HostType::Processes, HostType::Kubernetes],
    sample: &["WebApp"],
    exempt: &[],
    run,
};

fn run(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let sole = Resource::new(host, kind, "sole");
    sole.create(Size::Sole, &json!({}))?;
    check_operations(sole)?;

    let replicated = Resource::new(host, kind, "replicated");
    replicated.create(Size::Replicated, &json!({}))?;
    check_operations(replicated)?;
    if kind.data.is_some() {
        let password = &replicated.client()?.binding["password"];
        replicated.expect_login(Some(password), true)?;
        replicated.expect_login(Some("wrong"), false)?;
    }
    Ok(())
}

fn check_operations(resource: Resource<'_>) -> Result<()> {
    let client = resource.client()?;
    wait("it serves", || client.ping())?;
    let Some(data) = &resource.kind.data else {
        return Ok(());
    };
    let key = resource.name;
    ensure!(!client.has(key)?, "{key} exists before its write");
    client.write_padded(key, 100)?;
    ensure!(client.has(key)?, "{key} is missing");
    if data.delete.is_some() {
        client.delete(key)?;
        ensure!(!client.has(key)?, "{key} exists after its deletion");
    }
    Ok(())
}
