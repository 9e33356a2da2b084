//! An attempt that ends during an outage is billed up to its last known renewal.

use super::*;

const WEEK: Millis = 7 * 86_400_000;

fn renew_for(fixture: &mut Fixture, seconds: u64) {
    for _ in 0..seconds {
        fixture.state.now += 1000;
        fixture.state.record_renewal("w-0");
        fixture.wait(0);
    }
}

fn after_16_seconds() -> Fixture {
    let mut fixture = Fixture::with(json!({}));
    fixture.submit(json!({})).unwrap();
    renew_for(&mut fixture, 16);
    fixture
}

fn billed(fixture: &mut Fixture) -> Value {
    fixture.wait(0);
    column(&fixture.records(Journal::Usage), "seconds")
}

#[test]
fn an_expired_lease_is_billed_to_its_last_renewal_by_any_leader() {
    for takeovers in 0..3 {
        let mut fixture = after_16_seconds();
        for _ in 0..takeovers {
            fixture.take_over(WEEK);
            fixture.wait(1000);
        }
        fixture.wait(21_500);
        fixture.state.expire_worker("w-0");
        assert_eq!(billed(&mut fixture), json!([16.0]));
    }
}

#[test]
fn without_a_stored_renewal_an_expired_lease_is_billed_to_its_start() {
    let mut fixture = after_16_seconds();
    let mut rows = fixture.state.rows.clone();
    rows.counters.renewed_at = None;
    fixture.state = State::new(rows, fixture.state.policy.clone(), WEEK);
    fixture.wait(22_500);
    fixture.state.expire_worker("w-0");
    assert_eq!(billed(&mut fixture), json!([0.0]));
}

#[test]
fn a_result_that_waited_for_the_schedulers_does_not_bill_the_wait() {
    for earlier_calls in [0, 2] {
        let mut fixture = after_16_seconds();
        fixture.take_over(WEEK);
        renew_for(&mut fixture, earlier_calls);
        fixture.exit(0, "");
        fixture.submit(json!({})).unwrap();
        renew_for(&mut fixture, 2);
        fixture.exit(0, "");
        assert_eq!(billed(&mut fixture), json!([16.0, 2.0]));
    }
}

#[test]
fn a_job_that_runs_through_a_failover_is_billed_in_full() {
    let mut fixture = after_16_seconds();
    fixture.take_over(3000);
    fixture.exit(0, "");
    assert_eq!(billed(&mut fixture), json!([19.0]));
}

#[test]
fn an_attempt_that_the_worker_could_not_start_is_free() {
    let mut fixture = after_16_seconds();
    fixture.end(0, Exit::interrupted("the disk is full"));
    assert_eq!(billed(&mut fixture), json!([0.0]));
}
