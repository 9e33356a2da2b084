//! Tests the confluent-kafka client against a CommitLog with our own script, because its package ships no tests.

use anyhow::Result;

use super::super::confluent_kafka;
use super::compare;
use crate::known_failures::SuiteResult;
use crate::shell::run;
use crate::test_lock::lock_machine;

const MIGRATION: &str = include_str!("group_migration.py");
const SCRIPT: &str = include_str!("confluent.py");

#[test]
#[ignore = "it wants Java 17 and Maven: make soak PART=clients/kafka"]
fn confluent_kafka_behaves_as_on_kafka() -> Result<()> {
    compare_script("commit log: confluent-kafka", SCRIPT)
}

#[test]
#[ignore = "it wants Java 17 and Maven: make soak PART=clients/kafka"]
fn a_running_group_changes_its_protocol_as_on_kafka() -> Result<()> {
    compare_script("commit log: group migration", MIGRATION)
}

fn compare_script(suite: &str, script: &str) -> Result<()> {
    let _lock = lock_machine();
    let folder = confluent_kafka()?;
    compare(suite, "", |address| {
        let environment = [("SCRIPT", script), ("BROKER", address)];
        let printed = run(&folder, "timeout 300 python3 -c \"$SCRIPT\"", &environment)?;
        Ok(SuiteResult::parse(&printed, "passed ", "failed "))
    })
}
