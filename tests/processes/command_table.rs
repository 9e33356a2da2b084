//! Runs the command table between `quorate up -d` and `quorate down`.

use anyhow::{Context, Result};
use serde_json::json;

use crate::commands::runner::Row::{Fails, Prints};
use crate::commands::runner::Runner;
use crate::commands::table;
use crate::shell::write_documents;
use crate::test_lock::{lock_machine, quorate};

#[test]
fn every_command_works_locally() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let pool = json!({ "name": "worker", "minReplicas": 1, "capacity": { "cpu": "1" } });
    let tenants = json!([{ "name": "default" }, { "name": "team" }]);
    let specs = [
        ("RaftCluster", json!({})),
        (
            "Cache",
            json!({ "mode": "Cluster", "shards": 3, "replicas": 0, "memory": "64Mi" }),
        ),
        ("RateLimiter", json!({})),
        ("CommitLog", json!({ "brokers": 3 })),
        ("GeoStore", json!({ "regions": [{ "name": "eu" }] })),
        (
            "JobQueue",
            json!({ "replicas": 1, "workerPools": [pool], "tenants": tenants }),
        ),
    ];
    let documents = specs.each_ref().map(|(kind, spec)| {
        json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": kind,
            "metadata": { "name": "demo", "namespace": "team" }, "spec": spec,
        })
    });
    let program = quorate();
    let bin = program.parent().context("no parent folder")?.display();
    let path = format!("{bin}:{}", std::env::var("PATH")?);
    let runner = |cli: &str| Runner {
        cli: cli.into(),
        environment: vec![
            ("PATH".into(), path.clone().into()),
            (
                "QUORATE_STATE_DIR".into(),
                folder.path().join("state").into(),
            ),
        ],
    };
    let manifest = write_documents(folder.path(), &documents)?;
    let up = [
        Prints(
            "quorate up -d --timeout 3m -f - <$R",
            "is ready after*quorate down",
        ),
        Prints("quorate get quorate -n team -o name | wc -l", "6"),
    ];
    let down = [
        Prints("quorate down", "stopped"),
        Fails("quorate get pods", "quorate up*-k"),
    ];
    let result = runner("quorate").run(&manifest, &up).and_then(|()| {
        std::thread::scope(|scope| {
            let lifecycles = table::LIFECYCLES
                .map(|(resource, rows)| scope.spawn(move || runner("quorate").run(resource, rows)));
            for kind in specs.map(|(kind, _)| kind.to_lowercase()) {
                runner("quorate -n team").run(&format!("{kind}/demo"), table::of_running(&kind))?;
            }
            lifecycles.into_iter().try_for_each(|it| it.join().unwrap())
        })
    });
    result.and(runner("quorate").run(&manifest, &down))
}
