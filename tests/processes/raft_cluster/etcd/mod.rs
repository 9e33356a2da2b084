//! The etcd API with real clients and applications. The scenarios are the scripts in this folder.

mod api;

use std::path::PathBuf;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::known_failures::{SuiteResult, check_both};
use crate::local_host::LocalHost;
use crate::shell::{cached, run};
use crate::test_lock::{lock_machine, quorate};

const SOURCES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/processes/raft_cluster/etcd"
);
const ETCD: &str = "etcd-3.7.5";
const STORAGE_TESTS: &str = "kubernetes-storage-tests-0.34.4";

fn install(tool: &str) -> Result<PathBuf> {
    cached(tool, &format!("bash '{SOURCES}/install.sh' {tool}"))
}

/// Runs a script in a tool's folder. It sees only loopback and its own processes.
fn run_script(tool: &str, script: &str, variables: &[(&str, &str)]) -> Result<String> {
    let (folder, etcd) = (install(tool)?, install(ETCD)?);
    let (_lock, scratch) = (lock_machine(), tempfile::tempdir()?);
    let command = format!(
        r#"SOURCES='{SOURCES}' TMPDIR='{}' PATH='{}:{}':$PATH \
           timeout -s KILL 2400 unshare --net --pid --mount-proc --kill-child \
           bash -c 'ip link set lo up && bash "$SOURCES"/{script}; exit'"#,
        scratch.path().display(),
        quorate().with_file_name("").display(),
        etcd.display(),
    );
    run(&folder, &command, variables)
}

fn scenario(tool: &str, script: &str) -> Result<()> {
    print!("{}", run_script(tool, script, &[])?);
    Ok(())
}

/// Checks that both servers run the same number of tests, and fail only those in `known`.
fn suite(tool: &str, name: &str, known: &str) -> Result<()> {
    let on = |server| {
        let printed = run_script(tool, &format!("suite.sh {name}"), &[("SERVER", server)]);
        printed.map(|printed| SuiteResult::parse(&printed, "PASSED ", "FAILED "))
    };
    println!("{name}: the logs are in {}", install(tool)?.display());
    let (ours, etcd) = (on("quorate")?, on("etcd")?);
    check_both(name, known, &ours, ("etcd", &etcd))?;
    let [ours, etcd] = [ours, etcd].map(|it| it.passed + it.failed.len());
    ensure!(ours == etcd, "{ours} tests ran, but {etcd} on etcd");
    Ok(())
}

#[test]
fn keys_and_ttls_are_imported_through_connect() -> Result<()> {
    let host = LocalHost::start("RaftCluster")?;
    host.apply_document(json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
        "metadata": { "name": "source" }, "spec": { "members": 1, "etcd": {} },
    }))?;
    host.create(json!({ "members": 1 }))?;
    ensure!(host.resource()?["status"]["endpoints"]["etcd"].is_null());
    host.sh("quorate wait raftcluster/source --for=condition=Ready --timeout=2m; quorate kv --of source put a x")?;
    let revision = host.sh("quorate kv --of source put b y --ttl 3600")?;

    let url = host.endpoints()?.remove(0);
    let import = format!(
        "quorate connect raftcluster/source -- sh -c 'quorate kv --at {url} import --idle 0 --from $ETCDCTL_ENDPOINTS'"
    );
    let log = host.folder.path().join("import.log");
    ensure!(host.sh(&format!("{import} 2>'{}'", log.display()))? == revision);
    ensure!(std::fs::read_to_string(log)?.contains("verified 2 keys"));
    ensure!(
        host.sh(&format!("quorate kv --at {url} list"))?
            == host.sh("quorate kv --of source list")?
    );
    host.sh(&format!("curl -fsSi {url}/kv/b | grep '^quorate-ttl: 3'"))?;
    host.fails(&import, "empty")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn the_storage_tests_of_kubernetes_pass() -> Result<()> {
    suite(STORAGE_TESTS, "etcd3", "")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn the_watch_cache_tests_of_kubernetes_pass() -> Result<()> {
    suite(STORAGE_TESTS, "cacher", "")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn the_rust_clients_tests_pass() -> Result<()> {
    suite("rust-etcd-client-0.21.1", "rust", "")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn the_python_clients_tests_pass() -> Result<()> {
    suite("python-etcd3-0.12.0", "python", include_str!("python.txt"))
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn patroni_keeps_its_primary_through_an_upgrade_and_fails_over() -> Result<()> {
    scenario("patroni-5.0.0", "patroni.sh")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn a_running_etcd_is_imported() -> Result<()> {
    scenario(ETCD, "import.sh")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn etcds_alerts_fire_and_its_dashboard_has_values() -> Result<()> {
    scenario("etcd-mixin-3.7.5", "alerts.sh")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn space_returns_and_the_alarm_clears_itself() -> Result<()> {
    scenario(ETCD, "space.sh")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn slow_watchers_and_huge_ranges_cost_bounded_memory() -> Result<()> {
    scenario(ETCD, "memory.sh")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn a_stalled_leader_expires_no_live_lease() -> Result<()> {
    scenario(ETCD, "stalled_leader.sh")
}

#[test]
#[ignore = "takes ten minutes: make soak PART=clients/etcd"]
fn the_etcd_workloads_are_valid_under_every_fault() {
    let _lock = lock_machine();
    for workload in ["register", "lock", "watch"] {
        let plan = include_str!("every_fault.yaml").replace("WORKLOAD", workload);
        crate::lab::run(&plan, &[]).assert_verdict("valid");
    }
}
