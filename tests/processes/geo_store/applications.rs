//! Runs Redis libraries and random commands on a GeoStore and on Redis, and compares their output.

use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use serde_json::json;

use super::store::{DEADLINE, Store};
use crate::shell::cached;
use crate::test_lock::lock_machine;

const SOURCES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/processes/geo_store/suites/applications"
);
const INSTALL: &str = "python3 -m pip install --quiet --no-compile --target python django==6.1.4 django-redis==7.0.0 limits==5.8.0 redis==8.2.1 saq==0.26.5 channels-redis==4.3.0
apt-get download -qq prometheus-redis-exporter
dpkg -x prometheus-redis-exporter_*.deb exporter
npm install --silent --ignore-scripts --prefix . ioredis@6.2.0 redis@6.4.0 keyv@6.3.0 @keyv/redis@6.3.0 rate-limiter-flexible@11.10.0";
const REDIS_HOST: &str = "127.0.79.30";

#[test]
#[ignore = "installs the libraries: make soak PART=processes/geo-store"]
fn libraries_get_the_replies_of_redis() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    // Debian's redis-check-rdb is also the server, selected by argv[0].
    let mut redis = Command::new("redis-check-rdb")
        .arg0("redis-server")
        .args(["--bind", REDIS_HOST, "--save", ""])
        .current_dir(&folder)
        .stdout(Stdio::null())
        .spawn()?;
    let result = [3, 2].into_iter().try_for_each(compare);
    redis.kill()?;
    redis.wait()?;
    result
}

#[test]
#[ignore = "takes a minute: make soak PART=processes/geo-store"]
fn a_backlog_of_100_000_due_jobs_is_moved_once() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let spec = json!({
        "regions": [{ "name": "eu", "members": 3, "replicationFactor": 3 }],
        "allowMultipleWinners": true,
        "resources": { "requests": { "memory": "2Gi" } },
    });
    let store = Store::start(folder.path(), &spec)?;
    let members = store.up.members()?;
    let hosts = Vec::from_iter(members.iter().map(|it| it.address.to_string())).join(" ");
    let output = store.sh(&format!(
        "python3 '{SOURCES}/backlog.py' 100000 1000 {hosts}"
    ))?;
    ensure!(output.starts_with("moved 100000 jobs once"), "{output}");
    Ok(())
}

/// With fewer replicas than members, transactions and scripts span members.
fn compare(replication_factor: u32) -> Result<()> {
    let (tools, folder) = (
        cached("geo-store-applications-3", INSTALL)?,
        tempfile::tempdir()?,
    );
    let regions = json!([{ "name": "eu", "members": 3, "replicationFactor": replication_factor }]);
    let spec =
        json!({ "regions": regions, "allowMultipleWinners": true, "strictIsolation": false });
    let store = Store::start(folder.path(), &spec)?;
    store.up.wait("Redis serves", DEADLINE, || {
        Ok(store.sh(&format!("redis-cli -h {REDIS_HOST} FLUSHALL"))? == "OK\n")
    })?;
    let members: Vec<_> = store
        .up
        .members()?
        .iter()
        .map(|it| format!("{}:6379", it.address))
        .collect();
    for (program, file) in [
        ("python3", "libraries.py"),
        ("node", "libraries.js"),
        ("python3", "random_commands.py"),
        ("python3", "queues.py"),
        ("bash", "exporter.sh"),
    ] {
        let run = |addresses: &str| {
            store.sh(&format!("cd '{}' && PYTHONPATH=python NODE_PATH=node_modules {program} '{SOURCES}/{file}' {addresses}", tools.display()))
        };
        let (expected, found) = (
            run(&format!("{REDIS_HOST}:6379"))?,
            run(&members.join(" "))?,
        );
        let difference = expected.lines().zip(found.lines()).find(|(a, b)| a != b);
        ensure!(
            !expected.is_empty() && expected == found,
            "{file} with {replication_factor} replicas: {difference:?}"
        );
    }
    Ok(())
}
