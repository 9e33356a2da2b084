//! Changes to the tenants in the policy.

use super::*;

fn set_tenants(fixture: &mut Fixture, tenants: Value) {
    fixture
        .state
        .set_policy(policy(json!({ "tenants": tenants })));
    fixture.wait(0);
}

#[test]
fn a_reused_name_inherits_nothing_and_the_administrator_keeps_everything() {
    let mut fixture = Fixture::with(json!({}));
    let finished = fixture.submit(json!({})).unwrap();
    fixture.wait(2000);
    fixture.exit(0, "");
    let tasks = json!([{ "name": "t" }, { "name": "u", "dependsOn": ["t"], "when": "always" }]);
    fixture.workflow(None, tasks).unwrap();
    fixture
        .submit(json!({ "resources": { "cpu": 8 } }))
        .unwrap();
    fixture.call(crons::put("c", "* * * * *", "Allow")).unwrap();
    set_tenants(&mut fixture, json!([{ "name": "b" }]));
    fixture.take_over(0);
    set_tenants(&mut fixture, json!([{ "name": "a" }]));
    fixture.exit(143, "");
    fixture.wait(600_000);
    assert!(
        fixture
            .state
            .rows
            .jobs
            .values()
            .all(|job| job.state.is_finished())
    );

    assert!(matches!(
        fixture.call(Request::GetJob(finished)),
        Err(Error::NotFound(_))
    ));
    let (admin, all) = (
        Caller::Admin(None),
        Filter {
            limit: 10,
            ..Filter::default()
        },
    );
    for request in [
        Request::ListJobs(all.clone()),
        Request::ListWorkflows(all),
        Request::ListCrons,
        Request::GetUsage,
        Request::GetChargeback(None),
    ] {
        assert_eq!(fixture.items(request.clone()), json!([]));
        assert_eq!(
            fixture.call_as(&admin, request).unwrap()["items"][0]["tenant"],
            "a.removed-1"
        );
    }
    for journal in [Journal::Usage, Journal::Audit] {
        for (caller, sees_records) in [(&tenant("a"), false), (&admin, true)] {
            let start = fixture.state.record_start(caller, journal);
            let records = read_records(&fixture.store, journal, "a", start, 10).unwrap();
            assert_eq!(!records.is_empty(), sees_records);
        }
    }
}

#[test]
fn a_new_leader_with_a_lagging_policy_does_not_remove_a_new_tenant() {
    for (age, is_kept) in [(60_000, true), (300_000, false)] {
        let mut fixture = Fixture::new();
        let id = fixture.submit(json!({})).unwrap();
        fixture.state.policy = policy(json!({ "tenants": [] }));
        fixture.take_over(age);
        fixture.wait(0);
        set_tenants(&mut fixture, json!([{ "name": "a" }]));
        assert_eq!(fixture.call(Request::GetJob(id)).is_ok(), is_kept);
    }
}

#[test]
fn quota_edits_are_audited_once_even_if_no_leader_saw_them() {
    let mut fixture = Fixture::new();
    set_tenants(
        &mut fixture,
        json!([{ "name": "a", "quota": { "cpu": 2 } }]),
    );
    fixture.state.policy = policy(json!({ "tenants": [{ "name": "a", "quota": { "cpu": 4 } }] }));
    for _ in 0..2 {
        fixture.take_over(0);
        fixture.wait(0);
    }
    let records = fixture.records(Journal::Audit);
    assert_eq!(
        column(&records, "action"),
        json!(["update: none -> cpu=2", "update: cpu=2 -> cpu=4"])
    );
    assert_fields(
        &records[0],
        json!({ "actor": "spec", "object": "tenants/a/quota" }),
    );
}
