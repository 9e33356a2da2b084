//! Each scheduled time gets a run, or is recorded as skipped.

use super::crons::put;
use super::*;

const MINUTE: Millis = 60_000;

fn skipped(fixture: &mut Fixture) -> Value {
    fixture.items(Request::ListCrons)[0]["skipped"].take()
}

/// Each gap as `FIRST-LAST COUNT REASON`, in minutes and oldest first.
fn gaps(fixture: &mut Fixture) -> Vec<String> {
    let skipped = skipped(fixture);
    let gaps = skipped["gaps"].as_array().unwrap().iter().rev();
    gaps.map(|gap| {
        let [first, last] = ["first", "last"].map(|it| &gap[it].as_str().unwrap()[14..16]);
        let reason = gap["reason"].as_str().unwrap();
        format!("{first}-{last} {} {reason}", gap["count"])
    })
    .collect()
}

/// A schedule of every 5 s, with a backfill of eight runs from second 100 on.
fn backfilling(run: &str) -> Fixture {
    let mut fixture = Fixture::with(json!({}));
    fixture.wait(100_000);
    let mut spec = json!({ "schedule": "*/5 * * * * *", "timeParameters": { "t": "%s" } });
    spec[run] = match run {
        "job" => json!({ "command": ["true"] }),
        _ => json!({ "tasks": [{ "name": "t", "command": ["true"] }] }),
    };
    let period = json!({ "from": "1970-01-01T00:00:05Z", "to": "1970-01-01T00:00:40Z" });
    for request in [
        Request::PutCron("c".into(), from_value(spec).unwrap()),
        Request::BackfillCron("c".into(), from_value(period).unwrap(), None),
    ] {
        fixture.call(request).unwrap();
    }
    fixture
}

/// Lets the sole running job take this long, and returns its scheduled time in seconds.
fn run_for(fixture: &mut Fixture, seconds: u64) -> u64 {
    for _ in 0..seconds {
        assert!(fixture.running().len() <= 1, "two runs overlap");
        fixture.wait(1000);
    }
    fixture.exit(0, "")["QUORATE_PARAM_T"].parse().unwrap()
}

#[test]
fn every_time_that_falls_due_during_a_backfill_runs_in_order() {
    for run in ["job", "workflow"] {
        let mut fixture = backfilling(run);
        let backfilled = [3; 8].map(|seconds| run_for(&mut fixture, seconds));
        assert_eq!(backfilled, [5, 10, 15, 20, 25, 30, 35, 40]);
        let live = [0; 4].map(|seconds| run_for(&mut fixture, seconds));
        assert_eq!(live, [105, 110, 115, 120]);
        assert_eq!(fixture.running(), []);
        assert_eq!(skipped(&mut fixture), Value::Null);
    }
}

#[test]
fn a_time_that_falls_due_while_the_delayed_runs_catch_up_runs_too() {
    let mut fixture = backfilling("job");
    for _ in 0..8 {
        run_for(&mut fixture, 3);
    }
    let live = [1; 5].map(|seconds| run_for(&mut fixture, seconds));
    assert_eq!(live, [105, 110, 115, 120, 125]);
    assert_eq!(skipped(&mut fixture), Value::Null);
}

#[test]
fn runs_that_are_slower_than_the_schedule_stop_queueing_after_a_backfill() {
    let mut fixture = backfilling("job");
    let mut times = Vec::new();
    while !fixture.running().is_empty() {
        times.push(run_for(&mut fixture, 7));
        assert!(times.len() < 60, "the queue does not drain");
    }
    let due = (fixture.state.now / 1000 - 100) / 5;
    let ran = times.len() as u64 - 8;
    assert!(ran < due);
    assert_eq!(skipped(&mut fixture)["count"], due - ran);
}

#[test]
fn cancelling_the_last_queued_run_lets_no_later_one_overtake() {
    let mut fixture = backfilling("job");
    for _ in 0..8 {
        run_for(&mut fixture, 3);
    }
    fixture.change(12, Verb::Cancel).unwrap();
    let live = [2, 0, 0, 0].map(|seconds| run_for(&mut fixture, seconds));
    assert_eq!(live, [105, 110, 115, 125]);
}

#[test]
fn each_reason_is_recorded_and_outlasts_later_runs_updates_and_leaders() {
    let mut fixture = Fixture::with(json!({ "maxJobs": 1 }));
    let pause = |is_paused| Request::PauseCron("c".into(), is_paused);
    fixture.call(put("c", "* * * * *", "Forbid")).unwrap();
    for _ in 0..3 {
        fixture.wait(MINUTE);
    }
    fixture.exit(0, "");
    fixture.wait(3 * MINUTE);
    fixture.call(put("c", "* * * * *", "Allow")).unwrap();
    fixture.wait(MINUTE);
    fixture.exit(0, "");
    fixture.call(pause(true)).unwrap();
    fixture.wait(2 * MINUTE);
    fixture.call(put("c", "* * * * *", "Forbid")).unwrap();
    fixture.wait(2 * MINUTE);
    fixture.call(pause(false)).unwrap();
    fixture.state.set_time(12 * MINUTE);
    fixture.call(put("c", "*/5 * * * *", "Forbid")).unwrap();
    fixture.wait(3 * MINUTE);
    fixture.take_over(0);
    assert_eq!(
        gaps(&mut fixture),
        [
            "02-03 2 job 1 had not finished",
            "04-05 2 no scheduler was active",
            "07-07 1 tenant a would have more than 1 unfinished jobs (limits.maxJobs); wait for \
             jobs to finish, or cancel some",
            "08-11 4 the cron job was paused",
            "12-12 1 the schedule was changed",
        ]
    );
    assert_fields(
        &skipped(&mut fixture),
        json!({ "count": 10, "isLowerBound": false }),
    );
    assert_eq!(fixture.items(Request::ListCrons)[0]["message"], "");
}

#[test]
fn a_resumption_on_an_earlier_clock_repeats_no_time() {
    let mut fixture = Fixture::new();
    let pause = |is_paused| Request::PauseCron("c".into(), is_paused);
    fixture.call(put("c", "* * * * *", "Allow")).unwrap();
    fixture.wait(MINUTE);
    fixture.call(pause(true)).unwrap();
    fixture.state.set_time(MINUTE - 1000);
    assert_fields(
        &fixture.call(pause(false)).unwrap(),
        json!({ "nextAt": time(120), "lastJob": 1 }),
    );
}

#[test]
fn the_total_includes_the_gaps_that_are_no_longer_listed() {
    let mut fixture = Fixture::new();
    fixture.call(put("c", "* * * * *", "Forbid")).unwrap();
    for _ in 0..25 {
        fixture.wait(2 * MINUTE);
        fixture.exit(0, "");
    }
    let gaps = gaps(&mut fixture);
    assert_eq!((gaps.len(), &gaps[0][..7]), (20, "11-11 1"));
    assert_eq!(skipped(&mut fixture)["count"], 25);
}

#[test]
fn a_gap_that_is_too_long_to_count_has_its_exact_bounds() {
    let mut fixture = Fixture::new();
    fixture.call(put("c", "@every 1s", "Forbid")).unwrap();
    fixture.wait(365 * 86_400_000);
    let skipped = skipped(&mut fixture);
    assert_fields(&skipped, json!({ "count": 20_000, "isLowerBound": true }));
    assert_fields(
        &skipped["gaps"][0],
        json!({ "first": time(1), "last": "1970-12-31T23:59:59.000Z", "isLowerBound": true }),
    );
}
