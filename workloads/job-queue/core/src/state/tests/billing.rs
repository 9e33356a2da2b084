//! The chargeback report.

use super::*;

const HOUR: Millis = 3_600_000;

fn prices(cpu: u64) -> Value {
    json!({ "currency": "EUR", "prices": { "cpu": cpu } })
}

fn report(fixture: &mut Fixture, month: &str) -> Value {
    fixture.items(Request::GetChargeback(Some(month.into())))
}

#[test]
fn an_attempt_is_charged_to_each_month_in_which_it_ran() {
    let mut fixture = Fixture::with(prices(40_000));
    fixture.wait((31 * 24 - 2) * HOUR);
    fixture
        .submit(json!({ "resources": { "cpu": 3 } }))
        .unwrap();
    fixture.wait(7 * HOUR);
    let january = json!([{
        "tenant": "a", "month": "1970-01", "queue": "default", "resource": "cpu",
        "hours": 6.0, "cost": 0.24, "currency": "EUR",
    }]);
    assert_eq!(report(&mut fixture, "1970-01"), january);
    fixture.exit(0, "");
    fixture.wait(HOUR);
    assert_eq!(report(&mut fixture, "1970-01"), january);
    assert_eq!(
        column(&report(&mut fixture, "1970-02"), "cost"),
        json!([0.6])
    );
    let other = fixture.call_as(&tenant("b"), Request::GetChargeback(None));
    assert_eq!(other.unwrap()["items"], json!([]));
}

#[test]
fn a_new_price_leaves_finished_attempts_alone() {
    let mut fixture = Fixture::new();
    for price in [1_000_000, 1_000_000, 5_000_000] {
        fixture.state.set_policy(policy(prices(price)));
        fixture.submit(json!({})).unwrap();
        fixture.wait(HOUR);
        fixture.exit(0, "");
    }
    assert_eq!(
        column(&report(&mut fixture, "1970-01"), "cost"),
        json!([2.0, 5.0])
    );
}

#[test]
fn memory_is_priced_by_the_gibibyte() {
    let mut charges = crate::charges::Charges::default();
    let policy = policy(json!({ "prices": { "memory": 5000 } }));
    charges.add(
        &from_value(json!({ "memory": "512Mi" })).unwrap(),
        8 * HOUR,
        &policy,
    );
    assert_eq!((charges.0[0].hours(), charges.0[0].cost()), (4.0, 0.02));
}

#[test]
fn a_malformed_month_is_refused() {
    for month in ["", "2026-13", "2026-1", "2026-12-01", "December"] {
        let result = Fixture::new().call(Request::GetChargeback(Some(month.into())));
        assert_eq!(invalid_field(result).as_deref(), Some("month"), "{month}");
    }
}
