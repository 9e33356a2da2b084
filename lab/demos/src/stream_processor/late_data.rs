//! Demo: what happens to records before and after the watermark passes their window.

use anyhow::Result;
use serde_json::{Value, json};

use super::job;
use crate::harness::{Assertion, Harness};

const SQL: &str = "
CREATE TABLE orders (amount INT, ordered_at TIMESTAMP(3), WATERMARK FOR ordered_at AS ordered_at - INTERVAL '10' SECOND)
WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE totals (window_start TIMESTAMP(3), total INT)
WITH ('connector' = 'kafka', 'topic' = 'totals', 'format' = 'json');
INSERT INTO totals SELECT window_start, SUM(amount)
FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ordered_at), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end;";

pub(super) fn resource() -> Value {
    job::resource(json!({ "sql": SQL, "deadLetter": { "topic": "rejected" } }))
}

fn order(time: &str, amount: i32) -> String {
    json!({ "ordered_at": format!("2026-01-01 {time}"), "amount": amount }).to_string()
}

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    let send = async |record: String, remark: &str| {
        harness.pause(3).await;
        harness.say(format!("{record} {remark}"));
        job::produce(harness, "orders", record).await
    };
    harness.say("the job sums orders per minute, and its watermark trails each partition by 10 s");
    send(order("12:00:30", 1), "opens the window of 12:00").await?;
    send(order("12:01:05", 0), "is too early to close it").await?;
    send(order("12:00:58", 20), "is out of order, but in time").await?;
    let holder = async || {
        Ok(job::status(harness).await?["watermarkHeldBy"]
            .as_str()
            .map(str::to_owned))
    };
    let holder = harness.wait("the status names a partition", holder).await?;
    harness.say(format!(
        "{holder} holds back the watermark; now every partition reaches 12:01:15"
    ));
    job::broadcast(harness, "orders", vec![order("12:01:15", 0)]).await?;
    let totals = job::await_rows(harness, "totals", &|rows| !rows.is_empty()).await?;
    harness.say(format!("the window closes: {}", totals[0]));

    send(order("12:00:59", 300), "is late").await?;
    send("{oops".into(), "is not JSON").await?;
    let rejected = job::await_rows(harness, "rejected", &|rows| rows.len() >= 2).await?;
    for letter in &rejected {
        harness.say(format!("dead letter: {letter}"));
    }
    let counted = async || {
        let status = job::status(harness).await?;
        let counts = ["lateRecords", "undecodableRecords"].map(|it| status[it].as_u64());
        Ok(counts
            .iter()
            .all(|count| *count > Some(0))
            .then_some(counts))
    };
    let counts = harness.wait("the status counts both", counted).await?;
    let totals = job::await_rows(harness, "totals", &|_| true).await?;
    let has = |reason: &str| rejected.iter().any(|letter| letter["reason"] == reason);
    Ok(vec![
        Assertion::new(
            totals.len() == 1 && totals[0]["total"] == 21,
            "the window has the order that came out of order, and not the late one",
        ),
        Assertion::new(
            rejected.len() == 2 && has("late") && has("undecodable"),
            "the dead-letter topic has the late and the undecodable record",
        ),
        Assertion::new(
            counts == [Some(1); 2],
            "the status counts each of them once",
        ),
    ])
}
