//! Tests of the key-value workloads on our kinds.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_check::Budget;
use quorate_history::{Recorder, Verdict};
use quorate_lab_workloads::{Config, Endpoints, Node, default_checkers, start};
use quorate_testkit::Up;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::lab_run::run;
use crate::shell::write_documents;
use crate::test_lock::{lock_machine, quorate};

const DEADLINE: Duration = Duration::from_secs(180);
/// Enough for every type of operation to occur.
const WRITES: usize = 60;

pub(super) const WORKLOADS: &[&str] = &[
    "register",
    "counter",
    "set",
    "queue",
    "bank",
    "list-append",
    "lock",
];

#[test]
#[ignore = "slow: make soak PART=lab/faults"]
fn every_workload_is_valid_on_each_healthy_store() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let regions = json!({ "regions": [{ "name": "eu" }, { "name": "us" }] });
    let stores = [
        ("RaftCluster", json!({ "members": 1 }), WORKLOADS),
        (
            "KvStore",
            json!({ "replicas": 1, "replicationFactor": 1 }),
            WORKLOADS,
        ),
        (
            "Cache",
            json!({ "shards": 2, "sharding": "Client" }),
            WORKLOADS,
        ),
        ("GeoStore", regions, &WORKLOADS[..3]),
    ];
    let manifests = stores.each_ref().map(|(kind, spec, _)| {
        json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": { "name": "demo" }, "spec": spec })
    });
    let file = write_documents(folder.path(), &manifests)?;
    let up = Up::start(&quorate(), &folder.path().join("state"), &["-f", &file])?;
    for (kind, _, workloads) in stores {
        up.wait_ready(&kind.to_lowercase(), "demo", DEADLINE)?;
        let urls = up.endpoints(&kind.to_lowercase(), "demo")?;
        let addresses = urls.iter().filter_map(|url| url.rsplit('/').next());
        let nodes = addresses
            .map(|it| Node {
                name: it.into(),
                address: it.into(),
            })
            .collect();
        let endpoints = Endpoints {
            nodes,
            ..Endpoints::default()
        };
        for workload in workloads {
            check(&up, kind, workload, &endpoints)
                .with_context(|| format!("{workload} on {kind}"))?;
        }
    }
    Ok(())
}

fn check(up: &Up, kind: &str, workload: &str, endpoints: &Endpoints) -> Result<()> {
    let config = Config {
        system: kind.to_owned(),
        spec: Value::Null,
        workload: serde_json::from_value(json!({ "type": workload, "timeout": "60s" }))?,
        concurrency: 4,
        rate: 2000.0,
        seed: 1,
    };
    let (runtime, recorder) = (Runtime::new()?, Arc::<Recorder>::default());
    let running = runtime.block_on(start(config.clone(), endpoints.clone(), recorder.clone()))?;
    up.wait("writes are acknowledged", DEADLINE, || {
        Ok(running.has_failed() || recorder.acknowledged(0, u64::MAX).1 >= WRITES)
    })?;
    runtime.block_on(running.finish())?;
    for checker in default_checkers(&config) {
        let result = quorate_check::run(&checker, &recorder.history(), &Budget::default())?;
        ensure!(result.verdict == Verdict::Valid, "{result}");
    }
    Ok(())
}

#[test]
fn quorum_reads_see_every_quorum_write_while_a_member_is_killed() {
    let _lock = lock_machine();
    // A busy machine falls so far below the plan's rate that the verdict is `unknown`.
    let plan = include_str!("../../../examples/lab/geo-store-quorum.yaml");
    let plan = plan.replace("rate: 500", "rate: 100");
    let history = run(&plan, &["--duration", "3s"])
        .assert_verdict("valid")
        .history();
    let kill = &history.faults[0];
    for is_read in [true, false] {
        let mut during = history
            .operations
            .iter()
            .filter(|it| (kill.started..kill.ended).contains(&it.invoked));
        // The first refused connection shows that the member is down.
        during.find(|it| !it.is_ok() && it.node.as_ref() == kill.nodes.first());
        assert!(
            during.any(|it| it.is_ok() && it.is_read() == is_read),
            "the others stopped serving"
        );
    }
}
