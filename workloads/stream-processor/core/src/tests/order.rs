//! The order of a job's output, and jobs that read it.

use std::collections::BTreeMap;

use quorate_wire::stream_processor::{Guarantee, Job};
use serde_json::Value;

use crate::embedded::TestCluster;
use crate::{Config, FEATURE_LEVEL, MIN_FEATURE_LEVEL, Request};

const ROWS: i64 = 3000;
const KEYS: i64 = 50;
const COPY: &str = "INSERT INTO middle SELECT k, ms, 1 FROM input;";
const COUNT: &str = "INSERT INTO result SELECT 0, MIN(ms), SUM(n)
    FROM TABLE(TUMBLE(TABLE middle, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end;";

/// A job over the tables `input`, `other`, `middle` and `result`, which have a key.
fn job(replicas: u32, statement: &str) -> Job {
    let tables = ["input", "other", "middle", "result"].map(|name| {
        format!(
            "CREATE TABLE {name} (k BIGINT, ms BIGINT, n BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3),
               WATERMARK FOR ts AS ts - INTERVAL '1' SECOND)
             WITH ('connector' = 'kafka', 'topic' = '{name}', 'format' = 'json', 'key.format' = 'json',
               'key.fields' = 'k', 'scan.startup.mode' = 'earliest-offset');"
        )
    });
    Job {
        generation: 1,
        replicas,
        sql: tables.concat() + statement,
        ..Job::default()
    }
}

/// Small files make budgets, channels and transactions small too.
fn cluster(job: Job, initial_level: u32, partitions: usize) -> TestCluster {
    let config = Config {
        file_bytes: 16 << 10,
        initial_level,
        ..Config::new(String::new(), "first".into(), 1)
    };
    let mut test = TestCluster::with_config(job, config);
    test.kafka.create_topic("input", 1);
    test.kafka.create_topic("middle", partitions);
    test
}

fn append(test: &mut TestCluster, seconds: std::ops::Range<i64>) {
    for second in seconds {
        let value = format!(r#"{{"k":{},"ms":{},"n":1}}"#, second % KEYS, second * 1000);
        test.kafka
            .append("input", 0, None, Some(value.as_bytes()), 0);
    }
}

/// The partition, `k`, `ms` and `n` of each committed row.
fn rows(test: &TestCluster, topic: &str) -> Vec<[i64; 4]> {
    let records = test.kafka.read_committed(topic).into_iter();
    let row = |record: quorate_kafka_client::fake::FakeRecord| {
        let value: Value = serde_json::from_slice(&record.value.unwrap()).unwrap();
        let [k, ms, n] = ["k", "ms", "n"].map(|name| value[name].as_i64().unwrap());
        [record.partition.into(), k, ms, n]
    };
    records.map(row).collect()
}

/// Whether `ms` never falls among the rows that agree in this column of [`rows`].
fn is_sorted_within(rows: &[[i64; 4]], column: usize) -> bool {
    let mut last = BTreeMap::new();
    rows.iter()
        .all(|row| last.insert(row[column], row[2]) <= Some(row[2]))
}

#[test]
fn a_second_job_counts_every_row_of_a_backfill() {
    for (replicas, partitions) in [(1, 1), (3, 3)] {
        let mut first = cluster(job(replicas, COPY), FEATURE_LEVEL, partitions);
        append(&mut first, 0..ROWS + 2 * KEYS);
        first.run_until(|it| it.kafka.read_committed("middle").len() as i64 == ROWS + 2 * KEYS);
        assert!(is_sorted_within(&rows(&first, "middle"), 0));
        assert_second_job_counts_all(first);
    }
}

fn assert_second_job_counts_all(mut first: TestCluster) {
    let config = Config::new(String::new(), "second".into(), 100);
    let mut second = TestCluster::with_config(job(1, COUNT), config);
    std::mem::swap(&mut first.kafka, &mut second.kafka);
    second.checkpoint();
    let counts: Vec<_> = rows(&second, "result").iter().map(|row| row[3]).collect();
    assert_eq!(counts[..ROWS as usize / 60], [60; ROWS as usize / 60]);
    assert_eq!(second.cluster.status().late_records, 0);
}

/// One row a second, over partitions of very different sizes. Partition 3 stays empty.
fn append_skewed(test: &mut TestCluster, topic: &str, seconds: impl Iterator<Item = i64>) {
    test.kafka.create_topic(topic, 4);
    for second in seconds {
        let partition = if second % 97 == 0 {
            2
        } else {
            i32::from(second % 5 == 0)
        };
        let value = format!(r#"{{"k":{},"ms":{},"n":1}}"#, second % KEYS, second * 1000);
        test.kafka.append(
            topic,
            partition,
            None,
            Some(value.as_bytes()),
            second * 1000,
        );
    }
}

#[test]
fn a_backfill_of_several_partitions_leaves_in_time_order_through_scaling_and_a_restart() {
    let total = ROWS + 2 * KEYS;
    let statements = [
        COPY,
        "CREATE TABLE untimed (k BIGINT, ms BIGINT) WITH ('connector' = 'kafka', 'topic' = 'input',
           'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
         INSERT INTO middle SELECT k, ms, 1 FROM untimed;",
        "INSERT INTO middle SELECT k, ms, n FROM input WHERE k < 10
         UNION ALL SELECT k, ms, n FROM other WHERE k >= 10;",
        "INSERT INTO middle SELECT k, ms, n FROM input WHERE k < 10;
         INSERT INTO middle SELECT k, ms, n FROM input WHERE k >= 10;",
        "INSERT INTO middle SELECT a.k, a.ms, b.n FROM input a JOIN other b
         ON a.k = b.k AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '5' SECOND;",
        "INSERT INTO middle SELECT a.k, a.ms, b.n FROM input a JOIN other b ON a.k = b.k
         WHERE b.ms < 50000;",
    ];
    for (statement, replicas) in statements.iter().flat_map(|it| [(it, 1), (it, 3)]) {
        let job = job(replicas, statement);
        let mut test = cluster(job, FEATURE_LEVEL, 2);
        append_skewed(&mut test, "input", 0..total);
        append_skewed(&mut test, "other", 0..total);
        test.run_until(|it| {
            it.cluster
                .worker(0)
                .is_some_and(|it| it.status().connectors.records_out > 100)
        });
        test.request(0, Request::Checkpoint).unwrap();
        test.scale(4 - replicas);
        test.restart(0);
        test.checkpoint();
        let rows = rows(&test, "middle");
        assert_eq!(rows.len() as i64, total, "{replicas}: {statement}");
        assert!(is_sorted_within(&rows, 0), "{replicas}: {statement}");
        assert_second_job_counts_all(test);
    }
}

#[test]
fn results_of_timers_leave_in_time_order_through_scaling_and_a_restart() {
    let window = |function: &str, length: &str| {
        format!(
            "INSERT INTO middle SELECT k, UNIX_TIMESTAMP(CAST(window_end AS STRING)), COUNT(*)
             FROM TABLE({function}, DESCRIPTOR(ts), {length})) GROUP BY k, window_start, window_end;"
        )
    };
    let statements = [
        window("TUMBLE(TABLE input", "INTERVAL '10' SECOND"),
        window("SESSION(TABLE input PARTITION BY k", "INTERVAL '5' SECOND"),
        "INSERT INTO middle SELECT k, ms, n FROM input
         QUALIFY ROW_NUMBER() OVER (PARTITION BY ms ORDER BY ts) = 1;"
            .into(),
    ];
    for (statement, replicas) in statements.iter().flat_map(|it| [(it, 1), (it, 3)]) {
        let mut test = cluster(job(replicas, statement), FEATURE_LEVEL, 2);
        append(&mut test, 0..ROWS / 2);
        test.run_until(|it| !it.kafka.read_committed("middle").is_empty());
        append(&mut test, ROWS / 2..ROWS);
        append(&mut test, 2 * ROWS..2 * ROWS + 1);
        test.scale(4 - replicas);
        test.restart(0);
        test.run_until(|it| it.kafka.read_committed("middle").len() as i64 >= ROWS);
        test.checkpoint();
        let rows = rows(&test, "middle");
        assert_eq!(rows.len() as i64, ROWS, "{replicas}: {statement}");
        assert!(is_sorted_within(&rows, 0), "{replicas}: {statement}");
    }
}

#[test]
fn a_running_job_adopts_the_feature_level_without_a_new_attempt() {
    for guarantee in [Guarantee::ExactlyOnce, Guarantee::AtLeastOnce] {
        let job = Job {
            guarantee,
            ..job(3, COPY)
        };
        let mut test = cluster(job, MIN_FEATURE_LEVEL, 3);
        append(&mut test, 0..500);
        test.checkpoint();
        append(&mut test, 500..2000);
        test.run_for(20);
        test.cluster.set_feature_level(FEATURE_LEVEL);
        test.run_until(|it| it.cluster.metadata().assignment.level == FEATURE_LEVEL);
        append(&mut test, 2000..ROWS);
        test.checkpoint();
        let rows = rows(&test, "middle");
        assert_eq!(
            (rows.len() as i64, test.cluster.status().attempt),
            (ROWS, 1)
        );
        assert!(is_sorted_within(&rows, 1));
        assert!(is_sorted_within(&rows, 0));
    }
}

#[test]
fn added_partitions_are_used_and_stay_in_order() {
    let mut test = cluster(job(3, COPY), FEATURE_LEVEL, 2);
    for round in 0..4 {
        append(&mut test, round * 200..(round + 1) * 200);
        test.run_for(25_000);
        test.kafka.create_topic("middle", 5);
    }
    append(&mut test, 800..1000);
    test.checkpoint();
    let rows = rows(&test, "middle");
    assert_eq!(rows.len(), 1000);
    assert!(is_sorted_within(&rows, 0) && rows.iter().any(|row| row[0] == 4));
}

#[test]
fn operators_in_time_order_survive_a_kill_and_a_rescale() {
    // Each key has a row every 50 seconds.
    let frame = "OVER (PARTITION BY k ORDER BY ts RANGE INTERVAL '1' MINUTE PRECEDING)";
    let queries = [
        "SELECT k, ms, ms - 50000 FROM input WHERE ms >= 50000 ORDER BY ts".to_owned(),
        format!("SELECT k, ms, MIN(ms) {frame} AS previous FROM input QUALIFY previous < ms"),
        "SELECT k, ms, LAG(ms) OVER (PARTITION BY k ORDER BY ts) AS previous
           FROM input QUALIFY previous < ms".to_owned(),
        "SELECT * FROM input MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES B.ms AS ms, A.ms AS n
           PATTERN (A B) WITHIN INTERVAL '1' MINUTE DEFINE B AS B.ms > A.ms)".to_owned(),
    ];
    for query in queries {
        let mut test = cluster(
            job(2, &format!("INSERT INTO middle {query};")),
            FEATURE_LEVEL,
            1,
        );
        append(&mut test, 0..100);
        test.checkpoint();
        append(&mut test, 100..200);
        test.run_for(20);
        test.restart(1);
        append(&mut test, 200..300);
        test.scale(3);
        append(&mut test, 300..401);
        let expected =
            Vec::from_iter((KEYS..400).map(|it| [0, it % KEYS, it * 1000, (it - KEYS) * 1000]));
        test.run_until(|it| it.kafka.read_committed("middle").len() >= expected.len());
        assert_eq!(rows(&test, "middle"), expected, "{query}");
    }
}
