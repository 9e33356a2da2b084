//! Runs the shell blocks of the pages in `docs/guides`, with the runner of the quick starts.
//!
//! `connect.md` runs in the Kubernetes tests. The guides for Redis, DynamoDB and change data capture run with their kinds' tests.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use quorate_testkit::commit_log::Kafka;
use quorate_testkit::maven_libraries;

use crate::quick_starts::{run, user_path};
use crate::shell::{self, cached};
use crate::test_lock::{lock_machine, quorate};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const ETCD: &str = "etcd-3.7.5";
const ETCD_HOST: &str = "127.0.78.30";

fn page(name: &str) -> Result<String> {
    Ok(fs::read_to_string(format!("{ROOT}/docs/guides/{name}.md"))?)
}

/// Replaces a placeholder, and fails if the page no longer has it.
fn replace(page: &str, placeholder: &str, value: &str) -> Result<String> {
    ensure!(page.contains(placeholder), "the page has no {placeholder}");
    Ok(page.replace(placeholder, value))
}

/// Runs a page with the programs of the folder `tools` on its PATH.
fn run_with(page: &str, tools: Option<&Path>) -> Result<()> {
    let mut path = user_path(quorate().parent().context("no parent folder")?);
    if let Some(tools) = tools {
        path.push(":");
        path.push(tools);
    }
    run(page, &path)
}

fn run_guide(name: &str) -> Result<()> {
    let _lock = lock_machine();
    run_with(&page(name)?, None)
}

#[test]
fn a_cache_is_sized() -> Result<()> {
    run_guide("size")
}

#[test]
#[ignore = "make soak PART=processes/guides"]
fn a_cache_is_secured() -> Result<()> {
    run_guide("secure")
}

#[test]
#[ignore = "make soak PART=processes/guides"]
fn a_deleted_key_is_restored() -> Result<()> {
    run_guide("back-up")
}

#[test]
#[ignore = "make soak PART=processes/guides"]
fn an_upgrade_is_rehearsed() -> Result<()> {
    run_guide("upgrade")
}

#[test]
#[ignore = "make soak PART=processes/guides"]
fn one_canary_is_promoted_and_another_rolled_back() -> Result<()> {
    run_guide("canary")
}

#[test]
#[ignore = "make soak PART=processes/guides"]
fn the_error_budget_is_shown() -> Result<()> {
    quorate_requirements::require!(PROMETHEUS);
    let _lock = lock_machine();
    let prometheus = shell::run(Path::new(ROOT), "command -v prometheus", &[])?;
    run_with(&page("watch-slos")?, Path::new(prometheus.trim()).parent())
}

#[test]
#[ignore = "make soak PART=processes/guides"]
fn a_cluster_recovers_from_an_experiment() -> Result<()> {
    const FILE: &str = "chaos-mesh/raft-cluster/no-quorum.yaml";
    let _lock = lock_machine();
    let page = page("chaos")?;
    let experiment = fs::read_to_string(format!("{ROOT}/{FILE}"))?;
    ensure!(page.contains(&experiment), "the page differs from {FILE}");
    run_with(&replace(&page, FILE, &format!("{ROOT}/{FILE}"))?, None)
}

#[test]
#[ignore = "make soak PART=processes/guides"]
fn a_flink_script_is_moved() -> Result<()> {
    run_guide("move-from-flink")
}

#[test]
#[ignore = "make soak PART=processes/guides"]
fn rate_limits_are_moved() -> Result<()> {
    run_guide("move-from-envoy-ratelimit")
}

#[test]
#[ignore = "builds etcd: make soak PART=processes/guides"]
fn an_etcd_is_moved() -> Result<()> {
    let install = format!("bash '{ROOT}/tests/processes/raft_cluster/etcd/install.sh' {ETCD}");
    let tools = cached(ETCD, &install)?;
    let _lock = lock_machine();
    // The source starts in the guide's second shell, and ends with it.
    let source = format!(
        "timeout 300 etcd --{{listen,advertise}}-client-urls=http://{ETCD_HOST}:2379 \
           --listen-peer-urls=http://{ETCD_HOST}:2380 >etcd.log 2>&1 &\n\
         trap \"kill $!\" EXIT\n\
         until etcdctl --endpoints {ETCD_HOST}:2379 put greeting hello; do sleep 1; done\n\
         quorate kv import --idle 1"
    );
    let page = replace(&page("move-from-etcd")?, "quorate kv import", &source)?;
    let page = replace(&page, "etcd.example.com", ETCD_HOST)?;
    let check = "```sh\nquorate kv get greeting # prints: hello\n```\n";
    run_with(&format!("{page}{check}"), Some(tools.as_path()))
}

#[test]
#[ignore = "it wants Java: make soak PART=processes/guides"]
fn a_kafka_topic_and_its_group_are_moved() -> Result<()> {
    let libraries = maven_libraries("mirror", "org.apache.kafka", &["connect-mirror"], "4.4.0")?;
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    // Maven has MirrorMaker without its start script. The timeout ends it if the page fails.
    let script = folder.path().join("connect-mirror-maker.sh");
    let java = format!(
        "#!/bin/sh\nexec timeout 300 java -XX:TieredStopAtLevel=1 -cp '{}/*' \
         org.apache.kafka.connect.mirror.MirrorMaker \"$@\"\n",
        libraries.display()
    );
    fs::write(&script, java)?;
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755))?;

    // With one partition, the group has an offset for the one that the guide's last record goes to.
    let kafka = Kafka::get()?.start_with(folder.path(), 1, "num.partitions=1\n", &[])?;
    let fill = "seq 100 | kcat -b $OLD -P -t orders && \
                kcat -b $OLD -G billing -X auto.offset.reset=earliest -e -q orders";
    shell::run(folder.path(), fill, &[("OLD", kafka.address.as_str())])?;
    let page = page("move-from-kafka")?;
    let page = replace(&page, "kafka.example.com:9092", &kafka.address)?;
    run_with(&page, Some(folder.path()))
}
