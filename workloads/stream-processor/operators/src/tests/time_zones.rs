//! Windows across Berlin's clock changes of 2024.

use quorate_stream_sql::Value;

use super::job::Job;
use crate::ChangeKind;

/// Two series of 150 times, half an hour apart, from the midnight of the day before each change.
fn times() -> impl Iterator<Item = i64> {
    [1_711_753_200_000, 1_729_893_600_000]
        .into_iter()
        .flat_map(|start| (0..150).map(move |step| start + step * 1_800_000))
}

/// The watermark follows each row at once, so a window that closes early makes a row late.
fn run(query: &str) -> Vec<String> {
    let mut job = Job::new(&format!(
        "SET 'table.local-time-zone' = 'Europe/Berlin';
         CREATE TABLE t (k BIGINT, ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen');
         CREATE VIEW hours AS SELECT * FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR);
         {query}"
    ));
    for time in times() {
        job.restart(None);
        job.advance_table("t", time - 1);
        job.send(
            "t",
            ChangeKind::Insert,
            &[
                Value::Int(time),
                Value::Null,
                Value::Null,
                Value::Null,
                Value::from_millis(time),
            ],
        );
    }
    job.advance_table("t", i64::MAX);
    assert_eq!(job.rejected, [], "{query}");
    assert_eq!(job.state_entries(), 0, "{query}");
    job.result()
}

fn counts(from: &str) -> Vec<String> {
    run(&format!(
        "SELECT DATE_FORMAT(window_end, 'MM-dd HH:mm'), COUNT(*) FROM {from} GROUP BY window_start, window_end"
    ))
}

/// Each line has a window function, and the counts that Flink 2.3.0 gave in the order of the ends.
#[test]
fn windows_have_flinks_counts() {
    for line in include_str!("clock-changes.txt").trim().split('\n') {
        let (windows, expected) = line.split_once(" => ").unwrap();
        let rows = counts(windows);
        let counts = Vec::from_iter(rows.iter().map(|row| row.split_once(',').unwrap().1));
        assert_eq!(counts.join(" "), expected, "{windows}");
    }
}

#[test]
fn later_operators_close_local_windows_at_the_same_instants() {
    let hours = counts("hours");
    assert!(hours.contains(&"10-27 03:00,4".to_owned()), "{hours:?}");
    for from in [
        "(SELECT * FROM hours QUALIFY ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY k) <= 4)",
        "(SELECT x.* FROM hours x JOIN hours y USING (k, window_start, window_end))",
        "TUMBLE((SELECT k, window_time AS closed FROM hours GROUP BY k, window_start, window_end, window_time), DESCRIPTOR(closed), INTERVAL '1' HOUR)",
    ] {
        assert_eq!(counts(from), hours, "{from}");
    }
}
