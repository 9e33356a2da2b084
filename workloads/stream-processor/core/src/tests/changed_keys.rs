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
        let problems = &it.cluster.status().problems;
        problems.iter().any(|it| it.message.contains("`note`"))
    });
    let problems = format!("{:?}", test.cluster.status().problems);
    assert!(problems.contains("set spec.deadLetter"), "{problems}");
    assert!(!problems.contains("correct spec.sql"), "{problems}");
}

fn totals(test: &mut TestCluster) -> Value {
    test.run_for(5000);
    test.checkpoint();
    let last = test.kafka.read_committed("sums").pop().unwrap();
    let row: Value = serde_json::from_slice(&last.value.unwrap()).unwrap();
    json!([row["notes"], row["prices"]])
}

#[test]
fn renumbering_a_deferrable_key_keeps_every_row_through_restarts() {
    let mut test = start();
    let row = |pos: i64, price: i64| json!({ "pos": pos, "price": price, "note": "" });
    for pos in 1..=5 {
        append(
            &mut test,
            &json!({ "op": "r", "after": row(pos, 10 * pos) }),
        );
    }
    let mut events = Vec::new();
    for pos in 1..=5 {
        let source = json!({ "lsn": pos, "ts_ms": 1, "txId": 7 });
        events.push(json!({ "op": "d", "before": row(pos, 10 * pos), "source": source }));
        events.push(json!({ "op": "c", "after": row(pos + 1, 10 * pos), "source": source }));
    }
    // The members restart while two rows have the key 2, and Debezium then repeats its events.
    for event in &events[..2] {
        append(&mut test, event);
    }
    assert_eq!(totals(&mut test), json!([4, 130]));
    (0..2).for_each(|member| test.restart(member));
    test.settle();
    for event in events.iter().chain(&events[2..]) {
        append(&mut test, event);
    }
    assert_eq!(totals(&mut test), json!([5, 150]));
}
