//! The store that the GeoStore demos run on, and a client for each of its three regions.

use std::time::Duration;

use anyhow::{Context, ensure};
use quorate_faults::NetworkPartition;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Assertion, Harness, manifest};
use crate::http::{address, request};

/// Members measure the divergence several times in this interval.
const MEASUREMENT_INTERVAL: Duration = Duration::from_secs(1);

/// Three regions of one member.
pub(super) fn resource() -> Value {
    manifest(
        "GeoStore",
        json!({ "regions": [{ "name": "eu" }, { "name": "us" }, { "name": "ap" }] }),
    )
}

/// A client of one region.
pub(super) struct Region {
    pub name: &'static str,
    url: String,
}

/// The regions `eu`, `us` and `ap`.
pub(super) async fn regions(harness: &Harness) -> anyhow::Result<[Region; 3]> {
    let resource = harness.resource().await?;
    let region = |name: &'static str| {
        let mut listed = resource["status"]["regions"]
            .as_array()
            .into_iter()
            .flatten();
        let url = listed
            .find(|it| it["name"] == name)
            .and_then(|it| it["endpoints"][0].as_str());
        let url = url
            .with_context(|| format!("region {name} has no endpoint"))?
            .to_owned();
        anyhow::Ok(Region { name, url })
    };
    Ok([region("eu")?, region("us")?, region("ap")?])
}

impl Region {
    /// The JSON document at a path.
    pub async fn get(&self, path: &str) -> anyhow::Result<Value> {
        request(&self.url, "GET", path, &Value::Null).await
    }

    /// A key's value, or `null` if it does not exist. A query may follow the key.
    pub async fn value(&self, key: &str) -> anyhow::Result<Value> {
        let mut item = self.get(&format!("/v1/keys/{key}")).await?;
        ensure!(item["status"].is_null() || item["status"] == 404, "{item}");
        Ok(item["value"].take())
    }

    /// Runs batch operations. Each must succeed.
    pub async fn write(&self, operations: &[Value]) -> anyhow::Result<()> {
        let response = request(
            &self.url,
            "POST",
            "/v1/batch",
            &json!({ "operations": operations }),
        )
        .await?;
        let results = response["results"].as_array();
        let succeeded =
            results.is_some_and(|results| results.iter().all(|it| it["error"].is_null()));
        ensure!(succeeded, "a write in {} failed: {response}", self.name);
        Ok(())
    }

    /// The highest divergence that this region knows of, in milliseconds.
    pub async fn divergence_ms(&self) -> anyhow::Result<u64> {
        let response = self.get("/divergence").await?;
        let pairs = response["pairs"].as_array().into_iter().flatten();
        let ages = pairs.filter_map(|pair| pair["ageMs"].as_u64());
        ages.max()
            .with_context(|| format!("no divergence in {response}"))
    }

    /// Drops all packets between this region and the others.
    pub fn cut_off(&self, others: [&Self; 2]) -> anyhow::Result<NetworkPartition> {
        NetworkPartition::between(
            address(&self.url)?,
            &[address(&others[0].url)?, address(&others[1].url)?],
        )
    }
}

/// Waits until every region reports no divergence, by a measurement that follows all earlier writes.
pub(super) async fn wait_converged(harness: &Harness, regions: &[Region]) -> anyhow::Result<()> {
    sleep(MEASUREMENT_INTERVAL).await;
    let converged = async || {
        for region in regions {
            let age_ms = region.divergence_ms().await?;
            ensure!(age_ms == 0, "{} reports {age_ms} ms", region.name);
        }
        Ok(Some(()))
    };
    harness.wait("the divergence is zero", converged).await
}

/// Asserts that a key has the expected value in every region. `rule` says why.
pub(super) async fn assert_value(
    regions: &[Region],
    key: &str,
    expected: &Value,
    rule: &str,
) -> anyhow::Result<Assertion> {
    let mut violations = Vec::new();
    for region in regions {
        let value = region.value(key).await?;
        if value != *expected {
            violations.push(format!("{} has {value}", region.name));
        }
    }
    Ok(Assertion::unless(
        format!("{rule}: {expected}"),
        &violations,
    ))
}
