//! Updates of a primary key, which Debezium sends as a delete and a create.

use quorate_stream_sql::Mode;
use quorate_wire::stream_processor::Job;
use serde_json::{Value, json};

use crate::embedded::TestCluster;

fn start() -> TestCluster {
    let job = Job {
        generation: 1,
        replicas: 2,
        sql: "CREATE TABLE t (pos INT PRIMARY KEY NOT ENFORCED, price INT, note STRING)
                WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'debezium-json');
              CREATE TABLE sums (one INT PRIMARY KEY NOT ENFORCED, prices INT, notes BIGINT)
                WITH ('connector' = 'upsert-kafka', 'topic' = 'sums', 'key.format' = 'json', 'value.format' = 'json');
              INSERT INTO sums SELECT 1, SUM(price), COUNT(note) FROM t;"
            .into(),
        ..Job::default()
    };
    let mut test = TestCluster::new(job, Mode::Resource);
    test.kafka.create_topic("t", 1);
    test
}

fn append(test: &mut TestCluster, event: &Value) {
    let event = event.to_string();
    test.kafka.append("t", 0, None, Some(event.as_bytes()), 0);
}

#[test]
fn a_moved_row_without_its_large_value_advises_dead_letters() {
    let mut test = start();
    let row = json!({ "pos": 2, "note": "__debezium_unavailable_value" });
    append(&mut test, &json!({ "op": "c", "after": row }));
    test.run_until(|it| {
        let problems = it.cluster.status().problems;
        problems.iter().any(|it| it.message.contains("`note`"))
    });
    let problems = format!("{:?}", test.cluster.status().problems);
    assert!(problems.contains("set spec.deadLetter"), "{problems}");
    assert!(!problems.contains("correct spec.sql"), "{problems}");
}
