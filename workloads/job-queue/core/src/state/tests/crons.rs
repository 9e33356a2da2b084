//! Cron jobs: schedules, concurrency, ownership and limits.

use super::*;

pub(super) fn put(name: &str, schedule: &str, policy: &str) -> Request {
    let spec = json!({ "schedule": schedule, "concurrencyPolicy": policy, "job": { "command": ["true"] } });
    Request::PutCron(name.into(), from_value(spec).unwrap())
}

#[test]
fn runs_overlap_only_if_the_policy_allows_it() {
    for (policy, last, message) in [
        ("Allow", 2, ""),
        (
            "Forbid",
            1,
            "the last run was skipped: job 1 had not finished",
        ),
    ] {
        let mut fixture = Fixture::new();
        fixture.call(put("tick", "* * * * *", policy)).unwrap();
        fixture.wait(59_999);
        assert_eq!(fixture.running(), []);
        fixture.wait(1);
        assert_eq!(fixture.job(1)["name"], "tick");
        fixture.wait(180_000);
        assert_fields(
            &fixture.items(Request::ListCrons)[0],
            json!({ "lastJob": last, "message": message, "nextAt": time(300) }),
        );
    }
}

#[test]
fn an_update_keeps_a_due_run_unless_the_schedule_changes() {
    for (schedule, next) in [("* * * * *", 120), ("*/5 * * * *", 300)] {
        let mut fixture = Fixture::new();
        fixture.call(put("tick", "* * * * *", "Forbid")).unwrap();
        fixture.wait(60_000);
        fixture.state.set_time(121_000);
        assert_fields(
            &fixture.call(put("tick", schedule, "Allow")).unwrap(),
            json!({ "nextAt": time(next), "lastJob": 1 }),
        );
    }
}

#[test]
fn a_cron_job_is_validated_when_it_is_put() {
    let mut fixture = Fixture::new();
    let padded = |length: usize| put("c", &format!("{:length$}", "* * * * *"), "Allow");
    let spec = json!({ "schedule": "* * * * *", "job": { "name": "a b", "command": ["true"] } });
    for (request, field) in [
        (put("a/b", "* * * * *", "Allow"), Some("name")),
        (put("c", "often", "Allow"), Some("schedule")),
        (put("c", "*\u{a0}* * * *", "Allow"), Some("schedule")),
        (padded(256), None),
        (padded(257), Some("schedule")),
        (
            Request::PutCron("c".into(), from_value(spec).unwrap()),
            Some("job.name"),
        ),
    ] {
        assert_eq!(invalid_field(fixture.call(request)).as_deref(), field);
    }
}

#[test]
fn a_cron_job_is_listed_and_deleted_only_under_its_tenant() {
    let mut fixture = Fixture::new();
    fixture
        .call_as(&tenant("b"), put("c", "* * * * *", "Allow"))
        .unwrap();
    let delete = || Request::DeleteCron("c".into());
    assert_eq!(fixture.items(Request::ListCrons), json!([]));
    assert!(matches!(fixture.call(delete()), Err(Error::NotFound(_))));
    assert_eq!(
        invalid_field(fixture.call_as(&Caller::Admin(None), delete())).unwrap(),
        "tenant"
    );
    fixture
        .call_as(&Caller::Admin(Some("b".into())), delete())
        .unwrap();
    fixture.wait(60_000);
    assert_eq!(fixture.running(), []);
}

#[test]
fn a_tenant_may_have_1000_cron_jobs() {
    let mut state = Fixture::new().state;
    let mut add = |name, number: u32| {
        state.handle(
            &tenant(name),
            put(&number.to_string(), "* * * * * *", "Allow"),
        )
    };
    for number in 0..1000 {
        add("a", number).unwrap();
    }
    assert!(matches!(add("a", 1000), Err(Error::LimitReached(_))));
    add("a", 0).unwrap();
    add("b", 1000).unwrap();
}

/// A nightly workflow, with these fields replaced.
fn nightly(fields: Value) -> Request {
    let mut spec = json!({
        "schedule": "30 2 * * *",
        "timeZone": "Europe/Berlin",
        "timeParameters": { "date": "%F" },
        "workflow": {
            "parameters": { "mode": "fast" },
            "defaults": { "retries": 5 },
            "tasks": [{ "name": "t", "command": ["true"], "retries": 0 }],
        },
    });
    for (name, value) in fields.as_object().unwrap() {
        spec[name] = value.clone();
    }
    Request::PutCron("nightly".into(), from_value(spec).unwrap())
}

