//! Work that grows with the state: long polls, compaction and loading.

use quorate_stream_sql::Value;
use quorate_wire::stream_processor::{Job, JobPhase};

use crate::embedded::TestCluster;
use crate::{Config, Effect, Keepalive, Report, Request, Response, Transfers};

const TABLES: &str = "
CREATE TABLE orders (k BIGINT, note STRING)
  WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE counts (k BIGINT, n BIGINT) WITH ('connector' = 'blackhole');
CREATE TABLE notes (k BIGINT, note STRING) WITH ('connector' = 'blackhole');
INSERT INTO counts SELECT k, COUNT(*) FROM orders GROUP BY k;";
const KEEP_NOTES: &str =
    "INSERT INTO notes SELECT k, MAX(note) FROM orders WHERE note <> '' GROUP BY k;";
const NOTES: i64 = 200;
const NOTE_BYTES: usize = 2000;
const STATE_BYTES: u64 = NOTES as u64 * NOTE_BYTES as u64;

fn config() -> Config {
    Config {
        file_bytes: 4096,
        min_chain_length: 4,
        ..Config::new(String::new(), "test.job".into(), 1)
    }
}

fn append(test: &mut TestCluster, key: i64, note: &str) {
    let value = format!(r#"{{"k":{key},"note":"{note}"}}"#);
    test.kafka
        .append("orders", 0, None, Some(value.as_bytes()), 0);
}

/// A cluster whose bases have the notes.
fn start(replicas: u32, config: Config) -> TestCluster {
    let job = Job {
        generation: 1,
        replicas,
        sql: [TABLES, KEEP_NOTES].concat(),
        ..Job::default()
    };
    let mut test = TestCluster::with_config(job, config);
    test.kafka.create_topic("orders", 1);
    (0..NOTES).for_each(|key| append(&mut test, key, &"x".repeat(NOTE_BYTES)));
    test.checkpoint();
    test.run_for(2000);
    test
}

/// Takes checkpoints that each change a few counts.
fn count_up(test: &mut TestCluster, checkpoints: usize) {
    for _ in 0..checkpoints {
        (0..8).for_each(|key| append(test, key, ""));
        test.checkpoint();
    }
}

fn transfers(test: &TestCluster, member: usize) -> Transfers {
    test.cluster.worker(member).unwrap().status().transfers
}

fn checkpoint_bytes(test: &TestCluster) -> u64 {
    let segments = &test.cluster.metadata().segments;
    segments.iter().map(|it| it.bytes).sum()
}

#[test]
fn small_changes_to_a_large_state_write_no_base() {
    let mut test = start(1, config());
    let before = transfers(&test, 0);
    assert!(before.base_bytes > STATE_BYTES);
    count_up(&mut test, 300);
    let after = transfers(&test, 0);
    assert_eq!(after.base_bytes, before.base_bytes);
    let changed = after.delta_bytes - before.delta_bytes;
    assert!((1..3 * changed).contains(&after.merged_bytes), "{after:?}");
    let segments = &test.cluster.metadata().segments;
    assert!(segments.iter().filter(|it| !it.is_base).count() <= 5);

    test.restart(0);
    assert_eq!(transfers(&test, 0).loaded_key_groups, 0);

    // The new member has only the files.
    test.scale(2);
    assert_eq!(transfers(&test, 1).loaded_key_groups, 64);
    for key in 0..8 {
        let lookup = Request::Lookup {
            node: "counts.aggregate".into(),
            key: vec![key.to_string()],
            limit: 1,
        };
        let Ok(Response::Lookup(_, rows)) = test.request(0, lookup) else {
            panic!("the lookup failed");
        };
        assert_eq!(rows[0][1], Value::Int(301));
    }
}

#[test]
fn the_state_of_a_removed_node_leaves_the_checkpoint() {
    let mut test = start(1, config());
    assert!(checkpoint_bytes(&test) > STATE_BYTES);
    test.edit(|job| job.sql = TABLES.into());
    count_up(&mut test, 2);
    assert!(checkpoint_bytes(&test) < STATE_BYTES / 10);
    let written = transfers(&test, 0).base_bytes;
    count_up(&mut test, 1);
    assert_eq!(transfers(&test, 0).base_bytes, written);
}

/// Keeps member 0 in one poll for 10 s, in which it either works or hangs.
fn hold(test: &mut TestCluster, works: bool) {
    // The members of a test cluster share one count of steps, so this one gets its own.
    let config = config();
    let mut keepalive = Keepalive::new(&config);
    let last = test.cluster.worker(0).unwrap().last_report().unwrap();
    test.cluster.hold(0, true);
    for _ in 0..50 {
        if works {
            config.steps.add();
        }
        for effect in keepalive.poll(&last, test.now.monotonic) {
            test.cluster.report(match effect {
                Effect::Send(_, message) => Report::from_message(&message).unwrap(),
                Effect::Report(report) => report,
                _ => panic!("a keepalive only reports"),
            });
        }
        test.run_for(200);
    }
}

#[test]
fn a_busy_worker_keeps_its_key_groups_and_status_names_it() {
    for replicas in [1, 3] {
        let mut test = start(replicas, config());
        hold(&mut test, true);
        let status = test.cluster.status();
        assert_eq!((status.attempt, status.phase), (1, JobPhase::Running));
        let message = &status.problems[0].message;
        assert!(
            message.contains("member-0, which has been busy"),
            "{message}"
        );
        test.cluster.hold(0, false);
        count_up(&mut test, 1);
        let status = test.cluster.status();
        assert_eq!((status.attempt, status.problems.len()), (1, 0));
    }
}

#[test]
fn a_worker_that_makes_no_progress_is_replaced_or_named() {
    let mut test = start(3, config());
    hold(&mut test, false);
    assert_eq!(test.cluster.status().attempt, 2);

    let mut test = start(1, config());
    hold(&mut test, false);
    let status = test.cluster.status();
    assert_eq!(status.phase, JobPhase::Pending);
    assert!(status.problems[0].message.contains("makes no progress"));
}
