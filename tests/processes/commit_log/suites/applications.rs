//! Runs Kafka's tools and applications, and clients of several languages, against three brokers. Each scenario is a script in
//! `applications/`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_check::commit_log::TransactionChecker;
use quorate_testkit::commit_log::Kafka;
use quorate_testkit::signal;
use rustix::process::Signal;
use serde_json::json;

use super::super::brokers::BROKERS;
use super::super::{DEADLINE, KIND, Log, path};
use crate::shell::{cached, run};
use crate::test_lock::lock_machine;

const SCRIPTS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/processes/commit_log/suites/applications"
);

/// The clients and libraries that `fetch.sh` pins.
fn clients() -> Result<PathBuf> {
    cached("kafka-applications-2", &format!("bash {SCRIPTS}/fetch.sh"))
}

impl Log {
    /// Runs a script with the clients of `fetch.sh` and Kafka's tools.
    fn scenario(&self, script: &str) -> Result<String> {
        let (clients, kafka) = (clients()?, Kafka::get()?.libraries);
        self.run_script(
            script,
            &[("CLIENTS", path(&clients)?), ("KAFKA", path(&kafka)?)],
        )
    }

    /// Runs a script, and kills the next broker whenever the script calls `kill_broker`.
    fn run_script(&self, script: &str, tools: &[(&str, &str)]) -> Result<String> {
        let (addresses, folder) = (self.addresses()?, self.folder.path());
        let environment = [tools, &[("BROKERS", addresses.as_str())]].concat();
        std::thread::scope(|scope| {
            let running = scope.spawn(|| {
                run(
                    folder,
                    &format!("timeout 600 bash {SCRIPTS}/{script}"),
                    &environment,
                )
            });
            let mut kills = 0;
            while !running.is_finished() {
                if folder.join("kill").exists() {
                    self.up.wait_ready(KIND, "demo", DEADLINE)?;
                    let id = kills % BROKERS as i64;
                    let old = self.broker(id)?.pid;
                    signal(old, Signal::KILL)?;
                    std::fs::remove_file(folder.join("kill"))?;
                    self.up.wait("the broker is back", DEADLINE, || {
                        Ok(self.broker(id)?.pid != old)
                    })?;
                    kills += 1;
                }
                std::thread::sleep(Duration::from_millis(50));
            }
            running.join().ok().context("a thread panicked")?
        })
    }
}

fn on_cluster(script: &str) -> Result<String> {
    let _lock = lock_machine();
    Log::start_cluster(tempfile::tempdir()?)?.scenario(script)
}

fn on_registry(script: &str) -> Result<()> {
    let _lock = lock_machine();
    let clients = cached(
        "registry-clients-2",
        &format!("bash {SCRIPTS}/fetch_registry.sh"),
    )?;
    let log = Log::start_cluster(tempfile::tempdir()?)?;
    print!(
        "{}",
        log.run_script(script, &[("CLIENTS", path(&clients)?)])?
    );
    Ok(())
}

#[test]
#[ignore = "it wants Java, Go and Node: make soak PART=clients/kafka"]
fn transactions_stay_atomic_while_brokers_are_killed() -> Result<()> {
    let (history, mut checker, mut all) = (
        on_cluster("transactions.sh")?,
        TransactionChecker::default(),
        Vec::new(),
    );
    for line in history.lines() {
        let (event, number) = line.split_once(' ').context(line.to_owned())?;
        let number: u64 = number.parse()?;
        match event {
            "committing" => checker.committing(number, number * 4..(number + 1) * 4),
            "committed" => checker.committed(number),
            "read" => drop(checker.read(number)?),
            _ => all.push(number),
        }
    }
    let visible = checker.check_all(all)?.len();
    ensure!(visible >= 100, "only {visible} transactions");
    println!("commit log: {visible} transactions are whole");
    Ok(())
}

#[test]
#[ignore = "it wants Java, Go and Node: make soak PART=clients/kafka"]
fn kafka_streams_counts_exactly_while_brokers_and_it_are_killed() -> Result<()> {
    on_cluster("streams.sh").map(drop)
}

#[test]
#[ignore = "it wants Java, Go and Node: make soak PART=clients/kafka"]
fn new_producers_keep_their_order_while_brokers_are_killed() -> Result<()> {
    on_cluster("new_producers.sh").map(drop)
}

#[test]
#[ignore = "it wants Java, Go and Node: make soak PART=clients/kafka"]
fn kafkas_tools_abort_transactions_and_move_partitions() -> Result<()> {
    on_cluster("tools.sh").map(drop)
}

#[test]
#[ignore = "it wants Java and Node: make soak PART=clients/kafka"]
fn confluents_serializers_use_the_registry() -> Result<()> {
    on_registry("registry.sh")
}

#[test]
#[ignore = "it wants Java and Node: make soak PART=clients/kafka"]
fn serializers_find_files_in_the_registry() -> Result<()> {
    on_registry("preregistered.sh")
}

#[test]
#[ignore = "it wants Java and Node: make soak PART=clients/kafka"]
fn the_registry_agrees_with_javas_avro() -> Result<()> {
    on_registry("avro_pairs.sh")
}

#[test]
#[ignore = "it wants Java, Go and Node: make soak PART=clients/kafka"]
fn clients_log_in_with_scram_and_obey_acls_and_quotas() -> Result<()> {
    let _lock = lock_machine();
    let spec = json!({ "brokers": BROKERS, "auth": { "usersSecretName": "users", "superUsers": ["User:admin"] } });
    Log::start_with(&spec, &[])?.scenario("sasl.sh").map(drop)
}

#[test]
#[ignore = "it wants Java, Go and Node: make soak PART=clients/kafka"]
fn mirror_maker_copies_to_and_from_kafka() -> Result<()> {
    let _lock = lock_machine();
    let log = Log::start_cluster(tempfile::tempdir()?)?;
    let kafka = Kafka::get()?.start(log.folder.path(), 1)?;
    log.scenario(&format!("mirror.sh {}", kafka.address))
        .map(drop)
}
