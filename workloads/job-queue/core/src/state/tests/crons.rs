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
