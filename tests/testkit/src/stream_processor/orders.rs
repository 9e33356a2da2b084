//! Checks `examples/stream-processor.yaml` against DuckDB, on either host.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;

use crate::command::output;
use crate::python::python_path;

const CUSTOMERS: u32 = 40;
const ORDERS_PER_MINUTE: u32 = 300;
const DEADLINE: Duration = Duration::from_secs(180);

/// Prints the number of expected rows, and those that are missing or surplus.
const COMPARE: &str = r#"
import duckdb
print(*duckdb.sql("""
WITH expected AS (
  SELECT customer, date_trunc('minute', ordered_at), count(*), sum(amount)
  FROM read_json('orders', columns = {customer: 'TEXT', amount: 'DECIMAL(10, 2)', ordered_at: 'TIMESTAMP'}) GROUP BY ALL),
actual AS (
  FROM read_json('totals', columns = {customer: 'TEXT', window_start: 'TIMESTAMP', orders: 'BIGINT', total: 'DECIMAL(38, 2)'}))
SELECT (SELECT count(*) FROM expected),
  (SELECT count(*) FROM (FROM expected EXCEPT ALL FROM actual)),
  (SELECT count(*) FROM (FROM actual EXCEPT ALL FROM expected))
""").fetchall()[0])
"#;

/// Runs `quorate kafka` with these arguments, which may redirect its input, and returns its output.
pub type OrderTopics<'a> = &'a dyn Fn(&str) -> Result<String>;

/// Produces orders before, during and after `fault`. The committed totals must equal DuckDB's.
pub fn check_example(kafka: OrderTopics<'_>, fault: &dyn Fn() -> Result<()>) -> Result<()> {
    let (folder, duckdb) = (
        tempfile::tempdir()?,
        python_path("duckdb-2.0.1", &["duckdb==2.0.1"])?,
    );
    let (batch, mut rng, mut orders) = (
        folder.path().join("batch"),
        fastrand::Rng::with_seed(1),
        String::new(),
    );
    // A batch spans one minute, so that no order is late whichever partition gets it first.
    let mut produce = |minute: u32| {
        let (mut keyed, mut values) = (String::new(), String::new());
        for index in 0..ORDERS_PER_MINUTE {
            let order = json!({
                "customer": format!("customer-{}", index % CUSTOMERS),
                "amount": f64::from(rng.u32(1..100_000)) / 100.0,
                "ordered_at": format!("2026-01-01 12:{minute:02}:{:02}", rng.u32(..60)),
            });
            keyed += &format!("{index}|{order}\n");
            values += &format!("{order}\n");
        }
        std::fs::write(&batch, keyed)?;
        kafka(&format!("produce orders --keys '|' <{}", batch.display())).map(|_| values)
    };
    for minute in 0..10 {
        match minute {
            // The fault must hit a job with published output, open windows and unread input.
            3 => drop(await_totals(kafka, 1)?),
            5 => fault()?,
            _ => {}
        }
        orders += &produce(minute)?;
    }
    // These orders close the earlier windows. Their own stays open.
    produce(30)?;
    std::fs::write(
        folder.path().join("totals"),
        await_totals(kafka, 10 * CUSTOMERS)?,
    )?;
    std::fs::write(folder.path().join("orders"), orders)?;
    let counts = output(
        Command::new("python3")
            .args(["-c", COMPARE])
            .env("PYTHONPATH", duckdb)
            .current_dir(&folder),
    )?;
    ensure!(
        counts.trim() == format!("{} 0 0", 10 * CUSTOMERS),
        "expected, missing and surplus rows: {counts}"
    );
    Ok(())
}

/// `quorate kafka tail` reads with `read_committed`.
fn await_totals(kafka: OrderTopics<'_>, rows: u32) -> Result<String> {
    let started = Instant::now();
    loop {
        let totals = kafka("tail totals --all");
        let found = totals.as_ref().map(|it| it.lines().count());
        if found.is_ok_and(|found| found >= rows as usize) {
            return totals;
        }
        ensure!(
            started.elapsed() < DEADLINE,
            "waiting for {rows} totals: {found:?}"
        );
        std::thread::sleep(Duration::from_millis(300));
    }
}
