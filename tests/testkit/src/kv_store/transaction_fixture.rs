//! A KvStore in the release fixtures whose member was killed during transfers between ranges.

use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::fixture::dynamodb;
use crate::command::curl;
use crate::fixture_case::{Case, DEADLINE, OpenWork};
use crate::{Up, signal};

const ACCOUNTS: usize = 48;
const CLIENTS: usize = 12;
const BALANCE: i64 = 1000;

pub(crate) fn case() -> Case {
    Case {
        kind: "KvStore",
        name: "open",
        binaries: &["quorate-kv-store"],
        spec: json!({
            "replicas": 1, "replicationFactor": 1, "ranges": { "splitBytes": 4096, "mergeBytes": 0 },
        }),
        write,
        read,
        read_restorable: Some(read),
        may_gain_fields: false,
        open_work: Some(OpenWork {
            interrupt: Some(kill_during_transfers),
            finish: transfer_between_all,
            finish_restored: transfer_between_all,
        }),
    }
}

fn key(account: usize) -> Value {
    json!({ "S": format!("account-{account:02}") })
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let table = json!({
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
    });
    dynamodb(up, case, "CreateTable", table)?;
    for account in 0..ACCOUNTS {
        let item = json!({
            "id": key(account), "balance": { "N": BALANCE.to_string() }, "padding": { "S": "x".repeat(300) },
        });
        dynamodb(up, case, "PutItem", json!({ "Item": item }))?;
    }
    up.wait("the ranges split", DEADLINE, || {
        Ok(up.get(case.kind, case.name)?["status"]["ranges"].as_u64() > Some(4))
    })
}

/// Moves 1 from every other account to the next, in one transaction.
fn transfer(url: &str, accounts: impl Iterator<Item = usize>) -> Result<()> {
    let update = |(account, change)| {
        json!({ "Update": {
            "TableName": "orders", "Key": { "id": key(account) },
            "UpdateExpression": "ADD balance :change",
            "ExpressionAttributeValues": { ":change": { "N": change } },
        } })
    };
    let updates: Vec<_> = accounts
        .zip(["-1", "1"].into_iter().cycle())
        .map(update)
        .collect();
    curl(&[
        "-Hcontent-type: application/x-amz-json-1.0",
        "-Hx-amz-target: DynamoDB_20120810.TransactWriteItems",
        &format!("-d{}", json!({ "TransactItems": updates })),
        url,
    ])
    .map(drop)
}

fn url(up: &Up, case: &Case) -> Result<String> {
    let resource = up.get(case.kind, case.name)?;
    let url = resource["status"]["endpoints"]["dynamodb"][0].as_str();
    Ok(url.context("no DynamoDB endpoint")?.to_owned())
}

/// A clean stop would finish the transactions.
fn kill_during_transfers(up: &Up, case: &Case) -> Result<()> {
    let url = url(up, case)?;
    let members = up.members()?;
    let member = members.iter().find(|it| it.name == "open-kvs-0");
    let pid = member.context("no member")?.pid;
    let committed = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for client in 0..CLIENTS {
            let (url, committed) = (&url, &committed);
            scope.spawn(move || {
                while transfer(url, (client..ACCOUNTS).step_by(CLIENTS)).is_ok() {
                    committed.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let is_busy = || Ok(committed.load(Ordering::Relaxed) > 2 * CLIENTS);
        let busy = up.wait("transfers commit", DEADLINE, is_busy);
        signal(pid, Signal::KILL)?;
        busy
    })
}

/// The balances depend on the moment of the kill, and their sum does not.
fn read(up: &Up, case: &Case) -> Result<Value> {
    let page = dynamodb(up, case, "Scan", json!({ "ConsistentRead": true }))?;
    let items = page["Items"].as_array().context("no items")?;
    let mut sum = 0;
    for item in items {
        sum += item["balance"]["N"]
            .as_str()
            .context("no balance")?
            .parse::<i64>()?;
    }
    Ok(json!({ "accounts": items.len(), "sum": sum }))
}

/// It commits only if no interrupted transaction still holds a lock.
fn transfer_between_all(up: &Up, case: &Case) -> Result<()> {
    let before = read(up, case)?;
    let url = url(up, case)?;
    up.wait("a transfer between all accounts commits", DEADLINE, || {
        transfer(&url, 0..ACCOUNTS).map(|()| true)
    })?;
    let after = read(up, case)?;
    ensure!(after == before, "{after} was {before}");
    Ok(())
}
