//! A job and its CommitLog without any security or safety field.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::local_host::{DEADLINE, LocalHost};

const SQL: &str = "
CREATE TABLE orders (amount INT, t BIGINT, ts AS TO_TIMESTAMP_LTZ(t, 0), WATERMARK FOR ts AS ts)
WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json');
CREATE TABLE totals (opened TIMESTAMP(3) PRIMARY KEY NOT ENFORCED, total INT)
WITH ('connector' = 'upsert-kafka', 'topic' = 'totals', 'key.format' = 'json', 'value.format' = 'json');
INSERT INTO totals SELECT window_start, SUM(amount)
FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end;";

/// In 2062.
const WRONG_DATE: u64 = 2_903_299_200;

fn await_output(host: &LocalHost, command: &str, text: &str) -> Result<()> {
    host.up.wait(text, DEADLINE, || {
        let printed = host.sh(command)?;
        ensure!(printed.contains(text), "{printed}");
        Ok(true)
    })
}

#[test]
fn a_job_has_its_own_user_keeps_late_rows_compacts_totals_and_pauses_at_a_wrong_date() -> Result<()>
{
    let host = LocalHost::start_secure("StreamProcessor")?;
    host.apply_document(json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog", "metadata": { "name": "events" },
        "spec": { "brokers": 1, "declaredTopics": [{ "name": "orders", "partitions": 1 }] },
    }))?;
    host.create(json!({ "replicas": 1, "commitLog": { "name": "events" }, "sql": SQL }))?;
    host.up.wait_ready("commitlog", "events", DEADLINE)?;
    let used = host.resource()?["status"]["uses"][0].take();
    ensure!(used["user"] == "streamprocessor/demo", "{used}");
    let order = |amount: u32, time: u64| {
        let order = json!({ "amount": amount, "t": time });
        host.sh(&format!("echo '{order}' | quorate kafka produce orders"))
    };

    order(10, 30)?;
    order(1, 90)?;
    await_output(&host, "quorate kafka tail totals --all", r#""total":10"#)?;
    let described = host.sh("quorate kafka configs totals")?;
    ensure!(described.contains("compact"), "{described}");

    order(1000, 40)?;
    await_output(
        &host,
        "quorate kafka tail default.demo.late --all",
        r#""amount":1000"#,
    )?;

    order(1, WRONG_DATE)?;
    await_output(
        &host,
        "quorate get streamprocessor demo -o json",
        "scan.watermark.max-future",
    )
}
