//! Scalar expressions against `scalars.txt`, which has the types and values that Flink 2.3.0 gave
//! for the row below. Its types omit nullability and string lengths.

use quorate_stream_sql::{Mode, compile_with};
use serde_json::json;

use super::program::{Disruption, Outcome, Program};

const COLUMNS: &str =
    "n INT, big BIGINT, d DECIMAL(10, 2), x DOUBLE, f FLOAT, s STRING, z STRING, t TIMESTAMP(3)";

pub fn check() {
    let (mut selects, mut expected) = (Vec::new(), Vec::new());
    for (line, case) in (1..).zip(include_str!("scalars.txt").lines()) {
        let [expr, data_type, value] = case.split(" => ").collect::<Vec<_>>()[..] else {
            panic!("line {line} is malformed")
        };
        let sql = format!(
            "CREATE TABLE v ({COLUMNS}) WITH ('connector' = 'datagen'); SELECT {expr} FROM v"
        );
        let sink = compile_with(&sql, Mode::Test)
            .expect(expr)
            .nodes
            .pop()
            .expect("a sink");
        assert_eq!(sink.columns[0].data_type.to_string(), data_type, "{expr}");
        selects.push(format!(
            "INSERT INTO results SELECT {line}, CAST({expr} AS STRING) FROM v"
        ));
        expected.push(format!("+I[{line}, {}", &value[1..]));
    }
    let row = json!([
        7,
        1_234_567_890,
        12.75,
        2.25,
        1.5,
        "hello world",
        null,
        "2024-01-31 13:45:30.678"
    ]);
    let program = json!({
        "config": {},
        "statements": selects,
        "sources": [{"name": "v", "schema": [COLUMNS], "before": [["+I", row]], "after": []}],
        "sinks": [{"name": "results", "schema": ["line INT, text STRING"], "expected": expected}],
    });
    assert_eq!(Program(&program).run(Disruption::Kill), Outcome::Equal);
}
