//! Debezium's truncate events.

use std::collections::BTreeMap;

use quorate_wire::stream_processor::{Job, JobPhase};
use serde_json::{Value, json};

use crate::Config;
use crate::embedded::TestCluster;

const KEY: &str = "PRIMARY KEY NOT ENFORCED";

fn start(key: &str, options: &str, partitions: i32) -> TestCluster {
    let job = Job {
        generation: 1,
        replicas: 2,
        sql: format!(
            "CREATE TABLE t (id INT {key}, n INT)
               WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'debezium-json'{options});
             CREATE TABLE sums (n INT {KEY}, ids BIGINT)
               WITH ('connector' = 'upsert-kafka', 'topic' = 'sums', 'key.format' = 'json', 'value.format' = 'json');
             INSERT INTO sums SELECT n, SUM(CAST(id AS BIGINT)) FROM t GROUP BY n;"
        ),
        dead_letter_topic: Some("dead".into()),
        ..Job::default()
    };
    // With this budget, the truncate of one key group pauses several times.
    let config = Config {
        file_bytes: 1024,
        ..Config::new(String::new(), "test.job".into(), 1)
    };
    let mut test = TestCluster::with_config(job, config);
    test.kafka.create_topic("t", partitions.try_into().unwrap());
    test.settle();
    test
}

fn append(test: &mut TestCluster, event: &Value) {
    let event = event.to_string();
    test.kafka.append("t", 0, None, Some(event.as_bytes()), 0);
}

/// Inserts rows with `n` 1, truncates the table, and inserts some of their keys with `n` 2.
fn write_events(test: &mut TestCluster, rows: i64) {
    for id in 1..=rows {
        append(test, &json!({ "op": "c", "after": { "id": id, "n": 1 } }));
    }
    append(test, &json!({ "op": "t" }));
    for id in 1..=rows / 2 {
        append(test, &json!({ "op": "c", "after": { "id": id, "n": 2 } }));
    }
}

fn sums(test: &mut TestCluster) -> Vec<String> {
    test.run_for(5000);
    test.checkpoint();
    let records = test.kafka.read_committed("sums").into_iter();
    let latest = BTreeMap::from_iter(records.map(|it| (it.key, it.value)));
    let values = latest.into_values().flatten();
    values.map(|it| String::from_utf8(it).unwrap()).collect()
}

#[test]
fn a_truncate_deletes_the_earlier_rows_through_a_kill() {
    let mut test = start(KEY, "", 1);
    write_events(&mut test, 1000);
    test.checkpoint();
    test.restart(1);
    test.settle();
    assert_eq!(sums(&mut test), [r#"{"n":2,"ids":125250}"#]);
}

#[test]
fn a_truncate_that_cannot_be_applied_pauses_the_job_despite_dead_letters() {
    for (key, partitions, cause) in [("", 1, "no PRIMARY KEY"), (KEY, 2, "several partitions")] {
        let mut test = start(key, "", partitions);
        write_events(&mut test, 2);
        test.run_until(|it| it.cluster.status().phase == JobPhase::Paused);
        let message = test.cluster.status().problems[0].message.clone();
        assert!(message.contains("offset 2 is a TRUNCATE"), "{message}");
        assert!(message.contains(cause), "{message}");
        assert!(!message.contains("deadLetter"), "{message}");
    }
}

#[test]
fn a_table_can_ignore_truncates() {
    let options = ", 'debezium-json.ignore-truncates' = 'true'";
    let mut test = start(KEY, options, 2);
    write_events(&mut test, 2);
    assert_eq!(
        sums(&mut test),
        [r#"{"n":1,"ids":2}"#, r#"{"n":2,"ids":1}"#]
    );
}
