//! Start offsets, records from the future and tombstones, on an embedded cluster.

use quorate_stream_sql::Mode;
use quorate_wire::stream_processor::*;

use crate::embedded::TestCluster;
use crate::{Config, Input, Request, Response};

/// In seconds, like all times here. The clock is in 2027.
const YEAR_2036: i64 = 2_082_758_400;
const EARLIEST: &str = "'scan.startup.mode' = 'earliest-offset'";
const NO_LIMIT: &str = "'scan.watermark.max-future' = '36500 d'";
const TUMBLE: &str = "TUMBLE(TABLE input, DESCRIPTOR(ts), INTERVAL '1' MINUTE)";
const COPY: &str = "SELECT CONCAT_WS(' ', k, CAST(t AS STRING)) FROM input";

/// A job that reads keys `k` and times `t` from the topic `in`, and writes text to `out`.
fn job(replicas: u32, options: &str, statements: &str) -> Job {
    let sql = format!(
        "CREATE TABLE input (k STRING, t BIGINT, ts AS TO_TIMESTAMP_LTZ(t, 0), WATERMARK FOR ts AS ts)
         WITH ('connector' = 'kafka', 'topic' = 'in', 'format' = 'json', {options});
         CREATE TABLE output (line STRING) WITH ('connector' = 'kafka', 'topic' = 'out', 'format' = 'raw');
         {statements}"
    );
    Job {
        generation: 1,
        replicas,
        sql,
        ..Job::default()
    }
}

fn start(replicas: u32, options: &str, query: &str) -> TestCluster {
    let job = job(replicas, options, &format!("INSERT INTO output {query}"));
    let mut test = TestCluster::new(job, Mode::Resource);
    test.kafka.create_topic("in", 1);
    test.settle();
    test
}

/// Writes each window's key, end and count.
fn count(window: &str) -> String {
    format!(
        "SELECT CONCAT_WS(' ', k, CAST(EXTRACT(EPOCH FROM window_end) AS STRING), CAST(COUNT(*) AS STRING))
         FROM TABLE({window}) GROUP BY k, window_start, window_end"
    )
}

fn append(test: &mut TestCluster, key: &str, time: i64) {
    let value = format!(r#"{{"k":"{key}","t":{time}}}"#);
    test.kafka.append("in", 0, None, Some(value.as_bytes()), 0);
}

/// Lets the watermark follow each record.
fn send(test: &mut TestCluster, key: &str, times: &[i64]) {
    for time in times {
        append(test, key, *time);
        test.checkpoint();
    }
}

fn lines(test: &TestCluster, topic: &str) -> Vec<String> {
    let records = test.kafka.read_committed(topic).into_iter();
    let mut lines: Vec<_> = records
        .map(|it| String::from_utf8(it.value.unwrap_or("tombstone".into())).unwrap())
        .collect();
    lines.sort();
    lines
}

fn problem<'a>(test: &'a TestCluster, code: &str) -> Option<&'a str> {
    let mut problems = test.cluster.status().problems.iter();
    problems.find(|it| it.code == code).map(|it| &*it.message)
}

fn lowering(test: &TestCluster) -> Request {
    Request::LowerWatermark {
        after_ms: test.now.unix_ms,
    }
}

fn lower(test: &mut TestCluster) {
    let response = test.request(0, lowering(test));
    assert!(
        matches!(response, Ok(Response::LowerWatermark(None))),
        "{response:?}"
    );
}

#[test]
fn latest_offset_loses_nothing_that_is_written_once_the_job_runs() {
    let latest = "'scan.startup.mode' = 'latest-offset'";
    let group = "'properties.group.id' = 'g', 'properties.auto.offset.reset' = 'latest'";
    for options in [latest, group] {
        for (exists, restarts) in [(false, false), (false, true), (true, true)] {
            let job = Job {
                checkpoint_interval_ms: 3_600_000,
                ..job(3, options, &format!("INSERT INTO output {COPY}"))
            };
            let mut test = TestCluster::new(job, Mode::Resource);
            if exists {
                test.kafka.create_topic("in", 1);
                append(&mut test, "old", 0);
            }
            test.settle();
            test.kafka.create_topic("in", 1);
            append(&mut test, "new", 1);
            if restarts {
                (0..3).for_each(|member| test.cluster.start(member));
                test.run_until(|it| it.cluster.status().attempt > 1);
            }
            test.run_for(2000);
            test.checkpoint();
            assert_eq!(
                lines(&test, "out"),
                ["new 1"],
                "{options} {exists} {restarts}"
            );
        }
    }
}

