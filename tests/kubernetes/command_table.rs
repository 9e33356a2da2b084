//! Runs the command table through `kubectl quorate`, and checks the errors of a user with few
//! permissions.

use anyhow::Result;
use serde_json::json;

use crate::cluster::{Cluster, wait};
use crate::commands::runner::Row::{self, Fails, Prints};
use crate::commands::runner::Runner;
use crate::commands::table;
use crate::install::{SYSTEM, Tier};
use crate::stages::{Scenario, in_parallel};

/// Each row runs as a ServiceAccount, in the namespace of its context.
const RESTRICTED: &[Row] = &[
    Prints("quorate get $R", "demo"),
    Prints("quorate describe $R", "demo-rcl-0"),
    Prints(
        "quorate status $R --timeout 1m 2>&1",
        "missing permission: *pods/portforward",
    ),
    Prints(
        "quorate status $R --timeout 1m",
        "Lease: missing permission: get leases",
    ),
    Prints(
        "quorate status $R --timeout 1m -o json",
        r#""warnings": []"#,
    ),
    Fails(
        "quorate get $R -n default",
        "missing permission: get raftclusters*in namespace default",
    ),
    Fails("quorate get secrets", "missing permission: list secrets"),
    Fails("quorate logs $R", "missing permission: get pods/log"),
    Fails(
        "quorate rollout restart $R",
        "missing permission: patch raftclusters",
    ),
    Fails("live_manifest | quorate plan -f -", "missing permission: "),
    Fails("quorate kv get key", "missing permission: get secrets"),
    Fails(
        "QUORATE_KV_PASSWORD=any quorate kv get key",
        "missing permission: *pods/portforward",
    ),
    Fails(
        "quorate connect $R",
        "missing permission: *pods/portforward",
    ),
    Fails("quorate up", "does not apply to Kubernetes"),
];

fn runner(cluster: &Cluster) -> Runner {
    Runner {
        cli: format!("kubectl quorate -n {}", cluster.namespace),
        environment: cluster.environment(),
    }
}

/// Runs the rows for the resource `demo` of this kind.
pub fn check_running(cluster: &Cluster, kind: &str) -> Result<()> {
    runner(cluster).run(&format!("{kind}/demo"), table::of_running(kind))
}

/// Runs the rows that create their own resources, in an empty namespace. Only the soak has Chaos Mesh.
pub fn check_lifecycles(cluster: &Cluster, tier: Tier) -> Result<()> {
    cluster.apply(&json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "backups" },
        "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } },
        },
    }))?;
    let runner = &runner(cluster);
    let scenarios = table::LIFECYCLES.map(|(resource, rows)| -> Scenario<'_> {
        let rows = rows
            .iter()
            .filter(move |(Prints(script, _) | Fails(script, _))| {
                tier == Tier::Soak || !script.contains("chaos run")
            });
        (resource, Box::new(move || runner.run(resource, rows)))
    });
    in_parallel(scenarios.into())
}

/// Uses the RaftCluster `demo` as a user who may only read it, pods and ConfigMaps.
pub fn check_restricted_user(cluster: &Cluster) -> Result<()> {
    let namespace = &cluster.namespace;
    let kubectl = |line: &str| cluster.kubectl(&Vec::from_iter(line.split(' ')));
    kubectl("create serviceaccount viewer")?;
    kubectl("create role viewer --verb=get,list --resource=raftclusters,pods,configmaps")?;
    kubectl(&format!(
        "create rolebinding viewer --role=viewer --serviceaccount={namespace}:viewer"
    ))?;
    let token = kubectl("create token viewer")?;
    let server = kubectl("config view --minify -o jsonpath={.clusters[0].name}")?;
    let context = json!({ "cluster": server, "user": "viewer", "namespace": namespace });
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config",
        "users": [{ "name": "viewer", "user": { "token": token.trim() } }],
        "contexts": [{ "name": "viewer", "context": context }],
    });
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, kubeconfig.to_string())?;
    let files = std::env::join_paths([cluster.kubeconfig.as_path(), file.path()])?;
    let runner = Runner {
        cli: "kubectl quorate --context viewer".into(),
        environment: [cluster.environment(), vec![("KUBECONFIG".into(), files)]].concat(),
    };
    runner.run("raftcluster/demo", RESTRICTED)
}

/// Stops the operator for good. The status of the RaftCluster `demo` then warns of that.
pub fn check_without_operator(cluster: &Cluster) -> Result<()> {
    const ROWS: &[Row] = &[
        Prints("quorate status $R --timeout 1m", "no operator runs*Memory:"),
        Prints("quorate status --timeout 1m 2>&1", "no operator runs"),
    ];
    let scale = ["scale", "deployment", "quorate-operator", "--replicas=0"];
    cluster.within(SYSTEM).kubectl(&scale)?;
    wait("status says that no operator runs", || {
        runner(cluster).run("raftcluster/demo", ROWS).map(Some)
    })
}
