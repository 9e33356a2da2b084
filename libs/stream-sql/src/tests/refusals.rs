//! Errors and their positions.

use super::{TABLES, check, try_plan};
use crate::compile;

#[test]
fn errors_point_at_their_cause() {
    check("refusals.txt", |sql| match try_plan(sql) {
        Err(error) if error.position.line == 2 => format!(
            "at `{:.12}`: {}",
            &sql[error.position.column as usize - 1..],
            error.message
        ),
        other => format!("{:?}", other.err()),
    });
}

#[test]
fn credentials_are_refused_and_never_repeated() {
    for option in [
        "'properties.sasl.jaas.config' = 'password=\"hunter2\"'",
        "'properties.ssl.key.PASSWORD' 'hunter2'",
        "'avro-confluent.basic-auth.user-info' = 'me:hunter2'",
        "'avro-confluent.bearer-auth.token' = hunter2",
        "'avro-confluent.url' = 'https://me:hunter2@registry'",
        "'properties.bootstrap.servers' = 'me:hunter2@broker:9092'",
    ] {
        for sql in [
            format!("CREATE TABLE t (a INT) WITH ({option})"),
            format!("SET {option}"),
        ] {
            let message = compile(&sql).expect_err(&sql).message;
            assert!(
                message.starts_with("credentials") && !message.contains("hunter2"),
                "{message}"
            );
        }
    }
}

#[test]
fn a_resource_cannot_print_or_use_test_options() {
    for (sql, expected) in [
        ("SELECT id FROM orders", "needs INSERT INTO"),
        (
            "CREATE TABLE t (a INT) WITH ('connector' = 'print')",
            "quorate stream run",
        ),
        (
            "CREATE TABLE t (a INT) WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json', 'changelog' = 'true')",
            "'changelog' is not supported",
        ),
    ] {
        let error = compile(&format!("{TABLES}{sql}")).expect_err(sql);
        assert!(error.message.contains(expected), "{error}");
    }
}

#[test]
fn a_debezium_placeholder_is_text_or_whole_bytes() {
    for value in ["", "hex:", "hex:5", "hex:+5", "hex:é"] {
        let sql = format!(
            "CREATE TABLE t (a INT) WITH ('connector' = 'kafka', 'topic' = 't', \
             'format' = 'debezium-json', 'debezium-json.unavailable.value.placeholder' = '{value}')"
        );
        let error = compile(&sql).expect_err(&sql);
        assert!(error.message.contains("1 to 1024 bytes"), "{error}");
    }
}

#[test]
fn lines_count_from_the_first_comment() {
    let error =
        compile("\u{feff}-- A job.\n\n  CREATE TABLE t (a TEXT)").expect_err("an unknown type");
    assert_eq!(
        error.to_string(),
        "line 3, column 21: the type TEXT is not supported"
    );
}