#[test]
fn a_missing_source_topic_differs_from_an_outage() {
    let job = job(1, EARLIEST, &format!("INSERT INTO output {COPY}"));
    let mut test = TestCluster::new(job, Mode::Resource);
    test.run_until(|it| problem(it, CONNECTOR_FAILED).is_some());
    assert!(test.cluster.status().awaits_topic);
    (0..3).for_each(|broker| test.kafka.stop_broker(broker));
    test.run_until(|it| !it.cluster.status().awaits_topic);
}

#[test]
fn a_job_with_latest_offset_does_not_run_before_it_has_found_the_end() {
    let insert = format!("INSERT INTO output {COPY}");
    let job = job(1, "'scan.startup.mode' = 'latest-offset'", &insert);
    let mut test = TestCluster::new(job, Mode::Resource);
    (0..3).for_each(|broker| test.kafka.stop_broker(broker));
    test.run_until(|it| problem(it, CONNECTOR_FAILED).is_some());
    assert_eq!(test.cluster.status().phase, JobPhase::Restoring);
    (0..3).for_each(|broker| test.kafka.start_broker(broker));
    test.settle();
}

#[test]
fn a_start_timestamp_applies_to_a_topic_that_is_created_later() {
    let options = "'scan.startup.mode' = 'timestamp', 'scan.startup.timestamp-millis' = '5'";
    let job = job(1, options, &format!("INSERT INTO output {COPY}"));
    let mut test = TestCluster::new(job, Mode::Resource);
    test.checkpoint();
    test.kafka.create_topic("in", 1);
    append(&mut test, "early", 0);
    test.kafka.append("in", 0, None, Some(br#"{"t":5}"#), 5);
    test.run_for(2000);
    test.checkpoint();
    assert_eq!(lines(&test, "out"), ["5"]);
}

#[test]
fn status_names_a_record_from_the_future_until_the_watermark_is_lowered() {
    let mut test = start(3, NO_LIMIT, &count(TUMBLE));
    send(&mut test, "a", &[10, YEAR_2036]);
    test.edit(|job| job.sql = job.sql.replace(NO_LIMIT, EARLIEST));
    test.restart(1);
    test.checkpoint();
    let message = problem(&test, WATERMARK_AHEAD).unwrap();
    assert!(
        message.contains("topic in, partition 0, offset 1") && message.contains("2036-01-01"),
        "{message}"
    );
    assert_eq!(problem(&test, ALL_INPUT_LATE), None);
    (0..10).for_each(|key| append(&mut test, &key.to_string(), 70));
    test.run_until(|it| problem(it, ALL_INPUT_LATE).is_some());

    let attempt = test.cluster.status().attempt;
    lower(&mut test);
    let status = test.cluster.status();
    assert_eq!((&status.problems[..], status.attempt), (&[][..], attempt));
    test.restart(2);
    send(&mut test, "a", &[20, 70, 130]);
    assert_eq!(lines(&test, "out"), ["a 120 1", "a 60 1"]);
}

#[test]
fn an_input_is_not_all_late_after_a_row_on_time() {
    let mut test = start(3, EARLIEST, &count(TUMBLE));
    send(&mut test, "a", &[1000]);
    (0..100).for_each(|key| append(&mut test, &key.to_string(), 0));
    test.run_until(|it| problem(it, ALL_INPUT_LATE).is_some());
    send(&mut test, "a", &[1001]);
    test.run_for(20_000);
    assert_eq!(problem(&test, ALL_INPUT_LATE), None);
}

#[test]
fn a_high_share_of_late_rows_is_a_problem_with_its_figures() {
    let mut test = start(3, EARLIEST, &count(TUMBLE));
    send(&mut test, "a", &[1000]);
    for key in 0..299 {
        append(
            &mut test,
            &key.to_string(),
            if key < 200 { 0 } else { 1000 },
        );
    }
    test.run_for(35_000);
    let message = problem(&test, MANY_RECORDS_LATE).unwrap();
    assert!(message.starts_with("200 of the last 300 "), "{message}");
    assert_eq!(test.cluster.status().problems.len(), 1);
}

#[test]
fn a_high_share_of_skipped_records_is_a_problem_but_kept_rows_do_not_count() {
    let insert = "INSERT INTO output SELECT CAST(k AS STRING) FROM input WHERE t > 0";
    let mut job = job(1, "'json.ignore-parse-errors' = 'true'", insert);
    job.sql = job.sql.replace("k STRING", "k INT");
    let mut test = TestCluster::new(job, Mode::Resource);
    test.kafka.create_topic("in", 1);
    test.settle();
    for value in ["not JSON", r#"{"k":"n/a","t":1}"#, r#"{"k":1,"t":1}"#].repeat(50) {
        test.kafka.append("in", 0, None, Some(value.as_bytes()), 0);
    }
    test.run_for(35_000);
    assert_eq!(test.cluster.status().undecodable_records, 100);
    let message = problem(&test, MANY_RECORDS_UNDECODABLE).unwrap();
    assert!(message.starts_with("50 of the last 150 "), "{message}");
}

#[test]
fn no_window_is_emitted_twice_after_the_watermark_is_lowered() {
    let minutes = "TABLE input, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '3' MINUTE";
    let ranked = format!(
        "SELECT CONCAT_WS(' ', k, CAST(EXTRACT(EPOCH FROM window_end) AS STRING), '1') FROM TABLE({TUMBLE})
         QUALIFY ROW_NUMBER() OVER (PARTITION BY k, window_start, window_end ORDER BY t) <= 1"
    );
    for (query, ends) in [
        (count(TUMBLE), &[660][..]),
        (count(&format!("HOP({minutes})")), &[660, 720, 780]),
        (count(&format!("CUMULATE({minutes})")), &[660, 720]),
        (
            count("SESSION(TABLE input PARTITION BY k, DESCRIPTOR(ts), INTERVAL '1' MINUTE)"),
            &[660],
        ),
        (ranked, &[660]),
    ] {
        let mut test = start(1, NO_LIMIT, &query);
        // The second future record closes a window of the first.
        let poison = [10, YEAR_2036, YEAR_2036 + 70];
        send(&mut test, "a", &poison);
        let mut expected = lines(&test, "out");
        assert!(expected.contains(&format!("a {} 1", YEAR_2036 + 60)));
        lower(&mut test);
        test.restart(0);
        send(&mut test, "a", &[10, 600]);
        send(&mut test, "a", &poison);
        expected.extend(ends.iter().map(|end| format!("a {end} 1")));
        expected.sort();
        assert_eq!(lines(&test, "out"), expected, "{query}");
    }
}

#[test]
fn lowering_keeps_the_windows_that_were_emitted_early_closed() {
    let daily = TUMBLE.replace("MINUTE", "DAY");
    let mut test = start(1, NO_LIMIT, &count(&daily));
    let now = test.now.unix_ms / 1000;
    let midnight = now - now % 86_400 + 86_400;
    send(&mut test, "a", &[now, YEAR_2036]);
    lower(&mut test);
    send(&mut test, "a", &[now + 1, midnight, midnight + 86_400]);
    let expected = [midnight, midnight + 86_400].map(|end| format!("a {end} 1"));
    assert_eq!(lines(&test, "out"), expected);
    assert_eq!(test.cluster.status().late_records, 1);
}

#[test]
fn an_accepted_lowering_survives_failures_and_moves() {
    for (kills, checkpoints) in [(true, 0), (true, 1), (false, 0), (false, 1)] {
        let mut test = start(2, NO_LIMIT, &count(TUMBLE));
        let keys = Vec::from_iter((10..40).map(|key| key.to_string()));
        for time in [YEAR_2036, YEAR_2036 + 60] {
            keys.iter().for_each(|key| append(&mut test, key, time));
            test.checkpoint();
        }
        test.cluster.input(1, Input::Request(0, lowering(&test)));
        test.run_until(|it| {
            let metadata = it.cluster.metadata();
            let begun = metadata.checkpoint.epoch + 2 - checkpoints;
            metadata.lowering.is_some_and(|it| it.epoch <= begun)
        });
        if kills {
            test.restart(1);
        } else {
            test.cluster.input(1, Input::Drain);
        }
        test.run_for(5000);
        for time in [10, 70] {
            keys.iter().for_each(|key| append(&mut test, key, time));
            test.run_for(2000);
        }
        let current = lines(&test, "out")
            .into_iter()
            .filter(|it| it.ends_with(" 60 1"));
        assert_eq!(current.count(), keys.len(), "{kills} {checkpoints}");
    }
}

#[test]
fn max_future_makes_a_record_undecodable() {
    for (options, hours) in [("'scan.watermark.max-future' = '1 h'", 2), (EARLIEST, 25)] {
        let mut test = start(1, options, &count(TUMBLE));
        let future = test.now.unix_ms / 1000 + hours * 3600;
        send(&mut test, "a", &[10, future, 20, 70]);
        let message = problem(&test, BAD_RECORD).unwrap();
        assert!(message.contains("offset 1 is undecodable"), "{message}");
        test.edit(|job| job.dead_letter_topic = Some("dead".into()));
        test.checkpoint();
        assert_eq!(lines(&test, "out"), ["a 60 2"]);
        assert!(matches!(&lines(&test, "dead")[..], [one] if one.contains("max-future")));
    }
}

/// A job with one row in the minute that has closed.
fn with_closed_window(initial_level: u32, drops_late_rows: bool) -> TestCluster {
    let config = Config {
        initial_level,
        drops_late_rows,
        ..Config::new(String::new(), "shop.totals".into(), 1)
    };
    let insert = format!("INSERT INTO output {}", count(TUMBLE));
    let mut test = TestCluster::with_config(job(3, EARLIEST, &insert), config);
    test.kafka.create_topic("in", 1);
    send(&mut test, "a", &[10, 70]);
    test
}

#[test]
fn a_late_row_is_kept_once_through_a_kill() {
    for kill_after_ms in [0, 500, 1000, 1500] {
        let mut test = with_closed_window(4, false);
        assert_eq!(test.kafka.cleanup_policy("shop.totals.late"), None);
        append(&mut test, "a", 20);
        test.run_for(kill_after_ms);
        test.restart(1);
        test.checkpoint();
        assert_eq!(lines(&test, "out"), ["a 60 1"]);
        let kept = lines(&test, "shop.totals.late");
        assert!(
            matches!(&kept[..], [one] if one.contains(r#""reason":"late""#) && one.contains(r#""k":"a""#)),
            "{kept:?}"
        );
    }
}

#[test]
fn late_rows_are_kept_from_feature_level_4_unless_the_job_drops_them() {
    for (drops, kept) in [(false, 1), (true, 0)] {
        let mut test = with_closed_window(3, drops);
        send(&mut test, "early", &[20]);
        test.cluster.set_feature_level(4);
        test.run_until(|it| it.cluster.metadata().assignment.level == 4);
        send(&mut test, "late", &[20]);
        assert_eq!(test.cluster.status().late_records, 2);
        assert_eq!(lines(&test, "shop.totals.late").len(), kept);
        assert_eq!(test.cluster.status().attempt, 1);
    }
}

#[test]
fn ignoring_parse_errors_keeps_a_row_that_has_an_event_time() {
    let sql = job(
        1,
        "'json.ignore-parse-errors' = 'true'",
        &format!("INSERT INTO output {COPY}"),
    );
    let sql = sql
        .sql
        .replace("k STRING", "k INT")
        .replace("' ', k", "' ', CAST(k AS STRING)");
    let mut test = TestCluster::new(
        Job {
            sql,
            ..job(1, "", "")
        },
        Mode::Resource,
    );
    test.kafka.create_topic("in", 1);
    for value in [
        r#"{"k":"n/a","t":1}"#,
        r#"{"k":2,"t":"n/a"}"#,
        r#"{"k":3,"t":3}"#,
    ] {
        test.kafka.append("in", 0, None, Some(value.as_bytes()), 0);
    }
    test.checkpoint();
    assert_eq!(lines(&test, "out"), ["1", "3 3"]);
    assert_eq!(test.cluster.status().undecodable_records, 2);
}

#[test]
fn a_tombstone_ends_a_version_at_its_own_time() {
    // The key, the rate, the time in the value, and the record's timestamp.
    let eur = [("eur", Some(11), 0, 0), ("eur", Some(12), 100, 100)];
    let deleted = [("eur", None, 0, 300)];
    // A replay of old events, in which the key returns before the tombstone's timestamp.
    let replayed = [("eur", None, 0, 390), ("eur", Some(13), 300, 391)];
    let in_value = "t BIGINT, ts AS TO_TIMESTAMP_LTZ(t, 0)";
    let in_metadata = "ts TIMESTAMP_LTZ(3) METADATA FROM 'timestamp'";
    for (time_columns, changes, expected, counted) in [
        (in_value, &deleted[..], &["150 12", "50 11"][..], "1"),
        (in_metadata, &deleted, &["150 12", "50 11"], "1"),
        (
            in_value,
            &replayed,
            &["150 12", "350 13", "395 13", "50 11"],
            "2",
        ),
    ] {
        let statements = format!(
            "CREATE TABLE rates (k STRING PRIMARY KEY NOT ENFORCED, rate INT, {time_columns}, WATERMARK FOR ts AS ts)
             WITH ('connector' = 'upsert-kafka', 'topic' = 'rates', 'key.format' = 'raw', 'value.format' = 'json',
               'value.fields-include' = 'EXCEPT_KEY');
             CREATE TABLE pairs (n STRING, one INT, PRIMARY KEY (one) NOT ENFORCED) WITH ('connector' = 'upsert-kafka',
               'topic' = 'pairs', 'key.format' = 'json', 'value.format' = 'raw', 'value.fields-include' = 'EXCEPT_KEY');
             INSERT INTO output SELECT CONCAT_WS(' ', CAST(o.t AS STRING), CAST(r.rate AS STRING))
             FROM input o JOIN rates FOR SYSTEM_TIME AS OF o.ts AS r ON o.k = r.k;
             INSERT INTO pairs SELECT CAST(COUNT(*) AS STRING), 1 FROM rates a JOIN rates b
               ON a.k = b.k AND a.rate <= b.rate AND CAST(a.ts AS STRING) <= CAST(b.ts AS STRING);"
        );
        let mut test = TestCluster::new(job(3, EARLIEST, &statements), Mode::Resource);
        test.kafka.create_topic("in", 1);
        test.kafka.create_topic("rates", 1);
        for (key, rate, time, timestamp) in [&eur, changes, &[("usd", Some(10), 400, 400)]].concat()
        {
            let value = rate.map(|rate| format!(r#"{{"rate":{rate},"t":{time}}}"#).into_bytes());
            test.kafka.append(
                "rates",
                0,
                Some(key.as_bytes()),
                value.as_deref(),
                timestamp * 1000,
            );
        }
        for time in [50, 150, 350, 395] {
            append(&mut test, "eur", time);
        }
        test.checkpoint();
        assert_eq!(lines(&test, "out"), expected, "{time_columns}");
        // The table's other readers get an exact retraction.
        let last = test.kafka.read_committed("pairs").pop().unwrap();
        assert_eq!(last.value.unwrap(), counted.as_bytes());
    }
}
