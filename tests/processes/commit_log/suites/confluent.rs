//! Tests the confluent-kafka client against a CommitLog with our own script, because its package ships no tests.

use anyhow::Result;

use super::compare;
use crate::known_failures::SuiteResult;
use crate::shell::{cached, run};
use crate::test_lock::lock_machine;

const GET: &str = "python3 -m pip install -q --target . confluent-kafka==2.16.2";
const SCRIPT: &str = include_str!("confluent.py");

#[test]
#[ignore = "it wants Java 17 and Maven: make soak PART=clients"]
fn confluent_kafka_behaves_as_on_kafka() -> Result<()> {
    let _lock = lock_machine();
    let folder = cached("confluent-kafka-2.16.2", GET)?;
    compare("commit log: confluent-kafka", "", |address| {
        let environment = [("SCRIPT", SCRIPT), ("BROKER", address)];
        let printed = run(&folder, "timeout 300 python3 -c \"$SCRIPT\"", &environment)?;
        Ok(SuiteResult::parse(&printed, "passed ", "failed "))
    })
}
