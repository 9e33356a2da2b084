//! Tests the HTTP API and `quorate kv` on several ranges.

use anyhow::{Context, Result, ensure};
use quorate_kind_clients::kv::decode;
use quorate_net_client::http::escape;
use serde_json::{Value, json};

use super::client::{Client, admin, encode, fill, small_ranges};
use crate::local_host::{DEADLINE, LocalHost};

#[test]
fn every_route_works_across_ranges() -> Result<()> {
    let (host, mut spec) = (LocalHost::start("KvStore")?, small_ranges());
    spec["tables"] = json!([{ "name": "locks", "writes": "Strong" }]);
    host.create(spec)?;
    let clients = Client::all(&host)?;
    let expiring = ["brief?table=locks", "brief?consistency=eventual"];
    for key in expiring {
        clients[0].put(&format!("{key}&ttl=1"), "v")?;
    }
    let keys = fill(&host, &clients[0])?;
    scans(&clients[1], &keys).context("scans")?;
    batches(&clients[2]).context("batches")?;
    eventual_writes(&clients).context("eventual writes")?;
    admin_routes(&host).context("admin routes")?;
    command(&host).context("quorate kv")?;
    for key in expiring {
        host.up.wait("the key expires", DEADLINE, || {
            clients[1]
                .expect(404, &format!("GET /kv/{key}"), &[], "")
                .map(|_| true)
        })?;
    }
    clients[1].put("brief?table=locks&if-version=0", "v")?;

    let (key, value) = ("z".repeat(4096), "v".repeat(1 << 20));
    clients[0].put(&key, &value)?;
    ensure!(clients[1].get(&key)? == value);
    host.up.ensure_no_restarts()
}

fn scans(client: &Client, keys: &[String]) -> Result<()> {
    for level in ["strong", "eventual&r=3"] {
        for (reverse, bound) in [(false, "start"), (true, "end")] {
            let query = format!("prefix=k&limit=7&consistency={level}&reverse={reverse}");
            let (mut found, mut next) = (Vec::new(), String::new());
            loop {
                let page = client.json(
                    200,
                    &format!("GET /kv?{query}&{bound}={next}"),
                    &Value::Null,
                )?;
                for entry in page["entries"].as_array().context("no entries")? {
                    found.push(String::from_utf8(decode(&entry["key"])?)?);
                }
                next = escape(decode(&page["next"])?);
                if next.is_empty() || found.len() > keys.len() {
                    break;
                }
            }
            if reverse {
                found.reverse();
            }
            ensure!(found == keys, "{query}: {found:?}");
        }
    }
    Ok(())
}

fn batches(client: &Client) -> Result<()> {
    let keys = ["k00", "k59"].map(encode);
    let read = || {
        anyhow::Ok(client.json(200, "POST /kv:read", &json!({ "keys": keys }))?["entries"].take())
    };
    let before = read()?;
    let mut batch = json!({
        "conditions": [
            { "key": keys[0], "version": before[0]["version"] },
            { "key": keys[1], "version": 0 },
        ],
        "operations": [
            { "delete": { "key": keys[0] } },
            { "put": { "key": keys[1], "value": encode("new") } },
        ],
    });
    ensure!(client.json(412, "POST /kv:batch", &batch)?["field"] == "conditions[1]");
    ensure!(read()? == before, "a refused batch changed a key");
    batch["conditions"][1]["version"] = before[1]["version"].clone();
    let (written, after) = (client.json(200, "POST /kv:batch", &batch)?, read()?);
    ensure!(
        after[0]["value"] == encode("new") && after[0]["version"] == written["version"],
        "{after}"
    );
    Ok(())
}

fn eventual_writes(clients: &[Client]) -> Result<()> {
    clients[0].put("theme?consistency=eventual&w=1", "dark")?;
    let read = clients[1].expect(200, "GET /kv/theme?consistency=eventual&r=3", &[], "")?;
    let context = [(
        "quorate-context",
        read.headers()["quorate-context"].to_str()?,
    )];
    clients[1].expect(204, "PUT /kv/theme?consistency=eventual", &context, "light")?;
    ensure!(clients[2].get("theme")? == "light");
    clients[2].expect(204, "DELETE /kv/theme?consistency=eventual", &[], "")?;
    clients[0]
        .expect(404, "GET /kv/theme?consistency=eventual", &[], "")
        .map(drop)
}

fn admin_routes(host: &LocalHost) -> Result<()> {
    host.up
        .wait("the ranges cover the keyspace", DEADLINE, || {
            let response = admin(host, 200, "GET /admin/ranges")?;
            let mut covered = &json!("/min");
            for range in response["ranges"].as_array().context("no ranges")? {
                ensure!(
                    range["start"] == *covered && range["replicas"][2] == "demo-kvs-2",
                    "{range}"
                );
                covered = &range["end"];
            }
            Ok(covered == "/max")
        })?;
    admin(host, 202, "POST /admin/repairs")?;
    host.up.wait("no write is pending", DEADLINE, || {
        Ok(admin(host, 200, "GET /admin/repairs")?["pendingWrites"] == 0)
    })
}

fn command(host: &LocalHost) -> Result<()> {
    let acquire = "quorate kv put leader me --table locks --if-version 0 --ttl 3600";
    let version: u64 = host.sh(acquire)?.parse()?;
    host.fails(acquire, &format!("has version {version}"))?;
    host.fails("quorate kv get leader --stale", "does not exist")?;
    let list = format!(
        "quorate kv --at {} list l --table locks",
        host.endpoints()?[1]
    );
    ensure!(host.sh(&list)? == format!("{version}\tleader\tme"));
    host.sh(&format!(
        "quorate kv delete leader --table locks --if-version {version}"
    ))?;
    ensure!(host.sh(acquire)?.parse::<u64>()? > version);
    host.fails(
        "quorate kv put a b --table locks --consistency eventual",
        "only strong writes",
    )?;
    host.fails(
        "quorate kv get a --consistency eventual --quorum 4",
        "1 to 3",
    )?;
    host.fails("quorate kv watch", "no watches")
}
