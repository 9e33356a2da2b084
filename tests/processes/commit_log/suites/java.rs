//! Runs Kafka's Java tools, from Maven, against three CommitLog brokers while one is killed.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use quorate_testkit::commit_log::Kafka;
use quorate_testkit::signal;
use rustix::process::Signal;
use serde_json::Value;

use super::super::{DEADLINE, Log, TOPIC, numbers};
use crate::shell::run;
use crate::test_lock::lock_machine;

const RECORDS: usize = 20_000;

/// Partition, offset and value.
type Record = (Option<i64>, Option<i64>, String);

#[test]
#[ignore = "it wants Java 17 and Maven: make soak PART=clients/kafka"]
fn the_java_clients_read_what_they_wrote_while_a_leader_is_killed() -> Result<()> {
    let _lock = lock_machine();
    let libraries = Kafka::get()?.libraries;
    let log = Log::start_cluster(tempfile::tempdir()?)?;
    let (folder, addresses) = (log.folder.path(), log.addresses()?);
    let java = format!(
        "timeout 300 java -XX:TieredStopAtLevel=1 -cp '{}/*'",
        libraries.display()
    );
    let tool =
        |name: &str| format!("{java} org.apache.kafka.tools.{name} --bootstrap-server {addresses}");

    let own =
        "--config flush.messages=9223372036854775807 --config message.timestamp.type=LogAppendTime";
    log.up.wait("a topic with settings is made", DEADLINE, || {
        let create = format!(
            "{} --create --topic lines --partitions 1 {own}",
            tool("TopicCommand")
        );
        run(folder, &create, &[]).map(|_| true)
    })?;
    run(
        folder,
        &format!("seq 0 99 | {} --topic lines", tool("ConsoleProducer")),
        &[],
    )?;
    let options = "--topic lines --from-beginning --max-messages 100 --formatter-property print.timestamp=true";
    let read = run(
        folder,
        &format!("{} {options}", tool("consumer.ConsoleConsumer")),
        &[],
    )?;
    let values = read
        .lines()
        .filter_map(|line| line.strip_prefix("LogAppendTime:")?.split_once('\t'));
    let values: String = values.map(|(_, value)| format!("{value}\n")).collect();
    ensure!(values == numbers(0..100), "{read}");

    // VerifiableProducer does not retry by default.
    let retry_settings = "retries=2147483647\nenable.idempotence=true\n";
    std::fs::write(folder.join("retry.properties"), retry_settings)?;
    let options = format!("--topic {TOPIC} --max-messages {RECORDS}");
    let write = format!(
        "{} {options} --throughput 2000 --command-config retry.properties >written",
        tool("VerifiableProducer")
    );
    std::thread::scope(|scope| {
        let producer = scope.spawn(|| run(folder, &write, &[]));
        log.up.wait("records are acknowledged", DEADLINE, || {
            Ok(std::fs::read_to_string(folder.join("written"))?.contains("producer_send_success"))
        })?;
        signal(log.broker(log.wait_in_sync(&addresses)?)?.pid, Signal::KILL)?;
        producer.join().ok().context("a thread panicked")?
    })?;
    let events = std::fs::read_to_string(folder.join("written"))?;
    let written = event_records(&events, "producer_send_success");
    ensure!(
        written.len() == RECORDS,
        "{} are acknowledged; the first error: {:?}",
        written.len(),
        events
            .lines()
            .find(|line| line.contains("producer_send_error"))
    );
    let read = format!(
        "{} {options} --group-id readers --verbose",
        tool("VerifiableConsumer")
    );
    let read = event_records(&run(folder, &read, &[])?, "record_data");
    let differ = read.symmetric_difference(&written).next();
    ensure!(
        differ.is_none(),
        "written or read, and not both: {differ:?}"
    );
    println!(
        "commit log: the Java consumer read all {RECORDS} records at their acknowledged offsets"
    );
    Ok(())
}

/// The records in the events with this name.
fn event_records(printed: &str, name: &str) -> BTreeSet<Record> {
    let events = printed
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let record = |event: Value| {
        let value = event["value"].to_string();
        (event["partition"].as_i64(), event["offset"].as_i64(), value)
    };
    events
        .filter(|event| event["name"] == name)
        .map(record)
        .collect()
}
