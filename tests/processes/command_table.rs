//! Runs the command table between `quorate up -d` and `quorate down`.

use anyhow::{Context, Result};
use quorate_testkit::stream_processor::COUNTING_SQL;
use serde_json::{Value, json};

use crate::commands::runner::Row::{self, Fails, Prints};
use crate::commands::runner::Runner;
use crate::commands::table;
use crate::shell::write_documents;
use crate::test_lock::{lock_machine, quorate};

const UP: &[Row] = &[Prints(
    "quorate up -d --timeout 3m -f - <$MANIFEST",
    "is ready after*quorate down",
)];

const DOWN: &[Row] = &[
    Prints("quorate down", "stopped"),
    Fails("quorate get pods", "quorate up*-k"),
];

/// Each kind has its own `up`. On a busy machine, one unoptimised `up` with all kinds misses its
/// probes' deadlines.
#[test]
fn every_command_works_locally() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS, KCAT);
    let _lock = lock_machine();
    let [store, canary] = table::LIFECYCLES;
    let cache = json!({ "mode": "Cluster", "shards": 3, "replicas": 0, "memory": "64Mi" });
    let job_queue = json!({
        "replicas": 1, "tenants": [{ "name": "default" }, { "name": "team" }],
        "workerPools": [{ "name": "worker", "shared": true, "minReplicas": 1, "capacity": { "cpu": "1" } }],
    });
    std::thread::scope(|scope| {
        let threads = [
            scope.spawn(|| {
                check("RateLimiter", json!({}), Some(canary))?;
                check("KvStore", json!({}), None)?;
                check(
                    "StreamProcessor",
                    json!({ "replicas": 1, "sql": COUNTING_SQL }),
                    None,
                )
            }),
            scope.spawn(|| {
                check(
                    "GeoStore",
                    json!({ "regions": [{ "name": "eu" }] }),
                    Some(store),
                )?;
                check("JobQueue", job_queue, None)
            }),
            scope.spawn(|| {
                check("RaftCluster", json!({}), None)?;
                check("Cache", cache, None)?;
                check("CommitLog", json!({ "brokers": 3 }), None)
            }),
        ];
        threads.into_iter().try_for_each(|it| it.join().unwrap())
    })
}

/// Runs the rows of one kind, and then `lifecycle` under the same `up`.
fn check(kind: &str, spec: Value, lifecycle: Option<(&str, &[Row])>) -> Result<()> {
    let (folder, program) = (tempfile::tempdir()?, quorate());
    let document = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": kind,
        "metadata": { "name": "demo", "namespace": "team" }, "spec": spec,
    });
    let manifest = write_documents(folder.path(), &[document])?;
    let bin = program.parent().context("no parent folder")?.display();
    let path = format!("{bin}:{}", std::env::var("PATH")?);
    let state = folder.path().join("state");
    let [plain, in_namespace] = ["quorate", "quorate -n team"].map(|cli| Runner {
        cli: cli.into(),
        environment: vec![
            ("PATH".into(), path.clone().into()),
            ("QUORATE_STATE_DIR".into(), state.clone().into()),
            ("MANIFEST".into(), manifest.clone().into()),
        ],
    });
    let kind = kind.to_lowercase();
    let demo = format!("{kind}/demo");
    let result = plain.run(&demo, UP).and_then(|()| {
        in_namespace.run(&demo, table::of_running(&kind))?;
        lifecycle.map_or(Ok(()), |(resource, rows)| in_namespace.run(resource, rows))
    });
    result.and(plain.run(&demo, DOWN))
}
