//! A running StreamProcessor in the release fixtures, with its CommitLog: open windows, a join, an
//! aggregate, source offsets and published output.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::Up;
use crate::commit_log::single_broker::SingleBroker;
use crate::fixture_case::{Case, DEADLINE, OpenWork};

const COMMIT_LOG: &str = "topics";
const SINKS: [&str; 3] = ["minutes", "totals", "named"];
const SQL: &str = "
CREATE TABLE orders (customer STRING, amount INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND)
WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE customers (customer STRING, city STRING)
WITH ('connector' = 'kafka', 'topic' = 'customers', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE minutes (customer STRING, total INT)
WITH ('connector' = 'kafka', 'topic' = 'minutes', 'format' = 'json', 'key.format' = 'raw', 'key.fields' = 'customer');
CREATE TABLE totals (customer STRING, total INT, PRIMARY KEY (customer) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'totals', 'key.format' = 'raw', 'value.format' = 'json');
CREATE TABLE named (city STRING, amount INT) WITH ('connector' = 'kafka', 'topic' = 'named', 'format' = 'json');
INSERT INTO minutes SELECT customer, SUM(amount)
FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY customer, window_start, window_end;
INSERT INTO totals SELECT customer, SUM(amount) FROM orders GROUP BY customer;
INSERT INTO named SELECT c.city, o.amount FROM orders o JOIN customers c ON o.customer = c.customer;";

pub(crate) fn cases() -> Vec<Case> {
    let commit_log = Case {
        kind: "CommitLog",
        name: COMMIT_LOG,
        binaries: &["quorate-commit-log", "quorate-stream-processor"],
        spec: json!({ "brokers": 1 }),
        write: create_topics,
        read: read_output,
        read_restorable: Some(read_output),
        may_gain_fields: false,
        open_work: None,
    };
    let job = Case {
        kind: "StreamProcessor",
        name: "running",
        spec: json!({ "sql": SQL, "replicas": 3, "commitLog": { "name": COMMIT_LOG } }),
        write,
        open_work: Some(OpenWork {
            interrupt: None,
            finish,
            finish_restored: finish,
        }),
        ..commit_log
    };
    vec![commit_log, job]
}

fn create_topics(up: &Up, _: &Case) -> Result<()> {
    let broker = SingleBroker::of(up, COMMIT_LOG)?;
    let mut topics = ["orders", "customers"].into_iter().chain(SINKS);
    topics.try_for_each(|topic| broker.create_topic(topic))
}

/// Produces orders, each with its customer, amount, and minute and second.
fn order(broker: &SingleBroker, orders: &[(&str, u32, &str)]) -> Result<()> {
    let lines = orders.iter().map(|(customer, amount, time)| {
        let time = format!("2026-01-01 12:{time}");
        format!(
            "{}\n",
            json!({ "customer": customer, "amount": amount, "ts": time })
        )
    });
    broker.produce("orders", &lines.collect::<String>())
}

/// Closes the first minute, and leaves the second open. Bob's order waits for its customer.
fn write(up: &Up, _: &Case) -> Result<()> {
    let broker = SingleBroker::of(up, COMMIT_LOG)?;
    broker.produce("customers", r#"{"customer": "ada", "city": "Oslo"}"#)?;
    order(
        &broker,
        &[
            ("ada", 1, "00:10"),
            ("ada", 2, "01:10"),
            ("bob", 4, "01:20"),
        ],
    )?;
    let expected = json!({
        "minutes": ["ada 1"], "totals": { "ada": 3, "bob": 4 }, "named": ["Oslo 1", "Oslo 2"],
    });
    wait_for_output(up, &expected)
}

/// Each new result needs the stored state. A row that is computed again would appear twice.
fn finish(up: &Up, _: &Case) -> Result<()> {
    let broker = SingleBroker::of(up, COMMIT_LOG)?;
    broker.produce("customers", r#"{"customer": "bob", "city": "Rome"}"#)?;
    order(&broker, &[("ada", 8, "01:30"), ("bob", 16, "02:10")])?;
    let expected = json!({
        "minutes": ["ada 1", "ada 10", "bob 4"],
        "totals": { "ada": 11, "bob": 20 },
        "named": ["Oslo 1", "Oslo 2", "Oslo 8", "Rome 16", "Rome 4"],
    });
    wait_for_output(up, &expected)
}

fn wait_for_output(up: &Up, expected: &Value) -> Result<()> {
    up.wait(&format!("the output is {expected}"), DEADLINE, || {
        let found = output(up)?;
        ensure!(found == *expected, "{found}");
        Ok(true)
    })
}

fn read_output(up: &Up, _: &Case) -> Result<Value> {
    output(up)
}

/// The sorted rows of the append-only sinks, and the latest total of each customer.
fn output(up: &Up) -> Result<Value> {
    let broker = SingleBroker::of(up, COMMIT_LOG)?;
    let rows = |topic| -> Result<Vec<Value>> {
        let values = broker.consume(topic, "read_committed")?;
        values
            .iter()
            .map(|it| Ok(serde_json::from_str(it)?))
            .collect()
    };
    let text = |value: &Value| value.to_string().replace('"', "");
    let mut output = json!({});
    for (topic, name, number) in [
        ("minutes", "customer", "total"),
        ("named", "city", "amount"),
    ] {
        let line = |row: &Value| format!("{} {}", text(&row[name]), row[number]);
        let mut lines: Vec<_> = rows(topic)?.iter().map(line).collect();
        lines.sort();
        output[topic] = json!(lines);
    }
    for row in rows("totals")? {
        output["totals"][text(&row["customer"])] = row["total"].clone();
    }
    Ok(output)
}
