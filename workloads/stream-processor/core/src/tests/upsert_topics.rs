//! The cleanup policy of an upsert sink's topic.

use quorate_stream_sql::Mode;
use quorate_wire::stream_processor::{Job, JobPhase, SINK_NOT_COMPACTED};

use crate::embedded::TestCluster;

const SQL: &str = "
CREATE TABLE input (k STRING) WITH ('connector' = 'kafka', 'topic' = 'in', 'format' = 'raw');
CREATE TABLE totals (k STRING PRIMARY KEY NOT ENFORCED, n BIGINT)
  WITH ('connector' = 'upsert-kafka', 'topic' = 'totals', 'key.format' = 'json', 'value.format' = 'json');
INSERT INTO totals SELECT k, COUNT(*) FROM input GROUP BY k;";

fn with_input() -> TestCluster {
    let job = Job {
        generation: 1,
        replicas: 3,
        sql: SQL.into(),
        ..Job::default()
    };
    let mut test = TestCluster::new(job, Mode::Resource);
    test.kafka.create_topic("in", 1);
    test.kafka.append("in", 0, None, Some(b"a"), 0);
    test
}

#[test]
fn a_missing_topic_is_created_compacted() {
    let mut test = with_input();
    test.checkpoint();
    assert_eq!(test.kafka.read_committed("totals").len(), 1);
    assert_eq!(test.kafka.cleanup_policy("totals"), Some("compact"));
    test.run_for(35_000);
    assert_eq!(test.cluster.status().problems, []);
}

#[test]
fn an_existing_topic_is_reported_until_its_owner_compacts_it() {
    let mut test = with_input();
    test.kafka.create_topic("totals", 1);
    test.checkpoint();
    let status = test.cluster.status();
    assert_eq!(status.phase, JobPhase::Running);
    assert!(
        matches!(&status.problems[..], [one] if one.code == SINK_NOT_COMPACTED && one.message.contains("topic totals")),
        "{status:?}"
    );
    assert_eq!(test.kafka.read_committed("totals").len(), 1);
    assert_eq!(test.kafka.cleanup_policy("totals"), Some("delete"));
    test.kafka.set_cleanup_policy("totals", "compact,delete");
    test.run_until(|it| it.cluster.status().problems.is_empty());
}
