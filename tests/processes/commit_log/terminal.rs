//! Checks `quorate kafka` and the broker's HTTP API against a running CommitLog.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{Log, READ, TOPIC};

const LINES: &str = "lines";

/// Produces, consumes and inspects with `quorate kafka` and curl. The consumer group has read `reads` times before.
pub fn check_commands(log: &Log, reads: u64) -> Result<()> {
    let read = log.run_shell(&[
        &format!("seq 5000 | quorate kafka produce {LINES}"),
        &format!("seq 5001 9999 | sed 's/^/key:/' | quorate kafka produce {LINES} --keys :"),
        &format!("quorate kafka tail {LINES} --all | sort -n"),
    ])?;
    let expected: String = (1..10_000).map(|number| format!("{number}\n")).collect();
    ensure!(read == expected, "{} lines are read", read.lines().count());
    log.up.run(&["kafka", "verify"])?;
    let topics = log.up.run(&["kafka", "topics"])?;
    ensure!(
        topics.lines().any(|line| line.starts_with(LINES)),
        "{topics}"
    );

    let lag = log.up.run(&["kafka", "lag", "readers"])?;
    let row = lag.lines().find(|line| line.starts_with(TOPIC));
    let cells: Vec<_> = row.context(lag.clone())?.split_whitespace().collect();
    let numbers = cells[1..5].iter().map(|cell| cell.parse::<u64>());
    let numbers = numbers.collect::<Result<Vec<_>, _>>()?;
    let (next, end) = (reads * READ, numbers[2]);
    ensure!(numbers == [0, next, end, end - next], "{lag}");

    let addresses = log.addresses()?;
    let first = addresses.split(',').next().context("no address")?;
    let http_address = first.replace(":9092", ":7070");
    let see = |path: &str| -> Result<Value> {
        let printed = log.run_shell(&[&format!("curl -sfL 'http://{http_address}/{path}'")])?;
        Ok(serde_json::from_str(&printed)?)
    };
    let group = see("groups/readers")?;
    ensure!(group["lag"] == end - next, "{group}");
    let seen = see(&format!("topics/{LINES}/records?limit=1000"))?;
    let partitions = seen["partitions"].as_array().context("no partitions")?;
    let records = partitions
        .iter()
        .flat_map(|one| one["records"].as_array())
        .flatten();
    let is_line = |record: &Value| {
        let line = record["value"].as_str();
        line.is_some_and(|line| line.parse::<u32>().is_ok())
    };
    let (lines, others): (Vec<_>, Vec<_>) = records.partition(|one| is_line(one));
    ensure!(lines.len() >= 250 && others.is_empty(), "{seen}");

    let groups = log.up.run(&["kafka", "groups"])?;
    ensure!(
        groups.contains("readers") && groups.contains("Empty"),
        "{groups}"
    );
    Ok(())
}
