//! Stress tests of a CommitLog with 10,000 connections and 1,000 partitions.

use std::io::Write;
use std::net::TcpStream;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Expect, signal};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use serde_json::{Value, json};

use super::brokers::BROKERS;
use super::{DEADLINE, EXAMPLE, Log, READ, RECORDS, numbers, path};
use crate::test_lock::lock_machine;

/// Together with the load's connections this stays within `maxClients`.
const CONNECTIONS: usize = 9_980;

#[test]
#[ignore = "it wants 10,000 files: make soak PART=processes/commit-log"]
fn ten_thousand_unfinished_requests_do_not_block_producers() -> Result<()> {
    let _lock = lock_machine();
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = maximum;
    setrlimit(Resource::Nofile, Rlimit { current, maximum })?;
    let log = Log::start(EXAMPLE, tempfile::tempdir()?)?;
    let (load, address) = (log.load()?, log.addresses()?);
    ensure!(log.consume_next(&address)? == numbers(0..READ));
    load.measure_fault("10,000 half-open connections", Expect::Service, || {
        let connections = (0..CONNECTIONS).map(|_| {
            let mut one = TcpStream::connect(&address)?;
            // The start of a 1 MiB request.
            one.write_all(&[0, 16, 0, 0, 0, 0])?;
            Ok(one)
        });
        let _connections = connections.collect::<Result<Vec<_>>>()?;
        load.wait_acknowledged(RECORDS)
    })?;
    let pid = log.broker(0)?.pid;
    let peak = log.run_shell(&[&format!("awk '/VmHWM/ {{ print $2 }}' /proc/{pid}/status")])?;
    let peak: u64 = peak.trim().parse()?;
    println!("commit log: it took {} MiB at most", peak >> 10);
    ensure!(peak < 128 << 10, "memory exceeds the connection budget");
    log.verify(load)
}

#[test]
#[ignore = "it takes a minute: make soak PART=processes/commit-log"]
fn a_thousand_partitions_survive_a_broker_failure() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog",
        "metadata": { "name": "demo", "namespace": "default" },
        "spec": { "brokers": BROKERS, "topics": { "partitions": 1000 } },
    });
    let file = folder.path().join("resource.yaml");
    std::fs::write(&file, resource.to_string())?;
    let log = Log::start(path(&file)?, folder)?;
    let address = format!("{}:9092", log.broker(0)?.address);
    // The leader and ISR size of each partition.
    let partitions = || -> Result<Vec<(i64, usize)>> {
        let command = format!("kcat -b {address} -L -J -t many -X allow.auto.create.topics=true");
        let printed: Value = serde_json::from_str(&log.run_shell(&[&command])?)?;
        let all = printed["topics"][0]["partitions"]
            .as_array()
            .context("no partitions")?;
        let all = all.iter().map(|one| {
            let in_sync = one["isrs"].as_array().map_or(0, Vec::len);
            (one["leader"].as_i64().unwrap_or(-1), in_sync)
        });
        Ok(all.collect())
    };
    let after = |what: &str, predicate: &dyn Fn() -> Result<bool>| {
        let started = Instant::now();
        log.up.wait(what, DEADLINE, predicate)?;
        println!("commit log: {what} after {:.1?}", started.elapsed());
        anyhow::Ok(())
    };
    after("the last of 1,000 partitions has taken a record", &|| {
        let write = format!("echo a | kcat -b {address} -P -t many -p 999");
        Ok(partitions()?.len() == 1000 && log.run_shell(&[&write]).is_ok())
    })?;
    let all = partitions()?;
    ensure!(all.iter().all(|one| one.1 == BROKERS), "{all:?}");
    let led = all.iter().filter(|one| one.0 == 2).count();
    ensure!((300..370).contains(&led), "one of three leads {led}");
    signal(log.broker(2)?.pid, Signal::STOP)?;
    let succeeded = after("the paused broker's partitions have new leaders", &|| {
        Ok(partitions()?.iter().all(|one| (0..2).contains(&one.0)))
    });
    signal(log.broker(2)?.pid, Signal::CONT)?;
    succeeded?;
    after("all are in sync again", &|| {
        Ok(partitions()?.iter().all(|one| one.1 == BROKERS))
    })
}
