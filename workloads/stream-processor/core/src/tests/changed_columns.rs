//! Columns that the database adds, renames or drops while a job reads its Debezium events.

use quorate_stream_sql::Mode;
use quorate_wire::stream_processor::{Job, JobPhase};
use serde_json::{Value, json};

use crate::embedded::TestCluster;

const FORMAT: &str = "'format' = 'debezium-json'";

fn start() -> TestCluster {
    let job = Job {
        generation: 1,
        replicas: 2,
        sql: format!(
            "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, fee INT, note INT)
               WITH ('connector' = 'kafka', 'topic' = 't', {FORMAT});
             CREATE TABLE sums (one INT PRIMARY KEY NOT ENFORCED, fees INT)
               WITH ('connector' = 'upsert-kafka', 'topic' = 'sums', 'key.format' = 'json', 'value.format' = 'json');
             INSERT INTO sums SELECT 1, SUM(fee) FROM t;"
        ),
        dead_letter_topic: Some("dead".into()),
        ..Job::default()
    };
    let mut test = TestCluster::new(job, Mode::Resource);
    test.kafka.create_topic("t", 2);
    test
}

/// The ways in which Kafka Connect's JSON converter writes an update with this row.
const ENCODINGS: [fn(&Value) -> String; 2] = [with_schema, without_schema];

fn with_schema(after: &Value) -> String {
    let names = after.as_object().unwrap().keys();
    let fields = Value::from_iter(names.map(|name| json!({ "field": name, "type": "int32" })));
    let schema = json!({ "type": "struct", "fields": [{ "field": "after", "type": "struct", "fields": fields }] });
    format!(
        r#"{{"schema":{schema},"payload":{}}}"#,
        without_schema(after)
    )
}

fn without_schema(after: &Value) -> String {
    json!({ "op": "u", "after": after }).to_string()
}

fn append(test: &mut TestCluster, partition: i32, event: &str) {
    test.kafka
        .append("t", partition, None, Some(event.as_bytes()), 0);
}

fn fees(test: &mut TestCluster) -> Value {
    test.checkpoint();
    let last = test.kafka.read_committed("sums").pop().unwrap();
    serde_json::from_slice::<Value>(&last.value.unwrap()).unwrap()["fees"].take()
}

#[test]
fn a_renamed_column_pauses_the_job_despite_a_restart_and_dead_letters() {
    for encode in ENCODINGS {
        let mut test = start();
        append(&mut test, 0, &encode(&json!({ "id": 1, "fee": 10 })));
        append(&mut test, 0, &encode(&json!({ "id": 2, "fee": 5 })));
        assert_eq!(fees(&mut test), 15);
        (0..2).for_each(|member| test.restart(member));

        append(&mut test, 0, &encode(&json!({ "id": 1, "fee_eur": 10 })));
        test.run_until(|it| it.cluster.status().phase == JobPhase::Paused);
        let message = &test.cluster.status().problems[0].message;
        assert!(
            message.contains("offset 2 is missing a column") && message.contains("`fee`"),
            "{message}"
        );
        assert_eq!(fees(&mut test), 15);

        let ignoring = format!("{FORMAT}, 'debezium-json.ignore-dropped-columns' = 'true'");
        test.edit(|job| job.sql = job.sql.replace(FORMAT, &ignoring));
        test.run_until(|it| it.cluster.status().phase == JobPhase::Running);
        assert_eq!(fees(&mut test), 5);
    }
}

#[test]
fn a_column_may_be_added_and_an_unused_one_dropped() {
    for encode in ENCODINGS {
        let mut test = start();
        append(&mut test, 0, &encode(&json!({ "id": 1, "note": 0 })));
        append(&mut test, 0, &encode(&json!({ "id": 1, "fee": 10 })));
        assert_eq!(fees(&mut test), 10);
        // Another partition may still be at the older schema.
        append(&mut test, 1, &encode(&json!({ "id": 2, "note": 0 })));
        append(&mut test, 1, &encode(&json!({ "id": 2, "fee": 5 })));
        assert_eq!(fees(&mut test), 15);
        append(&mut test, 0, &encode(&json!({ "id": 1, "fee": null })));
        assert_eq!(fees(&mut test), 5);
        assert_eq!(test.cluster.status().problems, []);
    }
}
