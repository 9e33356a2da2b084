//! Scalar functions where Flink differs from DuckDB, and at their edges.

use quorate_stream_sql::Value;

use super::job::Job;
use crate::ChangeKind;

fn evaluate(zone: &str, expression: &str) -> String {
    let mut job = Job::new(&format!(
        "SET 'table.local-time-zone' = '{zone}'; SELECT CAST({expression} AS STRING) FROM a"
    ));
    let time = Value::from_millis(1_706_708_730_678);
    job.send(
        "a",
        ChangeKind::Insert,
        &[
            Value::Int(1),
            Value::Int(1),
            "héllo world".into(),
            Value::Decimal(275),
            time,
        ],
    );
    if job.rejected.is_empty() {
        format!("<{}>", job.result().concat())
    } else {
        "error".to_owned()
    }
}

/// Each line holds an expression and what Flink 2.3.0 returns for it, cast to a string.
#[test]
fn expressions_have_flinks_results() {
    check("UTC", include_str!("scalar.txt"));
    check("Europe/Berlin", include_str!("berlin.txt"));
}

/// These results follow Flink's and Java's rules, but were not recorded from a run of Flink.
#[test]
fn urls_json_and_encodings_are_converted() {
    check("UTC", include_str!("conversions.txt"));
}

fn check(zone: &str, cases: &str) {
    let mut differences = Vec::new();
    for line in cases.lines() {
        let (expression, expected) = line.split_once(" => ").unwrap();
        let actual = std::panic::catch_unwind(|| evaluate(zone, expression)).ok();
        if actual.as_deref() != Some(expected) {
            differences.push(format!("{line}, not {actual:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn oversized_results_fail_the_row() {
    for expression in [
        "REPEAT(s, 2000000000)",
        "TO_BASE64(REPEAT(s, 1200000))",
        "URL_ENCODE(REPEAT(s, 1200000))",
        "JSON_OBJECT('a' VALUE REPEAT('ab', 8388608))",
        "ARRAY_JOIN(SPLIT(REPEAT(s, 1000), 'l'), REPEAT(s, 1000))",
        "CARDINALITY(SPLIT(REPEAT('ab', 8388608), ''))",
        "CARDINALITY(STR_TO_MAP(REPEAT(',', 500001)))",
        "CONCAT_WS(REPEAT('ab', 4194304), s, s, s)",
        "LPAD(s, 2000000000, 'x')",
        "REPLACE(REPEAT(s, 1000), 'l', REPEAT(s, 1000))",
        "REGEXP_REPLACE(REPEAT(s, 1000), 'l', REPEAT(s, 1000))",
        "CAST('1e' || REPEAT('9', 9) AS DECIMAL(5, 1))",
    ] {
        assert_eq!(evaluate("UTC", expression), "error", "{expression}");
    }
}

#[test]
fn a_random_column_has_one_value_per_row() {
    let mut job = Job::new("SELECT x = x, x = y FROM (SELECT UUID() AS x, UUID() AS y FROM a)");
    job.send("a", ChangeKind::Insert, &Default::default());
    assert_eq!(job.result(), ["TRUE,FALSE"]);
}

/// Flink wraps these around, or returns null.
#[test]
fn an_overflow_fails_the_row() {
    for expression in [
        "CAST(2147483647 AS INT) + CAST(v AS INT)",
        "9223372036854775807 + v",
        "-9223372036854775807 - v - v",
        "v * 4294967296 * 4294967296",
        "(-9223372036854775807 - v) / -v",
        "-(-9223372036854775807 - v)",
        "ABS(CAST(-2147483647 - v AS INT))",
        "ROUND(v * 9223372036854775807, -1)",
        "CAST(v * 300 AS TINYINT)",
        "CAST(v * 1e20 AS INT)",
        "CAST(v * 1e19 AS BIGINT)",
        "CAST(SQRT(-v) AS BIGINT)",
        "CAST(d * 9223372036854775807 AS BIGINT)",
        "CAST(d * 100 AS DECIMAL(3, 1))",
        "CAST(v * 100 AS DECIMAL(3, 1))",
        "CAST(v * 1e2 AS DECIMAL(3, 1))",
        "CAST('100' AS DECIMAL(3, 1))",
        "CAST(REPEAT('9', 38) AS DECIMAL(38, 0)) + v",
        "CAST(REPEAT('9', 38) AS DECIMAL(38, 0)) * d",
        "CAST(REPEAT('9', 38) AS DECIMAL(38, 0)) / d",
    ] {
        assert_eq!(evaluate("UTC", expression), "error", "{expression}");
    }
    check(
        "UTC",
        "9223372036854775806 + v => <9223372036854775807>
         MOD(-9223372036854775807 - v, -v) => <0>
         CAST(v * -128.9e0 AS TINYINT) => <-128>
         TRY_CAST(v * 300 AS TINYINT) => <NULL>
         TRY_CAST(d * 100 AS DECIMAL(3, 1)) => <NULL>",
    );
}
