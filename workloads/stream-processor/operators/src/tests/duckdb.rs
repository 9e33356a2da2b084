//! Compares the final rows of generated queries with DuckDB's.

use std::io::Write;
use std::ops::Range;
use std::process::{Command, Stdio};

use fastrand::Rng;
use quorate_stream_sql::Value;

use super::generator::{Generator, dialects};
use super::job::{Job, Record};
use crate::ChangeKind;

const SEEDS_PER_INPUT: u64 = 25;
const VERSIONS: &str = "CREATE VIEW versions AS SELECT k, v, s, d, ts
    FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM b) WHERE n = 1;";
/// Installs DuckDB once, runs a JSON array of scripts, and prints the sorted rows of each.
const ORACLE: &str = r#"
import json, os, pathlib, subprocess, sys, tempfile
folder = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache", "quorate/tools", sys.implementation.cache_tag, "duckdb-2.0.1").expanduser()
if not folder.exists():
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder.parent) as new:
        subprocess.check_call([sys.executable, "-m", "pip", "install", "-q", "-t", new + "/site", "duckdb==2.0.1"], stdout=2)
        folder.exists() or os.rename(new + "/site", folder)
sys.path.insert(0, str(folder))
import duckdb
database = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
def run(script):
    rows = database.execute(script).fetchall()
    return sorted(",".join("NULL" if value is None else str(value) for value in row) for row in rows)
json.dump([run(script) for script in json.load(sys.stdin)], sys.stdout)
"#;

struct Event {
    table: &'static str,
    kind: ChangeKind,
    record: Record,
}

/// Rows of all tables, out of order. The times of a table are distinct, and start before 1970.
fn events(seed: u64) -> Vec<Event> {
    let (mut rng, mut events) = (Rng::with_seed(seed / SEEDS_PER_INPUT), Vec::new());
    for table in ["a", "b", "u"] {
        let mut second = -20;
        for _ in 0..40 {
            second += rng.i64(1..4);
            let mut record = [
                Value::Int(rng.i64(0..if table == "u" { 12 } else { 4 })),
                Value::Int(rng.i64(-3..6)),
                rng.choice(["", "a", "ab", "bab", " é ", "B"])
                    .unwrap()
                    .into(),
                Value::Decimal(rng.i128(-4..9) * 65),
                Value::from_millis(second * 1000),
            ];
            if let Some(value) = record[usize::from(table == "u")..4].get_mut(rng.usize(..9)) {
                *value = Value::Null;
            }
            let kind = match table {
                "u" if rng.u32(..4) == 0 => ChangeKind::Delete,
                "u" => ChangeKind::UpdateAfter,
                _ => ChangeKind::Insert,
            };
            events.push((
                second + rng.i64(0..12),
                Event {
                    table,
                    kind,
                    record,
                },
            ));
        }
    }
    events.sort_by_key(|(arrival, _)| *arrival);
    events.into_iter().map(|(_, event)| event).collect()
}

fn create_tables(events: &[Event]) -> String {
    let rows = events.iter().enumerate().map(|(arrival, event)| {
        let values = event.record.each_ref().map(|value| match value {
            Value::Int(value) => value.to_string(),
            Value::Decimal(value) => format!("{value} * 0.01"),
            Value::String(text) => format!("'{text}'"),
            _ => "NULL".to_owned(),
        });
        format!(
            "('{}', {}, {arrival}, {})",
            event.table,
            event.kind.is_retraction(),
            values.join(", ")
        )
    });
    format!(
        "CREATE OR REPLACE TABLE e AS SELECT * REPLACE (k::BIGINT AS k, v::BIGINT AS v, d::DECIMAL(20, 2) AS d, make_timestamp(ts) AS ts)
           FROM (VALUES {}) t(name, deleted, pt, k, v, s, d, ts);
         CREATE OR REPLACE TABLE a AS FROM e WHERE name = 'a';
         CREATE OR REPLACE TABLE b AS FROM e WHERE name = 'b';
         -- Deduplication drops a row that arrives after a newer one, so it never becomes a version.
         CREATE OR REPLACE TABLE versions AS FROM b QUALIFY ts = max(ts) OVER (PARTITION BY k ORDER BY pt);
         CREATE OR REPLACE TABLE u AS FROM e WHERE name = 'u' QUALIFY pt = max(pt) OVER (PARTITION BY k) AND NOT deleted;",
        rows.collect::<Vec<_>>().join(", ")
    )
}

fn run_duckdb(scripts: &[String]) -> Vec<Vec<String>> {
    let mut python = Command::new("python3");
    python.args(["-c", ORACLE]);
    let mut child = python
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(&serde_json::to_vec(scripts).unwrap())
        .unwrap();
    serde_json::from_slice(&child.wait_with_output().unwrap().stdout).expect("DuckDB answers")
}

/// Runs a query with random restarts, and with the latest watermarks that make no row late.
fn run_operators(query: &str, seed: u64) -> Vec<String> {
    let (mut job, mut rng, events) = (
        Job::new(&format!("{VERSIONS}\n{query}")),
        Rng::with_seed(seed),
        events(seed),
    );
    let rows_per_watermark = rng.choice([1, 4, 30]).unwrap();
    for (index, event) in events.iter().enumerate() {
        if rng.u32(..rows_per_watermark) == 0 {
            let unread = events[index..]
                .iter()
                .filter(|other| other.table == event.table);
            let earliest = unread
                .filter_map(|event| event.record[4].as_millis())
                .min()
                .unwrap();
            // As in Flink, a row exactly at a session's end extends it only while it is open.
            job.advance_table(
                event.table,
                earliest - 1 - i64::from(query.contains("SESSION")),
            );
        }
        if rng.u32(..30) == 0 {
            job.restart(None);
        }
        job.send(event.table, event.kind, &event.record);
    }
    job.advance(i64::MAX);
    assert_eq!(job.rejected, []);
    job.expire_all();
    assert_eq!(
        job.state_entries(),
        0,
        "state outlives its windows and its TTL"
    );
    job.result()
}

fn compare(seeds: Range<u64>) {
    let (mut queries, mut scripts) = (Vec::new(), Vec::new());
    for seed in seeds.clone() {
        let [query, mut script] = dialects(&Generator(Rng::with_seed(seed)).statement());
        if seed == seeds.start || seed % SEEDS_PER_INPUT == 0 {
            script.insert_str(0, &create_tables(&events(seed)));
        }
        queries.push(query);
        scripts.push(script);
    }
    let expected = run_duckdb(&scripts);
    let with_rows = expected.iter().filter(|rows| !rows.is_empty()).count();
    assert!(
        with_rows * 10 > queries.len() * 8,
        "only {with_rows} queries return rows"
    );
    let mut failures = 0;
    for ((seed, query), expected) in seeds.zip(&queries).zip(&expected) {
        if std::panic::catch_unwind(|| assert_eq!(run_operators(query, seed), *expected)).is_err() {
            eprintln!("seed {seed}: {query}");
            failures += 1;
        }
    }
    assert_eq!(failures, 0);
}

#[test]
fn generated_queries_match_duckdb() {
    quorate_requirements::require!(PIP);
    compare(0..150);
}

#[test]
#[ignore = "soak"]
fn thousands_of_generated_queries_match_duckdb() {
    compare(150..3000);
}
