//! Cache demo: read-through. Misses are coalesced, also while a shard is added, and stale values cover an outage of the origin.

use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;

use futures::future::try_join_all;
use quorate_net_client::redis::ClusterClient;
use serde_json::{Value, json};

use super::load::members;
use super::origin::Origin;
use crate::harness::{Assertion, Harness, manifest};

const CLIENTS: usize = 20;
const OUTAGE_READS: usize = 200;

pub(super) fn resource() -> Value {
    let origin = |prefix: &str, ttl: u32| json!({ "prefix": prefix, "url": Origin::url(), "ttlSeconds": ttl, "staleSeconds": 600 });
    manifest(
        "Cache",
        json!({ "mode": "Cluster", "shards": 3, "replicas": 0, "memory": "64Mi", "origins": [origin("product:", 600), origin("price:", 1)] }),
    )
}

async fn read(harness: &Harness, client: &mut ClusterClient, key: &str) -> anyhow::Result<i64> {
    harness
        .wait("the key is served", async || {
            Ok(client.call(&["GET", key]).await?.integer())
        })
        .await
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let origin = Origin::start()?;
    let mut assertions = vec![coalescing(harness, &origin).await?];
    assertions.extend(outage(harness, &origin).await?);
    Ok(assertions)
}

async fn coalescing(harness: &Harness, origin: &Origin) -> anyhow::Result<Assertion> {
    harness.say(format!("{CLIENTS} clients miss one new key after another, all at once, while a fourth shard is added"));
    let (addresses, is_scaled, mut keys) = (members(harness).await?, Cell::new(false), 0);
    let mut clients: Vec<_> = (0..CLIENTS)
        .map(|_| ClusterClient::new(addresses.clone()))
        .collect();
    let scale = async {
        harness.scale(4).await?;
        harness
            .wait("the new member runs", async || {
                Ok((members(harness).await?.len() == 4).then_some(()))
            })
            .await?;
        harness.wait_ready().await.map(|_| is_scaled.set(true))
    };
    let miss = async {
        while !is_scaled.get() {
            let key = format!("product:{keys}");
            try_join_all(clients.iter_mut().map(|client| read(harness, client, &key))).await?;
            keys += 1;
        }
        Ok(())
    };
    tokio::try_join!(scale, miss)?;
    let requests = origin.requests.load(Relaxed);
    harness.say(format!(
        "    {} reads of {keys} missing keys caused {requests} requests to the origin",
        keys * CLIENTS
    ));
    harness.pause(5).await;
    // A key is fetched again only if its slot moves during the request.
    Ok(Assertion::new(
        (keys..=2 * keys).contains(&requests),
        "concurrent misses of a key share one request per owner",
    ))
}

async fn outage(harness: &Harness, origin: &Origin) -> anyhow::Result<[Assertion; 3]> {
    let mut client = ClusterClient::new(members(harness).await?);
    let cached = read(harness, &mut client, "price:1").await?;
    harness.say("the origin fails, and a cached price becomes stale");
    origin.is_down.store(true, Relaxed);
    origin.version.fetch_add(1, Relaxed);
    origin.requests.store(0, Relaxed);
    harness
        .wait("the price is stale", async || {
            client.call(&["GET", "price:1"]).await?;
            Ok((origin.requests.load(Relaxed) > 0).then_some(()))
        })
        .await?;
    let mut served = 0;
    for _ in 0..OUTAGE_READS {
        served += usize::from(client.call(&["GET", "price:1"]).await?.integer() == Some(cached));
    }
    let requests = origin.requests.load(Relaxed);
    harness.say(format!("    {served} of {OUTAGE_READS} reads got the stale price, and {requests} requests reached the origin"));
    let uncached = client
        .call(&["GET", "price:2"])
        .await
        .err()
        .map(|error| error.to_string())
        .unwrap_or_default();
    harness.say(format!("    a price that is not cached: {uncached}"));
    harness.pause(10).await;

    harness.say("the origin recovers");
    origin.is_down.store(false, Relaxed);
    harness
        .wait("the new price is served", async || {
            Ok((read(harness, &mut client, "price:1").await? > cached).then_some(()))
        })
        .await?;
    harness.say("    a trial request has closed the circuit breaker, and the new price is served");
    Ok([
        Assertion::new(
            served == OUTAGE_READS,
            "stale values are served during the outage",
        ),
        Assertion::new(
            requests < OUTAGE_READS / 2,
            "the circuit breaker keeps most reads from the failing origin",
        ),
        Assertion::new(
            uncached.starts_with("ORIGINDOWN"),
            "a key that is not cached gets an error, and not a miss",
        ),
    ])
}
