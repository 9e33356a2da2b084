//! Derived tables, names, hints and settings, and scripts with several errors.

use super::{plan, try_plan};
use crate::compare;

fn explain(sql: &str) -> String {
    plan(sql).explain()
}

#[test]
fn statements_shape_the_plan() {
    for (sql, expected) in [
        (
            "ALTER TABLE log SET ('format' = 'csv'); ALTER TABLE log ADD (t TIMESTAMP(3), WATERMARK FOR t AS t); SELECT t FROM log",
            "topic log (csv)\n  watermark  t\n",
        ),
        (
            "CREATE TABLE t (x AS n + 1) WITH ('topic' = 't') LIKE orders; SELECT x FROM t",
            "topic t (json)\n  watermark  ts - 5 s",
        ),
        (
            "CREATE TABLE t (WATERMARK FOR ts AS ts) LIKE orders (OVERWRITING WATERMARKS); SELECT n FROM t",
            "watermark  ts\n",
        ),
        (
            "CREATE TABLE t WITH ('connector' = 'datagen') LIKE rates (EXCLUDING ALL); SELECT * FROM t",
            "second\n  columns    customer STRING, rate DOUBLE\n",
        ),
        (
            "CREATE TABLE base (a INT); CREATE TABLE t WITH ('connector' = 'datagen') LIKE base; SELECT a FROM t",
            "t.source",
        ),
        (
            "CREATE TABLE t (n BIGINT, x INT) WITH ('connector' = 'blackhole') AS SELECT id, n FROM orders",
            "blackhole\n  columns    x INT, id BIGINT, n BIGINT",
        ),
        (
            "DROP TABLE IF EXISTS t; DROP TABLE log; CREATE VIEW log AS SELECT n FROM orders; SELECT * FROM log",
            "orders.source",
        ),
        (
            "CREATE TABLE IF NOT EXISTS orders (a INT); SELECT n FROM orders",
            "CREATE of a declared name",
        ),
        (
            "CREATE DATABASE d; USE d; CREATE TABLE orders LIKE default_database.log; SELECT orders.total FROM orders",
            "d.orders.source",
        ),
        (
            "USE d; WITH t AS (SELECT n FROM default_catalog.default_database.orders) SELECT * FROM t",
            "from       orders.source",
        ),
        (
            "SELECT n FROM orders /*+ OPTIONS('topic' = 'other') */ AS o",
            "topic other",
        ),
        (
            "INSERT INTO log /*+ OPTIONS('format' = 'csv') */ SELECT customer, id FROM orders",
            "topic log (csv)",
        ),
        (
            "SET table.exec.state.ttl=2h; SELECT COUNT(*) FROM orders",
            "state TTL 2 h",
        ),
        (
            "SET table.exec.state.ttl=2h; RESET; SELECT COUNT(*) FROM orders",
            "on one worker\n",
        ),
    ] {
        let text = explain(sql);
        assert!(text.contains(expected), "{sql}\n{text}");
    }
}

#[test]
fn settings_without_effect_are_listed_and_change_nothing_else() {
    let tuned = explain(
        "SET parallelism.default = 4;
        SELECT /*+ BROADCAST(orders) */ n
        FROM orders /*+ OPTIONS('properties.client.id' = 'a') */",
    );
    let listed = "without effect\n  line 2     'parallelism.default'\n  line 3     the hint BROADCAST\n  line 4     'properties.client.id'\n";
    assert_eq!(tuned, explain("SELECT n FROM orders") + listed);
}

