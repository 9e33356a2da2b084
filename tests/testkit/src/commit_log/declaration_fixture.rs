//! A CommitLog in the release fixtures whose manifest declares its topics.

use anyhow::Result;
use serde_json::{Value, json};

use super::fixture::http;
use super::single_broker::SingleBroker;
use crate::Up;
use crate::command::get_json;
use crate::fixture_case::{Case, DEADLINE};

const TOPICS: [&str; 2] = ["orders", "prices"];

pub(crate) fn case() -> Case {
    let topics = json!([
        { "name": TOPICS[0], "partitions": 1, "configs": { "retention.ms": "-1", "max.message.bytes": "2000000" } },
        { "name": TOPICS[1], "partitions": 3, "configs": { "cleanup.policy": "compact" } },
    ]);
    Case {
        kind: "CommitLog",
        name: "declared",
        binaries: &["quorate-commit-log"],
        spec: json!({ "brokers": 1, "declaredTopics": topics, "deletedTopics": ["orders-v1"] }),
        write,
        read,
        read_restorable: Some(read),
        may_gain_fields: false,
        open_work: None,
    }
}

fn write(up: &Up, case: &Case) -> Result<()> {
    up.wait("the topics exist", DEADLINE, || {
        read(up, case).map(|_| true)
    })?;
    SingleBroker::of(up, case.name)?.produce(TOPICS[0], "one\ntwo\nthree\n")
}

fn read(up: &Up, case: &Case) -> Result<Value> {
    let url = http(&case.endpoints(up)?[0]);
    let mut contents = json!({});
    for name in TOPICS {
        let topic = get_json(&format!("{url}/topics/{name}"))?;
        let partitions = topic["partitions"].as_array().map(Vec::len);
        contents[name] = json!({ "settings": topic["settings"], "partitions": partitions });
    }
    let broker = SingleBroker::of(up, case.name)?;
    contents[TOPICS[0]]["records"] = json!(broker.consume(TOPICS[0], "read_committed")?);
    Ok(contents)
}
