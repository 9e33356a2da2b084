//! Tests a CommitLog under kcat load: it scales from one broker to three, loses its leader repeatedly, and is restarted broker
//! by broker.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use quorate_testkit::commit_log::TOPIC;
use quorate_testkit::{Expect, Member, is_soak, signal};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{DEADLINE, KIND, Log, READ, RECORDS, numbers, path};
use crate::test_lock::lock_machine;

pub const BROKERS: usize = 3;

/// A manifest with this many brokers and this log filter.
fn resource(brokers: usize, filter: &str) -> String {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog",
        "metadata": { "name": "demo", "namespace": "default" },
        "spec": { "brokers": brokers, "logging": { "filter": filter } },
    });
    resource.to_string()
}

impl Log {
    /// Starts three brokers, and waits until they are Ready.
    pub(super) fn start_cluster(folder: TempDir) -> Result<Self> {
        let file = folder.path().join("resource.yaml");
        std::fs::write(&file, resource(BROKERS, "info"))?;
        Self::start(path(&file)?, folder)
    }

    /// The leader and ISR size of the load's partition.
    pub(super) fn partition(&self, addresses: &str) -> Result<(i64, usize)> {
        let printed = self.run_shell(&[&format!("kcat -b {addresses} -L -J -t {TOPIC}")])?;
        let printed: Value = serde_json::from_str(&printed)?;
        let partition = &printed["topics"][0]["partitions"][0];
        let leader = partition["leader"].as_i64().context(printed.to_string())?;
        let in_sync = partition["isrs"].as_array().context(printed.to_string())?;
        Ok((leader, in_sync.len()))
    }

    pub(super) fn wait_in_sync(&self, addresses: &str) -> Result<i64> {
        let mut leader = -1;
        self.up.wait("all replicas are in sync", DEADLINE, || {
            let (leads, in_sync) = self.partition(addresses)?;
            leader = leads;
            ensure!(in_sync == BROKERS, "{in_sync} are");
            Ok(true)
        })?;
        Ok(leader)
    }

    fn scale(&self, brokers: usize) -> Result<String> {
        let brokers = brokers.to_string();
        let target = "commitlog/demo";
        self.up.run(&["scale", target, "--replicas", &brokers])
    }

    pub(super) fn broker(&self, number: i64) -> Result<Member> {
        let mut members = self.up.members()?.into_iter();
        let found = members.find(|member| member.name == format!("demo-clg-{number}"));
        found.with_context(|| format!("broker {number} has no process"))
    }
}

#[test]
#[ignore = "a long fault run: make soak PART=processes/commit-log"]
fn killed_and_restarted_brokers_lose_no_records() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("resource.yaml");
    std::fs::write(&file, resource(1, "info"))?;
    let mut log = Log::start(path(&file)?, folder)?;
    let load = log.load()?;
    ensure!(log.consume_next(&log.addresses()?)? == numbers(0..READ));

    let started = Instant::now();
    log.scale(BROKERS)?;
    log.up.wait_ready(KIND, "demo", DEADLINE)?;
    let addresses = log.addresses()?;
    load.set_endpoints(log.up.endpoints(KIND, "demo")?);
    log.wait_in_sync(&addresses)?;
    let seconds = started.elapsed().as_secs_f64();
    println!("commit log: one broker became {BROKERS}, which have everything, in {seconds:.1} s");
    for _ in 0..if is_soak() { 20 } else { 3 } {
        let leader = log.wait_in_sync(&addresses)?;
        load.measure_fault(&format!("leader {leader} killed"), Expect::Service, || {
            signal(log.broker(leader)?.pid, Signal::KILL)?;
            load.wait_acknowledged(RECORDS)
        })?;
    }
    log.wait_in_sync(&addresses)?;
    log.up.wait_ready(KIND, "demo", DEADLINE)?;

    let before: Vec<_> = log.up.members()?;
    std::fs::write(&file, resource(BROKERS, "info,quorate_commit_log=debug"))?;
    log.up.run(&["apply", "-f", path(&file)?])?;
    load.measure_fault("brokers restarted one by one", Expect::Service, || {
        log.up.wait("all are restarted", DEADLINE * 2, || {
            let now = log.up.members()?;
            Ok(now.len() == BROKERS
                && now
                    .iter()
                    .all(|one| !before.iter().any(|old| old.pid == one.pid)))
        })?;
        log.up.wait_ready(KIND, "demo", DEADLINE)
    })?;
    add_and_remove_a_broker(&log, &addresses)?;

    log.verify(load)?;
    let ended = log.up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    Ok(())
}

/// Adds and removes a broker. The others are not restarted, and they take over its partitions.
fn add_and_remove_a_broker(log: &Log, addresses: &str) -> Result<()> {
    let before = log.up.members()?;
    log.scale(BROKERS + 1)?;
    log.up.wait_ready(KIND, "demo", DEADLINE)?;
    let now = log.up.members()?;
    ensure!(now.len() == BROKERS + 1, "{now:?}");
    ensure!(before.iter().all(|old| now.contains(old)), "{now:?}");
    let client = format!("kcat -b {addresses} -t later -p 0");
    log.run_shell(&[&format!("echo hello | {client} -P")])?;
    let started = Instant::now();
    log.scale(BROKERS)?;
    log.up
        .wait("it has gone", DEADLINE, || Ok(log.up.members()? == before))?;
    log.up.wait_ready(KIND, "demo", DEADLINE)?;
    let seconds = started.elapsed().as_secs_f64();
    println!(
        "commit log: {BROKERS} brokers have taken over, and the fourth is gone, in {seconds:.1} s"
    );
    let read = log.run_shell(&[&format!("{client} -C -e -q")])?;
    ensure!(read == "hello\n", "{read:?}");
    let refused = log
        .scale(1)
        .err()
        .context("scaling below three brokers must be refused")?;
    ensure!(refused.to_string().contains("cannot become 1"), "{refused}");
    Ok(())
}
