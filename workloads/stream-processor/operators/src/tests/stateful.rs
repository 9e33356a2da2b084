//! Behaviour that final rows do not show: change kinds, late rows, expiry and lookups.

use quorate_stream_sql::Value;

use super::job::Job;
use crate::{ChangeKind, Rejection};

const TUMBLE: &str = "TUMBLE(TABLE a, DESCRIPTOR(ts), INTERVAL '10' SECOND)";
const HOP: &str = "HOP(TABLE a, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)";
const CUMULATE: &str =
    "CUMULATE(TABLE a, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)";
const SESSION: &str = "SESSION(TABLE a PARTITION BY k, DESCRIPTOR(ts), INTERVAL '5' SECOND)";
/// Aggregates with which panes keep a sum, distinct values, and rows.
const SUMS: [&str; 3] = ["SUM(v)", "SUM(DISTINCT v)", "SUM(v) + 0 * FIRST_VALUE(v)"];

impl Job {
    fn windowed(window: &str, sum: &str) -> Self {
        Self::new(&format!(
            "SELECT {sum}, SECOND(window_start), SECOND(window_end) FROM TABLE({window}) GROUP BY k, window_start, window_end"
        ))
    }

    pub fn add(&mut self, table: &str, k: i64, v: i64, second: i64) {
        let record = [
            Value::Int(k),
            Value::Int(v),
            Value::Null,
            Value::Null,
            Value::from_millis(second * 1000),
        ];
        self.send(table, ChangeKind::Insert, &record);
    }

    fn delete(&mut self, k: i64) {
        self.send(
            "u",
            ChangeKind::Delete,
            &[
                Value::Int(k),
                Value::Null,
                Value::Null,
                Value::Null,
                Value::Null,
            ],
        );
    }
}

#[test]
fn a_window_closes_once_even_if_the_watermark_regresses() {
    for window in [TUMBLE, HOP, CUMULATE, SESSION] {
        let mut job = Job::windowed(window, "SUM(v)");
        job.add("a", 1, 1, 5);
        job.advance(9998);
        assert_eq!(job.changes(), "");
        job.advance(9999);
        assert!(job.changes().ends_with(",10"), "{window}");
        job.advance(14_999);
        job.restart(None);
        job.add("a", 1, 2, 5);
        assert_eq!(job.rejected, [Rejection::Late]);
        assert_eq!(job.state_entries(), 0);
    }
}

#[test]
fn a_delayed_row_counts_in_the_windows_that_are_still_open() {
    for (window, expected) in [
        (HOP, "+I 3,0,10; +I 1,5,15"),
        (CUMULATE, "+I 3,0,10"),
        (SESSION, "+I 3,1,11"),
    ] {
        for sum in SUMS {
            let mut job = Job::windowed(window, sum);
            job.add("a", 1, 1, 6);
            job.advance(8000);
            job.add("a", 1, 2, 1);
            job.add("a", 1, 4, -5);
            job.advance(60_000);
            assert_eq!(job.changes(), expected);
            assert_eq!(job.rejected, [Rejection::Late]);
        }
    }
}

#[test]
fn distinct_aggregates_keep_each_value_once_per_pane() {
    for window in [TUMBLE, HOP, CUMULATE, SESSION] {
        let mut job = Job::windowed(window, "COUNT(DISTINCT v), COUNT(*)");
        (0..300).for_each(|row| job.add("a", 1, row % 5, 3 + row % 4));
        assert!(job.state_entries() <= 21, "{window}");
        job.advance(60_000);
        assert!(job.changes().contains("+I 5,300,"), "{window}");
        assert_eq!(job.state_entries(), 0);
    }
}

#[test]
fn closing_a_window_pauses_between_two_entries() {
    for window in [TUMBLE, HOP, CUMULATE, SESSION] {
        for sum in ["SUM(DISTINCT v)", "SUM(v) + 0 * FIRST_VALUE(v)"] {
            let mut job = Job::windowed(window, sum);
            (1..=100).for_each(|v| job.add("a", 1, v, 3 + v % 4));
            job.advance(60_000);
            assert!(job.changes().contains("+I 5050,"), "{window} {sum}");
            assert!(job.max_deleted() <= 5, "{window} {sum}");
            assert_eq!(job.state_entries(), 0);
        }
    }
}

