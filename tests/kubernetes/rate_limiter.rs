//! RateLimiter scenarios on Kubernetes: a cluster under continuous load, a standalone limiter, and backpressure.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_kind_clients::rate_limiter::{Envoy, ModelService};
use quorate_testkit::Credentials;
use quorate_testkit::rate_limiter::{RateLimitWorkload, envoy, owners_as, spec};
use serde_json::json;

use crate::cache::{NAMESPACE, redis_reply};
use crate::cluster::{Cluster, run, skipped, wait};
use crate::kind_fixture::{IdleFixture, KindFixture, KindHooks};
use crate::raft_fixture::put_with_retries;
use crate::resource::Resource;
use crate::stages::in_parallel;

const KIND: &str = "ratelimiter";
const EXAMPLE: &str = "examples/rate-limiter.yaml";
/// A node is partitioned, killed and drained, and a member is paused. Each fault may lose counters.
const FAULTS: usize = 4;
const THROTTLE_ATTEMPTS: usize = 4;

/// Creates the RateLimiter, in the namespace of a Cache with the same name.
pub fn create(cluster: &Cluster) -> Result<IdleFixture> {
    let demo = Resource {
        cluster: cluster.within(NAMESPACE),
        kind: KIND,
        name: "demo",
    };
    let demo = demo.create_from_example(EXAMPLE, spec())?;
    throttle_from_pod(&demo)?;
    let hooks = KindHooks {
        program: Some("quorate-rate-limiter"),
        // The sixth member is a non-voter.
        sizes: [(6, 6), (3, 3)],
        run_own_faults: |demo| {
            let cluster = &demo.resource.cluster;
            in_parallel(vec![
                (
                    "a standalone RateLimiter",
                    Box::new(|| check_standalone(cluster)),
                ),
                ("backpressure", Box::new(|| check_backpressure(cluster))),
            ])
        },
        delete: Resource::delete_and_release_claims,
    };
    let workload = RateLimitWorkload {
        // The clients share two cores with the cluster.
        pause: Duration::from_millis(800),
        faults: FAULTS,
    };
    Ok(IdleFixture::new(demo, hooks, workload))
}

/// Takes a limit of one through the Service. When the owner is 100 ms late, a member refuses,
/// because its share is zero. The owner may still count that request, so each attempt has its key.
fn throttle_from_pod(demo: &Resource) -> Result<()> {
    let host = format!("demo-rlm-client.{NAMESPACE}.svc.cluster.local");
    for attempt in 0..THROTTLE_ATTEMPTS {
        let name = format!("asker-{attempt}");
        let throttle = ["-h", &host, "cl.throttle", &name, "0", "1", "3600"];
        let reply = redis_reply(demo, &name, &throttle, |it| it.lines().count() >= 5)?;
        if reply.ends_with("0\n1\n0\n-1\n3600\n") {
            return Ok(());
        }
        // No wait would help against a limit of zero, so that refusal has no retry time.
        ensure!(reply.contains("1\n1\n0\n-1\n"), "{reply}");
    }
    bail!("{THROTTLE_ATTEMPTS} requests were refused by local fallback")
}

/// Checks that planned membership changes lost no counter.
pub fn check_no_counter_in_doubt(demo: &KindFixture) -> Result<()> {
    if skipped("pods are asked by their addresses") {
        return Ok(());
    }
    wait("nothing that was counted is lost", || {
        for endpoint in demo.resource.served_by(3)? {
            let owners = owners_as(&demo.resource.credentials()?, "user", &endpoint)?;
            ensure!(owners.iter().all(|it| !it.is_in_doubt), "{owners:?}");
        }
        Ok(Some(()))
    })
}

/// Runs the unchanged example, with curl from outside the cluster. It scales only in mode `PerMember`.
fn check_standalone(cluster: &Cluster) -> Result<()> {
    let alone = Resource {
        cluster: cluster.clone(),
        kind: KIND,
        name: "alone",
    };
    let alone = alone.create_from_example(EXAMPLE, json!({}))?;
    let url = alone.served_by(1)?.remove(0);
    let request = r#"{"descriptor": {"remote_address": "192.0.2.1"}}"#;
    let response = alone.curl(&format!("{url}/api/v1/check"), &["--data", request])?;
    ensure!(response.contains(r#""allowed":true"#), "{response}");
    ensure!(
        alone.scale(2).is_err(),
        "two members let twice the limit through"
    );
    alone.patch(&json!({ "mode": "PerMember" }))?;
    alone.scale(2)?;
    alone.served_by(2)?;
    alone.delete_and_release_claims()?;
    alone.wait_gone()
}

/// Runs the backpressure example behind an Envoy on this machine, and sets an override.
fn check_backpressure(cluster: &Cluster) -> Result<()> {
    if skipped("pods are asked by their addresses") {
        return Ok(());
    }
    cluster.apply(&json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "policy", "namespace": cluster.namespace },
        "stringData": { "password": "sesame" },
    }))?;
    let shop = Resource {
        cluster: cluster.clone(),
        kind: KIND,
        name: "shop",
    };
    let spec = json!({ "policyApi": { "secretName": "policy" }, "rules": [{ "name": "user", "by": ["x-user"], "limit": 100 }] });
    let shop = shop.create_from_example("examples/rate-limiter/backpressure.yaml", spec)?;
    let urls = shop.served_by(3)?;
    let route = format!("{}/api/v1/policy/overrides/user/ann", urls[0]);
    let administrator = Credentials {
        password: Some("sesame".into()),
        ..shop.credentials()?
    };
    put_with_retries(
        &administrator,
        &route,
        &["--data", r#"{"limit": 0}"#],
        "200",
    )?;

    let runtime = tokio::runtime::Runtime::new()?;
    let service = runtime.block_on(async { ModelService::start(1, Duration::ZERO) })?;
    let generate = || {
        let mut command = cluster.quorate(&["envoy", "ratelimiter/shop", "-n", &cluster.namespace]);
        command.args([
            "--fail=closed",
            "--listen=127.0.0.1:0",
            "--upstream",
            &service.address.to_string(),
        ]);
        command
    };
    ensure!(run(generate())?.contains(&format!("shop-rlm-peers.{}.svc", cluster.namespace)));
    // This machine does not resolve that name.
    let mut command = generate();
    command.args(urls.iter().map(|url| url.replace("https://", "--limiter=")));
    let mut program = envoy()?;
    let password = shop.credentials()?.password;
    program.env("QUORATE_PASSWORD", password.context("no password")?);
    let gateway = runtime.block_on(Envoy::start(
        program,
        serde_saphyr::from_str(&run(command)?)?,
    ))?;
    let url = format!("http://{}/checkout", gateway.address);
    wait(
        "Envoy admits one user, and the override blocks the other",
        || {
            for (user, status) in [("x-user: bob", "ok200"), ("x-user: ann", "429")] {
                let mut get = Command::new("curl");
                get.args(["-sS", "-w", "%{http_code}", "-H", user, &url]);
                let response = run(get)?;
                ensure!(response == status, "{user}: {response}");
            }
            Ok((shop.resource()?["status"]["overrides"][0]["tenant"] == "ann").then_some(()))
        },
    )?;
    shop.delete_and_release_claims()?;
    shop.wait_gone()
}
