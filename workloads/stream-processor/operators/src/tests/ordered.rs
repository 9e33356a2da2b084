//! Sorts, `OVER` and `MATCH_RECOGNIZE`: what the comparison with DuckDB cannot show.

use quorate_stream_sql::Value;

use super::job::Job;
use crate::{ChangeKind, Rejection};

#[test]
fn a_sort_waits_for_the_watermark_and_rejects_what_would_break_its_order() {
    let mut job = Job::new("SELECT v FROM a ORDER BY a.ts, k DESC");
    for (k, v, second) in [(0, 5, 9), (1, 3, 2), (2, 2, 2), (0, 1, 1)] {
        job.add("a", k, v, second);
    }
    job.advance(5000);
    assert_eq!(job.changes(), "+I 1; +I 2; +I 3");
    job.restart(None);
    job.advance(5000);
    job.add("a", 0, 0, 1);
    job.add("a", 0, 4, 3);
    job.advance(9000);
    assert_eq!(job.changes(), "+I 4; +I 5");
    assert_eq!(job.rejected, [Rejection::Late]);
}

#[test]
fn an_interval_frame_outlives_the_ttl_but_not_its_interval() {
    for time in ["ts", "pt"] {
        let mut job = Job::new(&format!(
            "SELECT SUM(v) OVER (ORDER BY {time} RANGE INTERVAL '10' SECOND PRECEDING) FROM a"
        ));
        job.restart(Some(1000));
        for (v, second) in [(1, 1), (2, 11), (4, 20)] {
            job.now = second * 1000;
            job.add("a", 1, v, second);
            job.advance(job.now);
        }
        assert_eq!(job.changes(), "+I 1; +I 3; +I 6");
        job.now = 36_000;
        job.advance(job.now);
        assert_eq!(job.state_entries(), 0);
    }
}

#[test]
fn quantifiers_and_skips_choose_the_matches() {
    for (clauses, expected) in [
        ("PATTERN (X Y* Z)", "+I 1,4; +I 2,4; +I 3,4; +I 4,5"),
        ("PATTERN (X Y*? Z)", "+I 1,3; +I 2,3; +I 3,4; +I 4,5"),
        ("PATTERN (X Y{2} Z)", "+I 1,4"),
        ("PATTERN (X Y+ Z) WITHIN INTERVAL '3' SECOND", "+I 2,4"),
        ("AFTER MATCH SKIP PAST LAST ROW PATTERN (X Y* Z)", "+I 1,4"),
        ("AFTER MATCH SKIP TO Z PATTERN (X Y* Z)", "+I 1,4; +I 4,5"),
        (
            "AFTER MATCH SKIP TO FIRST Y PATTERN (X Y+ Z)",
            "+I 1,4; +I 2,4",
        ),
        ("AFTER MATCH SKIP TO LAST Y PATTERN (X Y+ Z)", "+I 1,4"),
    ] {
        let mut job = Job::new(&format!(
            "SELECT * FROM a MATCH_RECOGNIZE (ORDER BY ts MEASURES X.v AS x, Z.v AS z {clauses} DEFINE Y AS v < 4, Z AS v > 2)"
        ));
        (1..=5).rev().for_each(|v| job.add("a", 1, v, v));
        job.advance(5000);
        assert_eq!(job.changes(), expected, "{clauses}");
        job.add("a", 1, 9, 5);
        assert_eq!(job.rejected, [Rejection::Late]);
    }
}

#[test]
fn a_row_fails_once_the_partial_matches_are_too_large() {
    let mut job = Job::new(
        "SELECT n FROM a MATCH_RECOGNIZE (ORDER BY pt MEASURES CHAR_LENGTH(X.s) AS n PATTERN (X Y*? Z) DEFINE Z AS v = 1)",
    );
    let mut record: [Value; 5] = Default::default();
    record[2] = "x".repeat(3 << 20).as_str().into();
    (0..2).for_each(|_| job.send("a", ChangeKind::Insert, &record));
    assert!(matches!(&job.rejected[..], [Rejection::Failed(it)] if it.contains("WITHIN")));
    job.add("a", 1, 1, 0);
    assert_eq!(job.changes(), "+I 3145728");
}

#[test]
fn a_map_unnests_to_its_entries() {
    let mut job = Job::new("SELECT x, y FROM a, LATERAL UNNEST(MAP['k', k, 'v', v]) AS e(x, y)");
    job.add("a", 1, 2, 0);
    assert_eq!(job.changes(), "+I k,1; +I v,2");
}
