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

fn after_16_seconds(level: u32) -> Fixture {
    let mut fixture = Fixture::at_level(level, json!({}));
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
    for (level, takeovers, seconds) in [
        (2, 0, 16.0),
        (2, 1, 16.0),
        (2, 2, 16.0),
        (1, 0, 16.0),
        (1, 1, 0.0),
    ] {
        let mut fixture = after_16_seconds(level);
        for _ in 0..takeovers {
            fixture.take_over(WEEK);
            fixture.wait(1000);
        }
        fixture.wait(21_500);
        fixture.state.expire_worker("w-0");
        assert_eq!(billed(&mut fixture), json!([seconds]));
    }
}

#[test]
fn a_result_that_waited_for_the_schedulers_does_not_bill_the_wait() {
    for earlier_calls in [0, 2] {
        let mut fixture = after_16_seconds(2);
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
    let mut fixture = after_16_seconds(2);
    fixture.take_over(3000);
    fixture.exit(0, "");
    assert_eq!(billed(&mut fixture), json!([19.0]));
}

#[test]
fn an_attempt_that_the_worker_could_not_start_is_free() {
    let mut fixture = after_16_seconds(2);
    fixture.end(0, Exit::interrupted("the disk is full"));
    assert_eq!(billed(&mut fixture), json!([0.0]));
}
