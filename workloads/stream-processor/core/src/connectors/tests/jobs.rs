//! Situations that need a whole cluster.

use quorate_store::Read;
use quorate_stream_sql::Mode;
use quorate_wire::stream_processor::Job;

use super::fixture::values;
use crate::embedded::TestCluster;

const WINDOWS: &str = "INSERT INTO totals SELECT k, SUM(n)
    FROM TABLE(HOP(TABLE a, DESCRIPTOR(t), INTERVAL '1' SECOND, INTERVAL '2' SECOND)) GROUP BY k, window_start, window_end;";

/// Starts two workers. The tables `a`, `b` and `c` have two partitions each.
fn start(statements: &str) -> TestCluster {
    let tables = ["a", "b", "c"].map(|name| {
        format!(
            "CREATE TABLE {name} (k INT, n INT, h MAP<STRING, BYTES> METADATA FROM 'headers',
               t TIMESTAMP_LTZ(3) METADATA FROM 'timestamp', WATERMARK FOR t AS t)
             WITH ('connector' = 'kafka', 'topic' = '{name}', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');"
        )
    });
    let sql = format!(
        "{} CREATE TABLE totals (k INT, n INT, PRIMARY KEY (k) NOT ENFORCED)
         WITH ('connector' = 'upsert-kafka', 'topic' = 'totals', 'key.format' = 'json', 'value.format' = 'json'); {statements}",
        tables.concat()
    );
    let job = Job {
        generation: 1,
        replicas: 2,
        sql,
        dead_letter_topic: Some("dead".into()),
        ..Job::default()
    };
    quorate_stream_sql::compile(&job.sql).unwrap();
    let mut test = TestCluster::new(job, Mode::Resource);
    for topic in ["a", "b", "c"] {
        test.kafka.create_topic(topic, 2);
    }
    test.settle();
    test
}

