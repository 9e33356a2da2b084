//! Backfills, and the offset of time parameters.

use super::*;

const DAY: Millis = 86_400_000;

/// A nightly job for the previous day, three days after the clocks went forward.
fn nightly(policy: &str) -> Fixture {
    let mut fixture = Fixture::with(json!({ "maxJobs": 10 }));
    let now: jiff::Timestamp = "2027-03-31T12:00Z".parse().unwrap();
    fixture.wait(now.as_millisecond() as Millis);
    let spec = json!({
        "schedule": "30 0 * * *", "timeZone": "Europe/Berlin", "concurrencyPolicy": policy,
        "timeParameters": { "day": "%d" }, "timeOffset": "-1d", "job": { "command": ["true"] },
    });
    fixture
        .call(Request::PutCron("n".into(), from_value(spec).unwrap()))
        .unwrap();
    fixture
}

fn backfill(from: &str, to: &str, parallelism: usize) -> Request {
    let backfill = json!({ "from": from, "to": to, "parallelism": parallelism });
    Request::BackfillCron(
        "n".into(),
        from_value(backfill).unwrap(),
        Some("key".into()),
    )
}

#[test]
fn each_day_runs_once_and_in_order_and_the_schedule_queues_behind() {
    let mut fixture = nightly("Forbid");
    for _ in 0..2 {
        let runs = fixture.items(backfill("2027-03-27", "2027-03-30", 1));
        assert_eq!(column(&runs, "id"), json!([1, 2, 3, 4]));
    }
    fixture.wait(DAY);
    for day in ["27", "28", "29", "30", "31"] {
        assert_eq!(fixture.running().len(), 1);
        assert_eq!(fixture.exit(1, "")["QUORATE_PARAM_DAY"], day);
    }
    assert_eq!(fixture.running(), []);
}

#[test]
fn runs_overlap_up_to_the_parallelism() {
    let mut fixture = nightly("Allow");
    fixture.items(backfill("2027-03-01T00:30", "2027-03-03T23:30Z", 2));
    for running in [2, 2, 2, 1] {
        assert_eq!(fixture.running().len(), running);
        fixture.exit(0, "");
    }
}

#[test]
fn a_refused_backfill_submits_nothing() {
    let mut fixture = nightly("Forbid");
    for (from, to, parallelism, error) in [
        ("yesterday", "2027-03-02", 1, "from: must be a date"),
        ("2027-03-03", "2027-03-02", 1, "earlier than from"),
        ("2027-03-02T01:00", "2027-03-02", 1, "no run"),
        ("2027-03-30", "2027-03-31", 1, "not due yet"),
        ("2020-01-01", "2027-03-02", 1, "more than 1000 runs"),
        ("2027-03-01", "2027-03-11", 1, "limits.maxJobs"),
        ("2027-03-01", "2027-03-02", 2, "concurrencyPolicy"),
    ] {
        let message = fixture
            .call(backfill(from, to, parallelism))
            .unwrap_err()
            .to_string();
        assert!(message.contains(error), "{message}");
    }
    assert_eq!(fixture.state.rows.counters.last_id, 0);
}