#[test]
fn all_errors_are_reported_once() {
    let script =
        "CREATE TABLE t (a INT) WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json',
          'sink.partitioner' = 'com.example.Mine',
          'properties.interceptor.classes' = 'com.example.Other');
        CREATE TABLE j (a BIGINT) WITH ('connector' = 'jdbc', 'table-name' = 'j');
        CREATE FUNCTION f AS 'com.example.F';
        CREATE VIEW v AS SELECT a FROM t WHERE a BETWEEN SYMMETRIC 1 AND 2;
        SELECT * FROM v; INSERT INTO j SELECT COUNT(*) FROM t;
        SELECT SOUNDEX(a),
          LUHN(a)
        FROM j WHERE missing > 1;
        INSERT INTO log SELECT 'a', COUNT(*) FROM t";
    let expected = [
        (3, "sink.partitioner"),
        (4, "interceptor"),
        (5, "'jdbc'"),
        (6, "user-defined"),
        (7, "BETWEEN SYMMETRIC"),
        (9, "SOUNDEX"),
        (10, "LUHN"),
        (11, "missing"),
        (12, "can only append"),
    ];
    let errors = try_plan(script).expect_err("it is invalid").to_string();
    assert_eq!(errors.lines().count(), expected.len(), "{errors}");
    for (error, (line, text)) in errors.lines().zip(expected) {
        assert!(
            error.starts_with(&format!("line {line},")) && error.contains(text),
            "{errors}"
        );
    }
}

#[test]
fn another_time_zone_needs_a_reset_exactly_if_the_state_depends_on_it() {
    for (key, is_compatible) in [
        ("TUMBLE(ts, INTERVAL '1' DAY)", true),
        ("TUMBLE(clock, INTERVAL '1' DAY)", false),
        ("HOUR(TO_TIMESTAMP_LTZ(id))", false),
    ] {
        let in_zone = |zone| {
            plan(&format!(
                "SET 'table.local-time-zone' = '{zone}'; SELECT COUNT(*) FROM orders GROUP BY {key}"
            ))
        };
        for old in ["UTC", "Asia/Tokyo"] {
            assert_eq!(
                compare(&in_zone(old), &in_zone("Europe/Berlin")).is_compatible(),
                is_compatible,
                "{key}"
            );
        }
    }
}

#[test]
fn a_source_that_starts_to_retract_needs_a_reset() {
    let with = |options| {
        plan(&format!(
            "SELECT MAX(n) FROM orders /*+ OPTIONS('format' = {options}) */"
        ))
    };
    let changes = "'debezium-json', 'debezium-json.whole-rows-without-repeats' = 'true'";
    assert!(compare(&with("'json'"), &with("'avro'")).is_compatible());
    assert!(!compare(&with("'json'"), &with(changes)).is_compatible());
}

#[test]
fn a_keyless_debezium_source_needs_an_option_unless_it_already_runs() {
    for format in ["debezium-json", "debezium-avro-confluent"] {
        let script = |options: &str| {
            format!(
                "CREATE TABLE t (id INT, amount INT)
                 WITH ('connector' = 'kafka', 'topic' = 't', 'format' = '{format}'{options});
                 CREATE TABLE total (amount INT)
                 WITH ('connector' = 'kafka', 'topic' = 'total', 'format' = '{format}');
                 INSERT INTO total SELECT SUM(amount) FROM t"
            )
        };
        let option = format!("'{format}.whole-rows-without-repeats' = 'true'");
        let error = crate::compile(&script("")).expect_err("it has no key");
        assert!(
            error.message.starts_with("`t` needs PRIMARY KEY"),
            "{error}"
        );
        assert!(error.message.contains(&option), "{error}");

        let running = crate::compile_accepted(&script(""), crate::Mode::Resource);
        let running = running.expect("it keeps its plan");
        let edited = crate::compile(&script(&format!(", {option}"))).expect("it has the option");
        let edit = compare(&running, &edited);
        assert!(edit.is_compatible() && edit.dropped.is_empty() && edit.added.is_empty());
    }
}

#[test]
fn the_readers_of_a_debezium_table_may_use_different_columns() {
    let plan = crate::compile_with(
        "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, a INT, b INT, c INT)
         WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'debezium-json');
         SELECT a FROM t EXCEPT SELECT b FROM t",
        crate::Mode::Test,
    );
    let plan = plan.expect("it is valid");
    let options = plan.kafka_tables()[0].debezium.as_ref();
    assert_eq!(options.map(|it| &it.unused_columns[..]), Some(&[3][..]));
}
