//! Whole jobs on an embedded cluster.

use quorate_store::Read;
use quorate_stream_sql::Value;
use quorate_wire::stream_processor::*;

use crate::embedded::TestCluster;
use crate::state::keys::{CONNECTOR_SLOT, prefix};
use crate::{Config, Input, Request, RequestError, Response};

const SCRIPT: &str = "
CREATE TABLE orders (k BIGINT, note STRING)
  WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE counts (k BIGINT, n BIGINT, note STRING, PRIMARY KEY (k) NOT ENFORCED)
  WITH ('connector' = 'upsert-kafka', 'topic' = 'counts', 'key.format' = 'json', 'value.format' = 'json');
INSERT INTO counts SELECT k, COUNT(*), MAX(note) FROM orders GROUP BY k;";
const SECOND_INSERT: &str = "
CREATE TABLE recent (k BIGINT, n BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO recent SELECT k, COUNT(k) FROM orders GROUP BY k;";
const KEYS: i64 = 40;
const STATE_BUFFER_BYTES: usize = 64 << 10;

fn job(replicas: u32) -> Job {
    Job {
        generation: 1,
        replicas,
        sql: SCRIPT.into(),
        ..Job::default()
    }
}

fn new_cluster(job: Job, incarnation: u64) -> TestCluster {
    let config = Config {
        file_bytes: 4096,
        min_chain_length: 4,
        state_buffer_bytes: STATE_BUFFER_BYTES,
        ..Config::new(String::new(), "test.job".into(), incarnation)
    };
    TestCluster::with_config(job, config)
}

/// A cluster that has checkpointed one order per key.
fn start(job: Job) -> TestCluster {
    let mut test = new_cluster(job, 1);
    test.kafka.create_topic("orders", 3);
    add_round(&mut test);
    test
}

fn append(test: &mut TestCluster, key: i64, note: &str) {
    let value = format!(r#"{{"k":{key},"note":"{note}"}}"#);
    test.kafka
        .append("orders", key as i32 % 3, None, Some(value.as_bytes()), 0);
}

fn add_round(test: &mut TestCluster) {
    (0..KEYS).for_each(|key| append(test, key, ""));
    test.checkpoint();
}

fn lookup(node: &str, key: &str) -> Request {
    Request::Lookup {
        node: node.into(),
        key: vec![key.into()],
        limit: 10,
    }
}

#[track_caller]
fn assert_counts(test: &mut TestCluster, table: &str, count: i64) {
    for key in 0..KEYS {
        let response = test.request(0, lookup(&format!("{table}.aggregate"), &key.to_string()));
        let Ok(Response::Lookup(_, rows)) = response else {
            panic!("{response:?}")
        };
        assert!(
            rows[0][0] == Value::Int(key) && rows[0][1..].contains(&Value::Int(count)),
            "{rows:?}"
        );
    }
}

fn published_rounds(test: &TestCluster) -> f64 {
    test.kafka.read_committed("counts").len() as f64 / KEYS as f64
}

fn problem_codes(test: &TestCluster) -> Vec<&str> {
    test.cluster
        .status()
        .problems
        .iter()
        .map(|it| &*it.code)
        .collect()
}

fn stored_keys(test: &TestCluster, member: usize) -> usize {
    let mut keys = 0;
    let visit = &mut |key: &[u8], _: &[u8]| {
        keys += usize::from(!key.starts_with(&prefix(key[0].into(), CONNECTOR_SLOT)));
        true
    };
    test.cluster
        .store(member)
        .scan(&[], &[0xff], visit)
        .unwrap();
    keys
}

#[test]
fn scaling_and_draining_keep_the_attempt_and_free_the_old_copies() {
    let mut test = start(job(1));
    for replicas in [3, 7, 2] {
        (0..KEYS).for_each(|key| append(&mut test, key, ""));
        test.scale(replicas);
        assert_eq!(
            test.cluster.metadata().assignment.owners.len(),
            replicas as usize
        );
    }
    test.cluster.input(1, Input::Drain);
    test.run_until(|it| it.cluster.worker(1).unwrap().status().is_drained);
    test.cluster.kill(1);
    add_round(&mut test);
    assert_counts(&mut test, "counts", 5);
    assert_eq!(
        (test.cluster.status().attempt, published_rounds(&test)),
        (1, 5.0)
    );
    assert!(stored_keys(&test, 2) > 0);
    test.run_until(|it| stored_keys(it, 2) == 0);
}

#[test]
fn a_standby_takes_over_without_reading_a_file() {
    let mut test = start(Job {
        standby_copies: 1,
        ..job(3)
    });
    test.cluster.kill(1);
    test.cluster.checkpoints.files().clear();
    test.run_until(|it| it.cluster.status().attempt == 2);
    add_round(&mut test);
    assert_counts(&mut test, "counts", 2);
    assert_eq!(published_rounds(&test), 2.0);
}

#[test]
fn an_unreadable_checkpoint_stops_the_job_until_it_returns() {
    let mut test = start(job(2));
    let files = test.cluster.checkpoints.files().clone();
    test.cluster.kill(1);
    for content in test.cluster.checkpoints.files().values_mut() {
        *content = content.slice(1..);
    }
    test.run_until(|it| it.cluster.status().phase == JobPhase::Stopped);
    add_round(&mut test);
    assert_eq!(
        (problem_codes(&test), published_rounds(&test)),
        (vec![CHECKPOINT_FAILED], 1.0)
    );
    test.cluster.checkpoints.files().extend(files);
    test.run_until(|it| published_rounds(it) == 2.0);
    assert_counts(&mut test, "counts", 2);
}

#[test]
fn refused_deletions_are_reported_while_missing_files_are_still_replaced() {
    let error = |test: &TestCluster| test.cluster.worker(0).unwrap().status().cleanup_error;
    let mut test = start(job(1));
    test.cluster.checkpoints.refuses_deletions = true;
    for _ in 0..10 {
        add_round(&mut test);
    }
    assert_eq!(error(&test), None);
    test.run_until(|it| error(it).is_some());
    assert_eq!(
        error(&test).unwrap(),
        "cannot delete old checkpoint files: permission denied"
    );

    let lost = test.cluster.metadata().segments[0].clone();
    test.cluster.checkpoints.files().remove(&lost.file_name(0));
    test.run_until(|it| {
        let segments = &it.cluster.metadata().segments;
        segments.iter().all(|segment| segment.name != lost.name)
    });
    assert!(error(&test).is_some());

    let kept = test.cluster.checkpoints.files().len();
    test.cluster.checkpoints.refuses_deletions = false;
    test.run_until(|it| error(it).is_none());
    assert!(test.cluster.checkpoints.files().len() < kept);
    test.restart(0);
    assert_counts(&mut test, "counts", 11);
}

#[test]
fn a_failed_member_waits_for_key_groups_unless_a_rebalance_is_requested() {
    let mut test = start(job(2));
    test.cluster.kill(1);
    test.run_until(|it| it.cluster.status().attempt == 2);
    test.cluster.start(1);
    test.run_for(2000);
    assert!(matches!(
        test.request(1, Request::Rebalance),
        Ok(Response::Rebalance(64))
    ));
    test.run_for(1000);
    assert_eq!(test.cluster.worker(1).unwrap().status().key_groups, 64);
}

#[test]
fn an_edit_keeps_compatible_state_and_deletes_the_rest() {
    let mut test = start(job(1));
    let keys = stored_keys(&test, 0);
    for round in [2, 3] {
        test.edit(|job| job.sql = [SCRIPT, SECOND_INSERT].concat());
        add_round(&mut test);
        assert_counts(&mut test, "counts", round);
        assert_counts(&mut test, "recent", 1);
        test.edit(|job| job.sql = SCRIPT.into());
    }
    test.run_until(|it| stored_keys(it, 0) == keys);
}

#[test]
fn an_incompatible_edit_needs_a_reset() {
    let mut test = start(job(2));
    for sql in [String::new(), SCRIPT.replace("COUNT(*)", "SUM(k - k + 10)")] {
        test.edit(|job| job.sql = sql);
        assert_eq!(problem_codes(&test), [INCOMPATIBLE_SQL]);
    }
    add_round(&mut test);
    assert_counts(&mut test, "counts", 2);
    test.edit(|job| job.reset = "1".into());
    test.checkpoint();
    assert_counts(&mut test, "counts", 20);
    test.edit(|job| job.reset.clear());
    assert_eq!(
        (problem_codes(&test), test.cluster.status().attempt),
        (vec![], 2)
    );
}

#[test]
fn a_member_with_stale_metadata_answers_with_a_new_checkpoint() {
    for request in [Request::Checkpoint, Request::Savepoint] {
        let mut test = start(job(2));
        let before = test.cluster.metadata().checkpoint.epoch;
        // A new process knows of no checkpoint yet.
        test.cluster.start(1);
        let epoch = match test.request(1, request) {
            Ok(Response::Checkpoint(checkpoint)) => checkpoint.epoch,
            Ok(Response::Savepoint(savepoint)) => savepoint.epoch(),
            response => panic!("{response:?}"),
        };
        assert!(epoch > before, "checkpoint {epoch} precedes the request");
    }
}

#[test]
fn a_savepoint_keeps_its_files_and_stops_behind_published_output() {
    let mut test = start(job(2));
    let Ok(Response::Savepoint(savepoint)) = test.request(1, Request::Savepoint) else {
        panic!()
    };
    (0..40).for_each(|_| add_round(&mut test));
    for (incarnation, reset, phase) in [
        (10, "", JobPhase::Stopped),
        (20, "again", JobPhase::Running),
    ] {
        let mut restored = new_cluster(
            Job {
                reset: reset.into(),
                ..job(3)
            },
            incarnation,
        );
        restored
            .cluster
            .restore(&savepoint, &test.cluster.checkpoints)
            .unwrap();
        std::mem::swap(&mut restored.kafka, &mut test.kafka);
        restored.run_for(3000);
        assert_eq!(restored.cluster.status().phase, phase);
        if phase == JobPhase::Stopped {
            assert_eq!(
                (problem_codes(&restored), published_rounds(&restored)),
                (vec![OUTPUT_AHEAD], 41.0)
            );
        } else {
            assert_counts(&mut restored, "counts", 41);
            assert_eq!(published_rounds(&restored), 81.0);
        }
        std::mem::swap(&mut restored.kafka, &mut test.kafka);
    }
    assert!(test.cluster.checkpoints.files().len() > 80);
    drop(savepoint);
    test.run_until(|it| it.cluster.checkpoints.files().len() < 20);
}

#[test]
fn a_row_larger_than_a_file_and_a_channel_is_shuffled_and_moved() {
    let (mut test, note) = (start(job(3)), "x".repeat(50_000));
    (0..6).for_each(|key| append(&mut test, key, &note));
    test.scale(1);
    test.checkpoint();
    for key in 0..6 {
        let Ok(Response::Lookup(_, rows)) =
            test.request(2, lookup("counts.aggregate", &key.to_string()))
        else {
            panic!()
        };
        assert!(rows[0][2] == Value::String(note.as_str().into()));
    }
}

#[test]
fn a_backlog_takes_early_checkpoints_and_bounded_memory() {
    let mut test = start(Job {
        checkpoint_interval_ms: 3_600_000,
        ..job(2)
    });
    (0..20_000).for_each(|key| append(&mut test, key, ""));
    test.run_until(|it| {
        let workers = [0, 1].map(|member| it.cluster.worker(member).unwrap().status());
        assert!(
            workers
                .iter()
                .all(|it| it.buffered_bytes < 6 * STATE_BUFFER_BYTES)
        );
        workers
            .iter()
            .map(|it| it.connectors.records_in)
            .sum::<u64>()
            == 20_000 + KEYS as u64
    });
}

#[test]
fn a_bad_lookup_names_its_cause() {
    let mut test = start(job(1));
    assert!(matches!(
        test.request(0, lookup("orders.source", "1")),
        Err(RequestError::NotFound(_))
    ));
    assert!(matches!(
        test.request(0, lookup("counts.aggregate", "one")),
        Err(RequestError::Invalid(_))
    ));
}

#[test]
fn the_status_has_the_highest_watermark_once_all_partitions_are_idle() {
    let columns = "note STRING, ts AS TO_TIMESTAMP_LTZ(k, 3), WATERMARK FOR ts AS ts)";
    let options = "'earliest-offset', 'scan.watermark.idle-timeout' = '5 s'";
    let sql = SCRIPT
        .replace("note STRING)", columns)
        .replace("'earliest-offset'", options);
    let mut test = start(Job { sql, ..job(3) });
    assert_eq!(test.cluster.status().watermark_ms, Some(KEYS - 3));
    test.run_for(10_000);
    assert_eq!(test.cluster.status().watermark_ms, Some(KEYS - 1));
}

#[test]
fn each_node_reports_its_rows_and_its_watermark() {
    let columns = "note STRING, ts AS TO_TIMESTAMP_LTZ(k, 3), WATERMARK FOR ts AS ts)";
    let sql = SCRIPT.replace("note STRING)", columns);
    let test = start(Job { sql, ..job(2) });
    let nodes = [0, 1].map(|member| test.cluster.worker(member).unwrap().status().nodes);
    let (source, sink) = (0, nodes[0].len() - 1);
    for node in [source, sink] {
        assert_eq!(nodes[0][node].rows + nodes[1][node].rows, KEYS as u64);
    }
    assert_eq!(nodes[0][source].watermark_ms, Some(KEYS - 3));
}
