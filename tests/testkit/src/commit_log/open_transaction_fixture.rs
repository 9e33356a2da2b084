//! A CommitLog in the release fixtures with an open transaction over two topics.

use anyhow::{Result, ensure};
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{DescribeTransactionsRequest, EndTxnRequest};
use serde_json::{Value, json};

use super::Kafka;
use super::single_broker::SingleBroker;
use crate::Up;
use crate::fixture_case::{Case, DEADLINE, OpenWork};

const TOPICS: [&str; 2] = ["debits", "credits"];
const TRANSACTIONAL_ID: &str = "transfer";

pub(crate) fn case() -> Case {
    Case {
        kind: "CommitLog",
        name: "open",
        binaries: &["quorate-commit-log"],
        spec: json!({ "brokers": 1 }),
        write,
        read,
        read_restorable: Some(read),
        may_gain_fields: false,
        open_work: Some(OpenWork {
            interrupt: None,
            finish: commit,
            // A restore aborts the transaction.
            finish_restored: |up, case| append_and_expect(up, case, &["committed", "later"]),
        }),
    }
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let broker = SingleBroker::of(up, case.name)?;
    for topic in TOPICS {
        broker.create_topic(topic)?;
    }
    let folder = tempfile::tempdir()?;
    let source = format!("{}/OpenTransaction.java", folder.path().display());
    std::fs::write(&source, include_str!("OpenTransaction.java"))?;
    let arguments = [&broker.address, TRANSACTIONAL_ID, TOPICS[0], TOPICS[1]];
    Kafka::get()?.run(&source, &arguments).map(drop)
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let broker = SingleBroker::of(up, case.name)?;
    let mut contents = json!({});
    for topic in TOPICS {
        for level in ["read_committed", "read_uncommitted"] {
            contents[topic][level] = json!(broker.consume(topic, level)?);
        }
    }
    Ok(contents)
}

/// Commits as the producer would, had it outlived the upgrade.
fn commit(up: &Up, case: &Case) -> Result<()> {
    let broker = SingleBroker::of(up, case.name)?;
    up.wait("the open transaction commits", DEADLINE, || {
        let transactions = vec![TRANSACTIONAL_ID.into()];
        let described = broker.request(0, &DescribeTransactionsRequest { transactions })?;
        let open = &described.transactions[0];
        ensure!(open.state == "Ongoing", "{open:?}");
        let request = EndTxnRequest {
            transaction: TRANSACTIONAL_ID.into(),
            producer: open.producer,
            epoch: open.epoch,
            commits: true,
        };
        let error = broker.request(5, &request)?.error;
        ensure!(error == ErrorCode::NONE, "{error}");
        Ok(true)
    })?;
    append_and_expect(up, case, &["committed", "open", "later"])
}

/// A consumer reaches a later record only once the transaction has ended.
fn append_and_expect(up: &Up, case: &Case, expected: &[&str]) -> Result<()> {
    let broker = SingleBroker::of(up, case.name)?;
    for topic in TOPICS {
        broker.produce(topic, "later\n")?;
        up.wait(&format!("{topic} has {expected:?}"), DEADLINE, || {
            let found = broker.consume(topic, "read_committed")?;
            ensure!(found == expected, "{found:?}");
            Ok(true)
        })?;
    }
    Ok(())
}
