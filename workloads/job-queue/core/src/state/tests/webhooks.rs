//! The outbox of webhook calls.

use super::*;
use crate::delivery::{Delivery, DeliveryResult};

fn fixture() -> Fixture {
    let url = "http://receiver.test";
    Fixture::with(json!({ "webhooks": [
        { "name": "chat", "url": url },
        { "name": "pager", "url": url, "tenants": ["a"] },
        { "name": "private", "url": url, "tenants": ["b"] },
    ] }))
}

fn run(fixture: &mut Fixture, name: &str, when: &str, code: i32) {
    fixture
        .submit(json!({ "webhooks": [{ "name": name, "when": when }] }))
        .unwrap();
    fixture.exit(code, "");
}

/// Responds to every call that is due, and returns these calls.
fn respond(fixture: &mut Fixture, status: Option<u16>) -> Vec<Delivery> {
    let mut sync = |results| {
        fixture
            .call_as(&Caller::Admin(None), Request::SyncDeliveries(results))
            .unwrap()
    };
    let due: BTreeMap<String, Delivery> = from_value(sync(Vec::new())).unwrap();
    let results = due.clone().into_iter();
    sync(
        results
            .map(|(key, it)| DeliveryResult {
                key,
                id: it.id,
                status,
            })
            .collect(),
    );
    due.into_values().collect()
}

#[test]
fn only_a_destination_that_is_listed_for_the_tenant_is_called() {
    let mut fixture = fixture();
    for name in ["private", "http://receiver.test"] {
        let result = fixture.submit(json!({ "webhooks": [{ "name": name }] }));
        assert_eq!(invalid_field(result).as_deref(), Some("webhooks"));
    }
    run(&mut fixture, "chat", "always", 0);
    fixture.state.set_policy(policy(json!({})));
    assert_eq!(respond(&mut fixture, None), []);
    assert!(fixture.state.rows.deliveries.is_empty());
}

#[test]
fn the_condition_selects_the_results() {
    for (when, calls) in [
        ("always", [1, 1]),
        ("succeeded", [1, 0]),
        ("failed", [0, 1]),
    ] {
        let mut fixture = fixture();
        let made = [0, 1].map(|code| {
            run(&mut fixture, "chat", when, code);
            respond(&mut fixture, Some(204)).len()
        });
        assert_eq!(made, calls, "{when}");
    }
}

#[test]
fn a_call_is_retried_for_a_day_with_the_same_id() {
    let mut fixture = fixture();
    run(&mut fixture, "chat", "failed", 1);
    let first = respond(&mut fixture, None).remove(0);
    assert_eq!(first.body["text"], "job 1 of tenant a: Failed");
    assert_eq!(respond(&mut fixture, None), []);
    for delay in [1000, 86_400_000] {
        fixture.wait(delay);
        assert_eq!(respond(&mut fixture, Some(503))[0].id, first.id);
    }
    assert!(fixture.state.rows.deliveries.is_empty());
    assert_fields(
        &fixture.records(Journal::Audit)[1],
        json!({ "actor": "webhooks/chat", "action": "dropped: status 503", "object": "jobs/1" }),
    );
}

#[test]
fn a_failing_destination_delays_no_other() {
    let mut fixture = fixture();
    (0..20).for_each(|_| run(&mut fixture, "chat", "always", 0));
    assert_eq!(respond(&mut fixture, None).len(), 8);
    run(&mut fixture, "pager", "always", 0);
    assert_eq!(respond(&mut fixture, Some(200))[0].webhook, "pager");
}
