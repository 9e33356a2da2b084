//! Tests of the DynamoDB API with boto3.

mod fixture;
mod streams;
mod suites;

use std::process::Command;

use anyhow::{Result, ensure};
use quorate_testkit::kv_store::{Migration, boto3_path, check_with_boto3};
use serde_json::json;

use super::client::{small_ranges, wait_status};
use crate::local_host::{DEADLINE, LocalHost};
use crate::namespace::isolated;
use fixture::{Clients, endpoints, start_with_auth};

#[test]
fn boto3_uses_the_example() -> Result<()> {
    quorate_requirements::require!(PIP);
    let host = LocalHost::start("KvStore")?;
    host.sh("quorate example kvstore | quorate apply -f -")?;
    host.up.wait_ready(host.kind, "demo", DEADLINE)?;
    let url = endpoints(&host)?.remove(0);
    for (options, expected) in [
        ("", "healthy"),
        ("-HHost:elsewhere", "#AccessDeniedException"),
        ("-HContent-Encoding:gzip -d{}", "#ValidationException"),
        ("-XPUT", "#UnknownOperationException"),
        ("--request-target /other", "#UnknownOperationException"),
    ] {
        let response = host.sh(&format!("curl -sS {options} {url}"))?;
        ensure!(response.contains(expected), "{options}: {response}");
    }
    check_with_boto3(&url)
}

fn scenarios(clients: &Clients, names: &str) -> Result<()> {
    let command = format!(r#"PYTHONPATH=. python3 "$SOURCES/scenarios.py" {names}"#);
    clients.run(boto3_path()?.as_ref(), &command).map(drop)
}

/// Creates the accounts, and waits until they span several ranges.
fn start_bank() -> Result<(LocalHost, Clients)> {
    let (host, clients) = start_with_auth(small_ranges())?;
    scenarios(&clients, "open_accounts")?;
    wait_status(&host, "the ranges split", |status| {
        status["ranges"].as_u64() >= Some(4)
    })?;
    Ok((host, clients))
}

#[test]
fn signed_transactions_span_ranges_and_contended_items_queue() -> Result<()> {
    quorate_requirements::require!(PIP);
    let (host, clients) = start_bank()?;
    scenarios(&clients, "authentication contention transfers")?;
    host.up.ensure_no_restarts()
}

#[test]
#[ignore = "takes a minute: make soak PART=clients/dynamodb"]
fn transactions_apply_once_while_members_are_killed() -> Result<()> {
    let (host, clients) = start_bank()?;
    let members = host.up.members()?;
    for victim in members.chunks(1) {
        scenarios(&clients, &format!("transfers --kill {}", victim[0].pid))?;
        host.up.wait_restarted(victim, DEADLINE)?;
        host.up.wait_ready(host.kind, "demo", DEADLINE)?;
    }
    Ok(())
}

#[test]
#[ignore = "waits for background jobs: make soak PART=clients/dynamodb"]
fn backfills_and_the_largest_requests_complete() -> Result<()> {
    let (host, clients) = start_with_auth(json!({ "ranges": { "splitBytes": 4 << 20 } }))?;
    scenarios(&clients, "backfill largest_requests most_indexes")?;
    host.up.ensure_no_restarts()
}

#[test]
#[ignore = "installs OpenTofu, and needs root: make soak PART=clients/dynamodb"]
fn an_application_moves_in_with_its_definition_data_and_stream() -> Result<()> {
    quorate_requirements::require!(PIP, MICROMAMBA);
    let migration = Migration::install()?;
    isolated(|| {
        let host = LocalHost::start("KvStore")?;
        host.create(Migration::spec())?;
        let members = host.up.members()?.into_iter();
        let processes = members.map(|it| (it.name, it.pid)).collect();
        let mut quorate = Command::new(crate::test_lock::quorate());
        quorate.env("QUORATE_STATE_DIR", host.folder.path().join("state"));
        migration.run(
            &host.resource()?,
            &host.endpoints()?[0],
            &processes,
            &quorate,
        )
    })
}
