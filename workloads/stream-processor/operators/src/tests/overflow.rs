//! Aggregates whose sums exceed their types.

use quorate_stream_sql::Value;

use super::job::Job;
use crate::{ChangeKind, Rejection};

fn send(job: &mut Job, table: &str, kind: ChangeKind, key: i64, v: i64) {
    let [k, v] = [key, v].map(Value::Int);
    let time = Value::from_millis(key);
    job.send(table, kind, &[k, v, "s".into(), Value::Decimal(0), time]);
}

fn run(query: &str, values: &[i64]) -> Job {
    let mut job = Job::new(query);
    for (key, v) in (1..).zip(values) {
        send(&mut job, "a", ChangeKind::Insert, key, *v);
    }
    job.advance(60_000);
    job
}

fn overflow(data_type: &str) -> Rejection {
    Rejection::Overflow(format!("a SUM overflows {data_type}"))
}

#[test]
fn a_total_is_absent_while_it_overflows_and_exact_afterwards() {
    let huge = "CAST(v AS DECIMAL(19, 0)) * CAST(1e19 AS DECIMAL(20, 0))";
    for (argument, data_type, v) in [
        ("CAST(v AS INT)", "INT", i32::MAX.into()),
        ("v", "BIGINT", i64::MAX),
        ("v", "BIGINT", i64::MIN),
        (huge, "DECIMAL(38, 0)", i64::MAX),
    ] {
        let mut job = Job::new(&format!("SELECT SUM({argument}) FROM u GROUP BY s"));
        send(&mut job, "u", ChangeKind::UpdateAfter, 1, v);
        let total = job.result();
        assert!(total[0].starts_with(&v.to_string()), "{total:?}");
        send(&mut job, "u", ChangeKind::UpdateAfter, 2, v);
        assert_eq!(job.rejected, [overflow(data_type)]);
        send(&mut job, "u", ChangeKind::UpdateAfter, 3, v);
        assert_eq!(job.result(), [""; 0]);
        job.restart(None);
        for key in [1, 2] {
            send(&mut job, "u", ChangeKind::Delete, key, 0);
        }
        assert_eq!(job.result(), total);
    }
}

#[test]
fn an_average_is_right_although_its_sum_overflows() {
    let values = [i64::MAX, i64::MAX - 2, i64::MAX - 4];
    let wide = "CAST(v AS DECIMAL(38, 19))";
    let job = run(&format!("SELECT AVG(v), AVG({wide}) FROM a"), &values);
    let mean = values[1];
    assert_eq!(job.result(), [format!("{mean},{mean}.{:019}", 0)]);
    assert_eq!(job.rejected, []);
}

#[test]
fn every_kind_of_aggregation_rejects_a_result_that_overflows() {
    let window = |window| format!("SELECT SUM(v) FROM a GROUP BY s, {window}");
    let over = |order| format!("SELECT SUM(v) OVER (PARTITION BY s ORDER BY {order}) FROM a");
    let matching = "SELECT total FROM a MATCH_RECOGNIZE (PARTITION BY s ORDER BY ts
        MEASURES SUM(X.v) AS total PATTERN (X{2}) DEFINE X AS X.v > 0)";
    for (query, rows) in [
        (window("TUMBLE(ts, INTERVAL '2' SECOND)"), 0),
        (
            window("HOP(ts, INTERVAL '1' SECOND, INTERVAL '2' SECOND)"),
            0,
        ),
        (window("SESSION(ts, INTERVAL '2' SECOND)"), 0),
        (over("ts"), 1),
        (over("k"), 1),
        (matching.into(), 0),
    ] {
        let job = run(&query, &[i64::MAX, 1]);
        assert_eq!(job.rejected.first(), Some(&overflow("BIGINT")), "{query}");
        assert_eq!(job.result(), vec![i64::MAX.to_string(); rows], "{query}");
    }
}

#[test]
fn a_row_whose_running_total_was_rejected_can_be_deleted() {
    let mut job = Job::new("SELECT k, SUM(v) OVER (PARTITION BY s ORDER BY k) FROM u");
    for (key, v) in [(1, 1), (2, i64::MAX), (3, 1)] {
        send(&mut job, "u", ChangeKind::UpdateAfter, key, v);
    }
    assert_eq!(job.result(), ["1,1"]);
    send(&mut job, "u", ChangeKind::Delete, 2, 0);
    assert_eq!(job.result(), ["1,1", "3,2"]);
}

#[test]
fn a_variance_that_exceeds_its_type_is_rejected() {
    let job = run("SELECT VAR_POP(CAST(v AS INT)) FROM a", &[0, 100_000]);
    assert!(matches!(job.rejected[..], [Rejection::Overflow(_)]));
    assert_eq!(job.result(), [""; 0]);
}