fn json(k: i32, n: i32) -> String {
    format!(r#"{{"k":{k},"n":{n}}}"#)
}

/// Appends to partition `k % 2`.
fn append(test: &mut TestCluster, topic: &str, k: i32, n: i32, time: i64) {
    test.kafka
        .append(topic, k % 2, None, Some(json(k, n).as_bytes()), time);
}

fn totals(test: &mut TestCluster) -> Vec<String> {
    test.run_for(3000);
    test.checkpoint();
    values(&test.kafka, "totals")
}

#[test]
fn arroyo_802_cleanup_keeps_the_files_of_an_unpublished_outbox_and_of_old_state() {
    // The generator changes every checkpoint, so that files are replaced.
    let mut test = start(
        "CREATE TABLE noise (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '2');
         CREATE TABLE counts (n BIGINT) WITH ('connector' = 'blackhole');
         INSERT INTO counts SELECT COUNT(n) FROM noise;
         INSERT INTO totals SELECT k, SUM(n) FROM a GROUP BY k;",
    );
    test.kafka.create_topic("totals", 1);
    append(&mut test, "a", 1, 10, 0);
    test.run_until(|it| {
        (0..2).any(|member| {
            it.cluster
                .worker(member)
                .unwrap()
                .status()
                .connectors
                .oldest_unpublished_ms
                .is_some()
        })
    });
    (0..3).for_each(|broker| test.kafka.stop_broker(broker));
    test.checkpoint();
    let early: Vec<_> = test.cluster.checkpoints.files().keys().cloned().collect();
    test.run_for(100_000);
    assert!(
        early
            .iter()
            .any(|name| !test.cluster.checkpoints.files().contains_key(name)),
        "nothing was cleaned up"
    );
    assert!(values(&test.kafka, "totals").is_empty());
    // A new member has only the files to restore from.
    (0..2).for_each(|member| test.cluster.kill(member));
    test.kafka.start_broker(0);
    test.scale(3);
    append(&mut test, "a", 1, 1, 0);
    test.run_until(|it| values(&it.kafka, "totals").len() >= 2);
    assert_eq!(totals(&mut test), [json(1, 10), json(1, 11)]);
}

#[test]
fn arroyo_1044_an_interval_join_of_three_sources_gives_the_right_rows() {
    let mut test = start(
        "INSERT INTO totals SELECT a.k, a.n + b.n + c.n FROM a
         JOIN b ON a.k = b.k AND b.t BETWEEN a.t AND a.t + INTERVAL '5' SECOND
         JOIN c ON a.k = c.k AND c.t BETWEEN a.t AND a.t + INTERVAL '1' SECOND;",
    );
    let mut expected = Vec::new();
    for k in 10..30 {
        let (time, b_delay, c_delay) = (
            i64::from(k) * 10_000,
            i64::from(k % 7) * 1000,
            i64::from(k % 3) * 1000,
        );
        append(&mut test, "a", k, 1, time);
        append(&mut test, "c", k, 300, time + c_delay);
        test.run_for(300);
        if k == 19 {
            test.restart(0);
        }
        append(&mut test, "b", k, 20, time + b_delay);
        expected.extend((b_delay <= 5000 && c_delay <= 1000).then(|| json(k, 321)));
    }
    assert_eq!(totals(&mut test), expected);
    assert_eq!(test.cluster.status().late_records, 0);
}

#[test]
fn arroyo_1046_one_insert_reads_the_output_of_another() {
    let mut test = start(
        "INSERT INTO b SELECT k, 2 * n, MAP['via', CAST('a' AS BYTES)], t FROM a;
         INSERT INTO totals SELECT k, n FROM b WHERE CAST(h['via'] AS STRING) = 'a' AND t = TO_TIMESTAMP_LTZ(77, 3);",
    );
    let attempt = test.cluster.status().attempt;
    append(&mut test, "a", 1, 5, 77);
    test.checkpoint();
    append(&mut test, "a", 2, 6, 77);
    test.restart(1);
    assert_eq!(totals(&mut test), [json(1, 10), json(2, 12)]);
    assert_eq!(test.cluster.status().attempt, attempt + 1);
}

#[test]
fn ksql_9688_status_names_the_partition_that_keeps_a_window_open() {
    let mut test = start(WINDOWS);
    append(&mut test, "a", 1, 5, 100);
    append(&mut test, "a", 0, 1, 9000);
    assert!(totals(&mut test).is_empty());
    let status = test.cluster.status();
    assert_eq!(
        (status.watermark_ms, status.watermark_held_by.as_deref()),
        (Some(100), Some("a/1"))
    );
    append(&mut test, "a", 1, 1, 20_000);
    test.checkpoint();
    append(&mut test, "a", 1, 7, 200);
    assert_eq!(totals(&mut test), [json(1, 5), json(1, 5)]);
    let (status, letters) = (test.cluster.status(), values(&test.kafka, "dead"));
    assert_eq!(
        (status.late_records, status.watermark_held_by.as_deref()),
        (1, Some("a/0"))
    );
    assert!(
        matches!(&letters[..], [one] if one.contains(r#""reason":"late""#) && one.contains(r#""n":7"#)),
        "{letters:?}"
    );
}

#[test]
fn ksql_3558_a_group_that_never_satisfies_having_gets_no_tombstone() {
    let mut test =
        start("INSERT INTO totals SELECT k, SUM(n) FROM a GROUP BY k HAVING SUM(n) > 10;");
    for (k, n) in [(1, 1), (1, 2), (2, 20), (1, 3), (2, 1), (2, -15), (2, -1)] {
        append(&mut test, "a", k, n, 0);
        test.checkpoint();
    }
    assert_eq!(
        totals(&mut test),
        ["tombstone".into(), json(2, 20), json(2, 21)]
    );
    assert_eq!(
        test.kafka.read_committed("totals")[2].key.as_deref(),
        Some(&br#"{"k":2}"#[..])
    );
}

#[test]
fn ksql_5605_the_state_of_closed_windows_is_deleted() {
    let mut test = start(WINDOWS);
    let entries = |test: &TestCluster| {
        let mut count = 0;
        for member in 0..2 {
            test.cluster
                .store(member)
                .scan(&[], &[u8::MAX], &mut |_, _| {
                    count += 1;
                    true
                })
                .unwrap();
        }
        count
    };
    for k in 0..2000 {
        append(&mut test, "a", k, 1, 100);
    }
    assert!(totals(&mut test).is_empty());
    let open = entries(&test);
    append(&mut test, "a", 0, 1, 9000);
    append(&mut test, "a", 1, 1, 9000);
    assert_eq!(totals(&mut test).len(), 4000);
    assert!(
        open >= 2000 && entries(&test) < 500,
        "{open} entries, then {}",
        entries(&test)
    );
}