fn trigger(parameters: Value, key: &str) -> Request {
    let trigger = from_value(json!({ "parameters": parameters })).unwrap();
    Request::TriggerCron("nightly".into(), trigger, Some(key.into()))
}

const HOUR: Millis = 3_600_000;

#[test]
fn half_past_two_in_berlin_runs_once_on_both_change_days() {
    for (day, time) in [("2027-03-28", "01:00"), ("2027-10-31", "00:30")] {
        let mut fixture = Fixture::new();
        let start: jiff::Timestamp = format!("{day}T00:00+02").parse().unwrap();
        fixture.state.set_time(start.as_millisecond() as Millis);
        let mut runs = Vec::new();
        for _ in 0..25 * 6 {
            // Resuming computes the next time anew, also within the repeated hour.
            fixture.call(nightly(json!({ "paused": true }))).unwrap();
            fixture.call(nightly(json!({ "paused": false }))).unwrap();
            fixture.wait(HOUR / 6);
            for (id, _) in fixture.running() {
                assert_eq!(fixture.exit(1, "")["QUORATE_PARAM_DATE"], day);
                runs.push(fixture.job(id.job)["submittedAt"].take());
            }
        }
        assert_eq!(runs, [format!("{day}T{time}:00.000Z")]);
    }
}

#[test]
fn missed_times_make_one_run_with_the_latest_date() {
    let job = json!({ "workflow": null, "job": { "command": ["true"] } });
    for fields in [json!({}), job] {
        let mut fixture = Fixture::new();
        fixture.call(nightly(fields)).unwrap();
        fixture.wait(72 * HOUR);
        assert_eq!(fixture.exit(0, "")["QUORATE_PARAM_DATE"], "1970-01-03");
        assert_eq!(fixture.running(), []);
    }
}

#[test]
fn a_pause_survives_an_update_and_its_times_are_not_made_up() {
    let mut fixture = Fixture::new();
    let pause = |is_paused| Request::PauseCron("nightly".into(), is_paused);
    fixture.call(nightly(json!({}))).unwrap();
    fixture.call(pause(true)).unwrap();
    assert!(fixture.call(nightly(json!({}))).unwrap()["nextAt"].is_null());
    fixture.wait(48 * HOUR);
    assert_eq!(
        fixture.call(pause(false)).unwrap()["nextAt"],
        "1970-01-03T01:30:00.000Z"
    );
    assert_eq!(fixture.running(), []);
}

#[test]
fn a_trigger_takes_known_parameters_and_obeys_the_concurrency_policy() {
    let mut fixture = Fixture::new();
    fixture.call(nightly(json!({ "paused": true }))).unwrap();
    let result = fixture.call(trigger(json!({ "data": "x" }), "k"));
    assert_eq!(invalid_field(result).unwrap(), "parameters");
    for _ in 0..2 {
        assert_fields(
            &fixture.call(trigger(json!({ "date": "x" }), "k")).unwrap(),
            json!({ "id": 1, "name": "nightly", "parameters": { "date": "x", "mode": "fast" } }),
        );
    }
    assert!(matches!(
        fixture.call(trigger(json!({}), "l")),
        Err(Error::Conflict(_))
    ));
    fixture.call(nightly(json!({ "paused": false }))).unwrap();
    fixture.wait(2 * HOUR);
    assert_fields(
        &fixture.items(Request::ListCrons)[0],
        json!({ "lastWorkflow": 1, "message": "the last run was skipped: workflow 1 had not finished" }),
    );
}

#[test]
fn a_scheduled_workflow_is_validated_when_it_is_put() {
    for (fields, field) in [
        (json!({ "timeZone": "Berlin" }), "timeZone"),
        (json!({ "schedule": "@every 0s" }), "schedule"),
        (json!({ "schedule": "@every 1.5s" }), "schedule"),
        (json!({ "schedule": "0 0 30 2 *" }), "schedule"),
        (
            json!({ "schedule": "@every 1h", "timeParameters": {} }),
            "timeZone",
        ),
        (
            json!({ "timeParameters": { "d": "%" } }),
            "timeParameters.d",
        ),
        (json!({ "job": {} }), "job"),
        (json!({ "workflow": null }), "job"),
        (json!({ "workflow": 1 }), "workflow"),
        (
            json!({ "workflow": { "tasks": [{ "name": "t" }] } }),
            "workflow.tasks[t].command",
        ),
    ] {
        assert_eq!(
            invalid_field(Fixture::new().call(nightly(fields))).unwrap(),
            field
        );
    }
}