#[test]
fn a_window_adds_the_rows_from_before_an_upgrade_to_the_values_after_it() {
    for window in [CUMULATE, SESSION] {
        // `FIRST_VALUE` keeps the rows, as release 0.5.0 did for `DISTINCT`.
        let mut old = Job::windowed(window, "SUM(DISTINCT v), FIRST_VALUE(v)");
        (0..30).for_each(|row| old.add("a", 1, 1 + row % 2, 6));
        assert!(old.state_entries() > 30);
        let mut job = Job::windowed(window, "SUM(DISTINCT v), COUNT(*)");
        job.restore_from(old);
        (0..30).for_each(|row| job.add("a", 1, 2 + row % 2, 6));
        job.advance(60_000);
        assert!(job.changes().starts_with("+I 6,60,"), "{window}");
        assert_eq!(job.state_entries(), 0);
    }
}

#[test]
fn a_lookup_shows_the_open_windows() {
    for (window, expected) in [
        (TUMBLE, &[3, 4][..]),
        (HOP, &[3, 2, 4, 4]),
        (CUMULATE, &[3, 4]),
        (SESSION, &[3, 4]),
    ] {
        for sum in SUMS {
            let mut job = Job::windowed(window, sum);
            for (v, second) in [(1, 3), (2, 6), (4, 17)] {
                (0..4).for_each(|k| job.add("a", k, v * k, second));
            }
            job.advance(5000);
            // The plan puts `FIRST_VALUE` before `SUM`.
            let column = 1 + usize::from(sum.contains("FIRST_VALUE"));
            let sums: Vec<_> = job
                .lookup(1)
                .unwrap()
                .iter()
                .flat_map(|row| row[column].as_int())
                .collect();
            assert_eq!(sums, expected, "{window} {sum}");
        }
    }
}

#[test]
fn a_lookup_shows_results_and_kept_rows() {
    for (query, rows) in [
        ("SELECT k, SUM(v) FROM a GROUP BY k", 1),
        ("SELECT k, v FROM u", 1),
        ("SELECT a.v, b.v FROM a JOIN b ON a.k = b.k", 6),
        (
            "SELECT a.v FROM a JOIN b ON a.k = b.k AND a.ts BETWEEN b.ts AND b.ts + INTERVAL '1' SECOND",
            6,
        ),
        (
            "SELECT v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) n FROM a) WHERE n <= 2",
            2,
        ),
        (
            "SELECT v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts) n FROM a) WHERE n = 1",
            1,
        ),
    ] {
        let mut job = Job::new(query);
        for table in ["a", "b", "u"] {
            (0..12).for_each(|index| job.add(table, index % 4, 7, 0));
        }
        assert_eq!(
            (job.lookup(1).unwrap().len(), job.lookup(9).unwrap().len()),
            (rows, 0),
            "{query}"
        );
    }
}

#[test]
fn timers_and_scans_continue_beyond_one_page() {
    let mut job = Job::windowed(HOP, "SUM(v)");
    for second in [6, 16] {
        (0..700).for_each(|k| job.add("a", k, 1, second));
    }
    job.advance(60_000);
    assert_eq!((job.result().len(), job.state_entries()), (4 * 700, 0));

    let mut job = Job::new("SELECT a.v FROM a JOIN b ON a.k = b.k");
    (0..700).for_each(|v| job.add("a", 1, v, 0));
    job.add("b", 1, 0, 0);
    job.expire_all();
    assert_eq!((job.result().len(), job.state_entries()), (700, 0));
}

#[test]
fn processing_time_windows_follow_a_clock_that_steps_back() {
    let mut job = Job::windowed(&TUMBLE.replace("ts", "pt"), "SUM(v)");
    for (now, v) in [(9999, 1), (9999, 2), (10_000, 4), (9000, 8), (20_000, 16)] {
        job.now = now;
        job.add("a", 1, v, 0);
    }
    assert_eq!(job.changes(), "+I 3,0,10; +I 12,10,20");
}

