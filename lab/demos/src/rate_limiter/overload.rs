//! RateLimiter demo: three times a service's capacity through Envoy, with and without admission
//! control.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use quorate_kind_clients::rate_limiter::{
    Envoy, EnvoyConfig, Load, ModelService, Protection, Summary,
};
use serde_json::{Value, json};

use super::spec::cluster;
use crate::harness::{Assertion, Harness};

const WORKERS: usize = 10;
const SERVICE_TIME: Duration = Duration::from_millis(100);
const CAPACITY: f64 = WORKERS as f64 / SERVICE_TIME.as_secs_f64();
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);
/// Each priority's path and share of the requests, highest first.
const PATHS: [(&str, f64); 3] = [("/checkout", 0.1), ("/browse", 0.4), ("/reports", 0.5)];

pub(super) fn resource() -> Value {
    let priorities = PATHS
        .map(|(path, _)| json!({ "name": path[1..], "when": [{ "key": "path", "prefix": path }] }));
    let mut resource = cluster(json!([]));
    resource["spec"]["backpressure"] =
        json!({ "services": [{ "name": "shop", "priorities": priorities }] });
    resource
}

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    harness.say(format!(
        "the service handles {CAPACITY} requests/s of {SERVICE_TIME:?} each, which the limiter is not told; clients wait for {CLIENT_TIMEOUT:?}"
    ));
    let protection = Protection::new(&harness.resource().await?, None)?;
    harness.say("without protection:");
    let [.., unprotected] = overload(harness, &protection, Vec::new()).await?;
    harness.say("with protection:");
    let [checkout, browse, reports, all] =
        overload(harness, &protection, protection.filters(None)?).await?;
    Ok(vec![
        Assertion::new(
            all.goodput > unprotected.goodput.max(0.7 * CAPACITY),
            format!(
                "the service stayed useful: goodput was {:.0}% of the capacity without protection, and {:.0}% with it",
                100.0 * unprotected.goodput / CAPACITY,
                100.0 * all.goodput / CAPACITY
            ),
        ),
        Assertion::new(
            checkout.served > browse.served.max(0.9) && browse.served > reports.served,
            format!(
                "higher priorities were served first, and {:.1}% of checkout succeeded",
                100.0 * checkout.served
            ),
        ),
        Assertion::new(
            all.shed > 0,
            format!("{} requests got a 503 instead of a timeout", all.shed),
        ),
    ])
}

/// Overloads a new service behind these filters. Returns the results of each priority, and of all.
async fn overload(
    harness: &Harness,
    protection: &Protection,
    filters: Vec<Value>,
) -> Result<[Summary; 4]> {
    let service = ModelService::start(WORKERS, SERVICE_TIME)?;
    let config = EnvoyConfig::on_loopback(service.address, protection.local_members()?);
    let envoy = Envoy::start(Command::new("envoy"), config.bootstrap(filters)).await?;
    let (calm, busy) = if harness.brief {
        (2.0, 6.0)
    } else {
        (4.0, 20.0)
    };
    harness.say(format!(
        "    {calm} s at half the capacity, then {busy} s at three times the capacity"
    ));
    let load = Load {
        gateways: vec![(envoy.address, 1.0)],
        paths: PATHS.to_vec(),
        phases: vec![(calm, CAPACITY / 2.0), (busy, 3.0 * CAPACITY)],
        timeout: CLIENT_TIMEOUT,
        attempts: 1,
    };
    let samples = load.run().await;
    harness.say("    PRIORITY  SENT/S  GOODPUT/S  SERVED  P99 MS");
    Ok([PATHS[0].0, PATHS[1].0, PATHS[2].0, ""].map(|path| {
        let summary = Summary::of(&samples, calm..calm + busy, path);
        harness.say(format!(
            "    {:<8}  {:>6.0}  {:>9.1}  {:>5.1}%  {:>6}",
            path.strip_prefix('/').unwrap_or("all"),
            summary.sent as f64 / busy,
            summary.goodput,
            100.0 * summary.served,
            summary.percentile_ms(99, 0)
        ));
        summary
    }))
}
