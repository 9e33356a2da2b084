//! CommitLog tests on real processes: the fixture, the example commands that `quorate up` prints, and kcat while brokers are
//! killed.

mod admin;
mod backup;
mod brokers;
mod declarations;
mod faults;
mod security;
mod stress;
mod suites;
mod terminal;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_testkit::commit_log::{Numbers, TOPIC};
use quorate_testkit::{Expect, Load, Up, certificates, is_soak, signal};
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;

use crate::shell::{cached, run_shell, run_suggested_commands};
use crate::test_lock::{lock_machine, quorate};

const KIND: &str = "commitlogs";
const DEADLINE: Duration = Duration::from_secs(180);
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/commit-log.yaml");
/// Records to acknowledge before the first kill, and after each.
const RECORDS: usize = 20_000;
/// Records that the consumer group reads at a time.
const READ: u64 = 5_000;
/// `quorate up` counts a process that dies sooner as crash looping. After seven such exits its backoff is 30 s.
const STABLE_UPTIME: Duration = Duration::from_secs(5);

struct Log {
    up: Up,
    folder: TempDir,
}

impl Log {
    /// Starts the resource in this file, and waits until it is Ready.
    fn start(file: &str, folder: TempDir) -> Result<Self> {
        let started = Instant::now();
        let up = Up::start(&quorate(), &folder.path().join("state"), &["-f", file])?;
        up.wait_ready(KIND, "demo", DEADLINE)?;
        let seconds = started.elapsed().as_secs_f64();
        println!("commit log: Ready after {seconds:.1} s");
        Ok(Self { up, folder })
    }

    /// Runs the client commands that `up` suggested, except those that inspect the resource.
    fn wait_suggested_commands_work(&self) -> Result<()> {
        self.up.wait("the suggested commands work", DEADLINE, || {
            let printed = run_suggested_commands(&self.up, self.folder.path())?;
            ensure!(printed.starts_with("hello\n"), "{printed:?}");
            Ok(true)
        })
    }

    fn run_shell(&self, lines: &[&str]) -> Result<String> {
        run_shell(self.folder.path(), lines)
    }

    /// The bootstrap servers.
    fn addresses(&self) -> Result<String> {
        let endpoints = self.up.endpoints(KIND, "demo")?;
        let addresses = endpoints.iter().map(|one| one.strip_prefix("kafka://"));
        let addresses: Option<Vec<_>> = addresses.collect();
        Ok(addresses.context("not Kafka URLs")?.join(","))
    }

    /// Starts a producer of increasing numbers, and waits for enough acknowledgements.
    fn load(&self) -> Result<Load> {
        let endpoints = self.up.endpoints(KIND, "demo")?;
        let load = Load::start("commit log", endpoints, Numbers::default())?;
        load.wait_acknowledged(RECORDS)?;
        Ok(load)
    }

    /// Stops the load. Checks that all records are present once and in order, and that the group resumes at its offset.
    fn verify(&self, load: Load) -> Result<()> {
        load.finish(&self.up.endpoints(KIND, "demo")?)?;
        ensure!(self.consume_next(&self.addresses()?)? == numbers(READ..2 * READ));
        Ok(())
    }

    /// Consumes from the group's committed offset.
    fn consume_next(&self, address: &str) -> Result<String> {
        let options = "-q -X auto.offset.reset=earliest";
        self.run_shell(&[&format!(
            "kcat -b {address} -G readers {options} -c {READ} {TOPIC}"
        )])
    }
}

#[test]
fn a_killed_broker_keeps_acknowledged_records_and_group_offsets() -> Result<()> {
    quorate_requirements::require!(KCAT);
    let _lock = lock_machine();
    let mut log = Log::start(EXAMPLE, tempfile::tempdir()?)?;
    log.wait_suggested_commands_work()?;
    let load = log.load()?;
    ensure!(log.consume_next(&log.addresses()?)? == numbers(0..READ));
    for kill in 1..=if is_soak() { 20 } else { 2 } {
        if kill % 3 == 0 {
            std::thread::sleep(STABLE_UPTIME);
        }
        let member = log.up.members()?.remove(0);
        load.measure_fault("the broker killed", Expect::Service, || {
            signal(member.pid, Signal::KILL)?;
            log.up.wait("the next process is known", DEADLINE, || {
                let members = log.up.members()?;
                Ok(members.first().is_some_and(|now| now.pid != member.pid))
            })?;
            load.wait_acknowledged(RECORDS)
        })?;
    }
    log.verify(load)?;
    terminal::check_commands(&log, 2)?;
    let ended = log.up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    Ok(())
}

/// The expected output for this range of records.
fn numbers(range: std::ops::Range<u64>) -> String {
    range.map(|number| format!("{number}\n")).collect()
}

#[test]
fn with_certificates_clients_speak_tls() -> Result<()> {
    quorate_requirements::require!(KCAT);
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog",
        "metadata": { "name": "demo", "namespace": "default" },
        "spec": { "tls": { "secretName": "certificates" } },
    });
    let file = folder.path().join("resources.yaml");
    let secret = certificates("certificates", "demo-clg")?;
    std::fs::write(&file, format!("{secret}\n---\n{resource}\n"))?;
    let log = Log::start(path(&file)?, folder)?;
    log.wait_suggested_commands_work()?;
    let read = log.run_shell(&[
        "seq 0 8 | quorate kafka produce lines",
        "quorate kafka tail lines --all | sort -n",
    ])?;
    ensure!(read == numbers(0..9), "{read:?}");
    Ok(())
}

/// The folder of the Python package confluent-kafka.
fn confluent_kafka() -> Result<PathBuf> {
    cached(
        "confluent-kafka-2.17.0",
        "python3 -m pip install -q --target . confluent-kafka==2.17.0",
    )
}

fn path(file: &Path) -> Result<&str> {
    file.to_str().context("non-UTF-8 path")
}