#[test]
fn a_row_without_an_event_time_is_reported() {
    let mut job = Job::windowed(TUMBLE, "SUM(v)");
    job.send("a", ChangeKind::Insert, &Default::default());
    assert!(matches!(job.rejected[..], [Rejection::Failed(_)]));
}

#[test]
fn a_key_expires_a_ttl_after_its_last_write() {
    let mut job = Job::new("SELECT COUNT(DISTINCT v) FROM a GROUP BY k");
    job.restart(Some(100));
    for (now, v) in [(0, 1), (99, 2), (198, 2), (298, 2)] {
        job.now = now;
        job.add("a", 1, v, 0);
    }
    assert_eq!(job.changes(), "+I 1; -U 1; +U 2; -U 2; +U 2; +I 1");
}

#[test]
fn each_input_of_a_join_has_its_own_ttl() {
    let mut job = Job::new(
        "SELECT /*+ STATE_TTL('a' = '1s', 'b' = '1h') */ a.v, b.v FROM a JOIN b ON a.k = b.k",
    );
    job.add("a", 1, 1, 0);
    job.add("b", 1, 2, 0);
    job.now = 1000;
    job.add("b", 1, 3, 0);
    job.add("a", 1, 4, 0);
    assert_eq!(job.changes(), "+I 1,2; +I 4,2; +I 4,3");
}

#[test]
fn order_dependent_aggregates_undo_retracted_rows() {
    let mut job =
        Job::new("SELECT FIRST_VALUE(v), LAST_VALUE(v), LISTAGG(CAST(v AS STRING), '') FROM u");
    for (k, v) in [(1, 7), (2, 8), (3, 9), (4, 7)] {
        job.add("u", k, v, 0);
    }
    job.delete(1);
    assert_eq!(job.result(), ["8,7,897"]);
    job.delete(4);
    assert_eq!(job.result(), ["8,9,89"]);
    job.delete(2);
    job.delete(3);
    assert_eq!((job.result().len(), job.state_entries()), (0, 0));
}

#[test]
fn only_a_group_that_stops_satisfying_having_gets_a_tombstone() {
    let mut job = Job::new(
        "INSERT INTO upserts SELECT k, SUM(v), MIN(s), MIN(d) FROM a GROUP BY k HAVING SUM(v) > 5",
    );
    for (k, v) in [(1, 1), (1, 1), (2, 6), (2, 1), (2, -7)] {
        job.add("a", k, v, 0);
    }
    assert_eq!(job.changes().replace(",NULL", ""), "+I 2,6; +U 2,7; -D 2,7");
}

#[test]
fn joins_report_rows_whose_partners_are_gone() {
    for query in [
        "SELECT a.v FROM a JOIN b ON a.k = b.k AND a.ts BETWEEN b.ts AND b.ts + INTERVAL '1' SECOND",
        "SELECT a.v FROM a JOIN u FOR SYSTEM_TIME AS OF a.ts ON a.k = u.k",
    ] {
        let mut job = Job::new(query);
        for (table, second) in [("b", 1), ("u", 1), ("u", 5)] {
            job.add(table, 1, second, second);
        }
        job.advance(9000);
        job.add("a", 1, 0, 1);
        assert_eq!(
            (job.changes(), job.rejected),
            (String::new(), vec![Rejection::Late])
        );
    }
}

#[test]
fn a_lookup_of_too_much_state_is_not_a_state_error() {
    let mut job = Job::windowed(SESSION, "FIRST_VALUE(s)");
    let record = [
        Value::Int(1),
        Value::Null,
        "x".repeat(1 << 20).as_str().into(),
        Value::Null,
        Value::Int(0),
    ];
    (0..33).for_each(|_| job.send("a", ChangeKind::Insert, &record));
    assert!(job.lookup(1).is_none());
}
