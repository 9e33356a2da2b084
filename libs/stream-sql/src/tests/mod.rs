//! Tests of whole scripts. The operators' tests and Flink's test programs check the results.

mod compatibility;
mod fuzz;
mod malformed;
mod plans;
mod refusals;
mod statements;
mod types;

use crate::{Mode, Plan, SqlError, compile_with};

/// One line, so that the statement under test is on line 2.
const TABLES: &str = "\
    CREATE TABLE orders (id BIGINT, customer STRING, n INT, amount DECIMAL(10, 2), \
      items ARRAY<ROW<sku STRING, tags MAP<STRING, INT>>>, ts TIMESTAMP(3), clock AS PROCTIME(), \
      WATERMARK FOR ts AS ts - INTERVAL '5' SECOND) \
      WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json'); \
    CREATE TABLE rates (customer STRING PRIMARY KEY NOT ENFORCED, rate DOUBLE, \
      ts TIMESTAMP(3) METADATA FROM 'timestamp', WATERMARK FOR ts AS ts) \
      WITH ('connector' = 'upsert-kafka', 'topic' = 'rates', 'key.format' = 'raw', 'value.format' = 'json'); \
    CREATE TABLE totals (customer STRING, total BIGINT, PRIMARY KEY (customer) NOT ENFORCED) \
      WITH ('connector' = 'upsert-kafka', 'topic' = 'totals', 'key.format' = 'json', 'value.format' = 'json'); \
    CREATE TABLE log (customer STRING, total BIGINT) \
      WITH ('connector' = 'kafka', 'topic' = 'log', 'format' = 'avro-confluent'); \
    CREATE VIEW windowed AS SELECT * FROM TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE);";

fn try_plan(statements: &str) -> Result<Plan, SqlError> {
    compile_with(&format!("{TABLES}\n{statements}"), Mode::Interactive)
}

fn plan(statements: &str) -> Plan {
    try_plan(statements).unwrap_or_else(|error| panic!("{statements}: {error}"))
}

/// The cases of a file in `testdata`: a line of SQL, then `-- ` and the expected result.
fn cases(file: &str) -> Vec<(String, String)> {
    let text = std::fs::read_to_string(format!("testdata/{file}")).expect("the file exists");
    let split = |case: &str| {
        case.trim()
            .split_once("\n-- ")
            .map(|(sql, result)| (sql.to_owned(), result.to_owned()))
    };
    text.split("\n\n")
        .map(|case| split(case).expect("a result"))
        .collect()
}

/// Reports all cases with another result at once.
fn check(file: &str, result: fn(&str) -> String) {
    let mut wrong = String::new();
    for (sql, expected) in cases(file) {
        let actual = result(&sql);
        if actual != expected {
            wrong += &format!("{sql}\n-- {actual}\n\n");
        }
    }
    assert!(wrong.is_empty(), "{file} has other results for:\n{wrong}");
}
