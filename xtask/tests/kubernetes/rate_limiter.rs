//! RateLimiter scenarios on Kubernetes: a cluster under continuous load, and a standalone limiter.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_world::rate_limiter::{RateLimitWorkload, owners, spec};
use serde_json::json;

use crate::cache::{NAMESPACE, a_pod_hears};
use crate::cluster::{Cluster, skipped, wait};
use crate::demo::curl;
use crate::resident::{Resident, Ways};
use crate::resource::Resource;

const KIND: &str = "ratelimiter";
const EXAMPLE: &str = "examples/rate-limiter.yaml";
/// A node is partitioned, killed and drained, and a member is paused. Each fault may lose counters.
const FAULTS: usize = 4;

/// Creates the RateLimiter, in the namespace of a Cache with the same name, and starts its clients.
pub fn begin(cluster: &Cluster) -> Result<Resident> {
    let demo = Resource {
        cluster: cluster.within(NAMESPACE),
        kind: KIND,
        name: "demo",
    };
    let demo = demo.of_example(EXAMPLE, spec())?;
    let host = format!("demo-rlm-client.{NAMESPACE}.svc.cluster.local");
    let throttle = ["-h", &host, "cl.throttle", "somebody", "0", "1", "3600"];
    a_pod_hears(&demo.cluster, "asker", &throttle, "0\n1\n0\n-1\n3600\n")?;
    let ways = Ways {
        program: "quorate-rate-limiter",
        // The sixth member is a non-voter.
        sizes: [(6, 6), (3, 3)],
        suffer: |demo| one_by_itself_scales_where_that_is_asked_for(&demo.resource.cluster),
        delete: Resource::delete,
    };
    let questions = RateLimitWorkload {
        // The clients share two cores with the cluster.
        pause: Duration::from_millis(200),
        faults: FAULTS,
    };
    Resident::begin(demo, ways, questions)
}

/// Checks that planned membership changes lost no counter.
pub fn nothing_is_in_doubt(demo: &Resident) -> Result<()> {
    if skipped("pods are asked by their addresses") {
        return Ok(());
    }
    wait("nothing that was counted is lost", || {
        for endpoint in demo.resource.served_by(3)? {
            let owners = owners("user", &endpoint)?;
            ensure!(owners.iter().all(|it| !it.is_in_doubt), "{owners:?}");
        }
        Ok(Some(()))
    })
}

/// Runs the unchanged example, with curl from outside the cluster. It scales only in mode `PerMember`.
fn one_by_itself_scales_where_that_is_asked_for(cluster: &Cluster) -> Result<()> {
    let alone = Resource {
        cluster: cluster.clone(),
        kind: KIND,
        name: "alone",
    };
    let alone = alone.of_example(EXAMPLE, json!({}))?;
    let url = alone.served_by(1)?.remove(0);
    let question = r#"{"descriptor": {"remote_address": "192.0.2.1"}}"#;
    let answer = curl(&["--data", question, &format!("{url}/api/v1/check")])?;
    ensure!(answer.contains(r#""allowed":true"#), "{answer}");
    ensure!(
        alone.scale(2).is_err(),
        "two members let twice the limit through"
    );
    alone.patch(&json!({ "mode": "PerMember" }))?;
    alone.scale(2)?;
    alone.served_by(2)?;
    alone.delete()?;
    alone.wait_gone()
}
