//! A job whose total exceeds its type.

use quorate_stream_sql::Mode;
use quorate_wire::stream_processor::{Job, JobPhase};
use serde_json::{Value, json};

use crate::embedded::TestCluster;

fn add(test: &mut TestCluster, amount: i32) {
    let record = json!({ "k": "a", "amount": amount }).to_string();
    test.kafka.append("t", 0, None, Some(record.as_bytes()), 0);
}

/// The values of a topic, with null for a tombstone.
fn values(test: &TestCluster, topic: &str) -> Vec<Value> {
    let records = test.kafka.read_committed(topic).into_iter();
    let parse = |bytes: Vec<u8>| serde_json::from_slice(&bytes).unwrap();
    records.map(|it| it.value.map_or_default(parse)).collect()
}

#[test]
fn a_sum_that_overflows_pauses_the_job_or_becomes_a_dead_letter() {
    let job = Job {
        generation: 1,
        replicas: 2,
        sql: "CREATE TABLE t (k STRING, amount INT)
                WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');
              CREATE TABLE sums (k STRING PRIMARY KEY NOT ENFORCED, total INT)
                WITH ('connector' = 'upsert-kafka', 'topic' = 'sums', 'key.format' = 'json', 'value.format' = 'json');
              INSERT INTO sums SELECT k, SUM(amount) FROM t GROUP BY k;"
            .into(),
        ..Job::default()
    };
    let mut test = TestCluster::new(job, Mode::Resource);
    test.kafka.create_topic("t", 1);
    test.kafka.create_topic("dead", 1);
    add(&mut test, i32::MAX);
    test.checkpoint();
    add(&mut test, 1);
    test.run_until(|it| it.cluster.status().phase == JobPhase::Paused);
    let message = &test.cluster.status().problems[0].message;
    assert!(
        message.contains("sums.aggregate") && message.contains("a SUM overflows INT"),
        "{message}"
    );
    let total = |total| json!({ "k": "a", "total": total });
    assert_eq!(values(&test, "sums"), [total(i32::MAX)]);

    test.edit(|job| job.dead_letter_topic = Some("dead".into()));
    test.run_until(|it| it.cluster.status().phase == JobPhase::Running);
    test.checkpoint();
    assert_eq!(values(&test, "dead")[0]["row"]["k"], "a");
    add(&mut test, -3);
    test.checkpoint();
    let expected = [total(i32::MAX), Value::Null, total(i32::MAX - 2)];
    assert_eq!(values(&test, "sums"), expected);
}
