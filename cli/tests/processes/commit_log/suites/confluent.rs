//! Tests confluent-kafka with our own script, because its package ships no tests.

use anyhow::Result;

use super::compare;
use crate::known::Told;
use crate::shell::{kept, run};
use crate::turn::turn;

const GET: &str = "python3 -m pip install -q --target . confluent-kafka==2.16.2";
const SCRIPT: &str = include_str!("confluent.py");

#[test]
#[ignore = "it wants Java 17 and Maven: make soak PART=clients"]
fn confluents_client_is_served_as_by_kafka() -> Result<()> {
    let _turn = turn();
    let folder = kept("confluent-kafka-2.16.2", GET)?;
    compare("commit log: confluent-kafka", "", |address| {
        let environment = [("SCRIPT", SCRIPT), ("BROKER", address)];
        let said = run(&folder, "timeout 300 python3 -c \"$SCRIPT\"", &environment)?;
        Ok(Told::read(&said, "passed ", "failed "))
    })
}
