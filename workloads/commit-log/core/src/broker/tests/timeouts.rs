//! Tests of requests that wait in vain for the controller or for followers.

use super::*;

#[track_caller]
fn expires<R: Request<Response: std::fmt::Debug>>(
    lab: &mut Harness,
    request: &R,
    after: Millis,
) -> ErrorCode {
    let version = *R::VERSIONS.end();
    let client = lab.begin(version, request);
    lab.flush();
    lab.advance_isolated(after - 100);
    assert_eq!(lab.broker.in_flight(client), 1);
    lab.advance_isolated(100);
    error_of(&lab.next_response::<R>(client, version).unwrap())
}

#[test]
fn controller_requests_fail_after_ten_seconds() {
    let lab = &mut Harness::with_topic().0;
    let delete = DeleteTopicsRequest {
        topics: vec![DeleteTopic {
            name: Some("t".into()),
            id: 0,
        }],
        ..Default::default()
    };
    let errors = [
        expires(lab, &create_topic("u", &[]), 10_000),
        expires(lab, &create_partitions("t", 3), 10_000),
        expires(lab, &delete, 10_000),
        expires(lab, &ElectLeadersRequest::default(), 10_000),
        expires(lab, &super::quotas::set("user=a", 1.0), 10_000),
    ];
    assert_eq!(errors, [ErrorCode::REQUEST_TIMED_OUT; 5]);
    let find = FindCoordinatorRequest {
        keys: words("g"),
        ..Default::default()
    };
    let errors = [
        expires(lab, &find, 10_000),
        expires(lab, &InitProducerIdRequest::default(), 10_000),
    ];
    assert_eq!(errors, [ErrorCode::COORDINATOR_NOT_AVAILABLE; 2]);
    lab.broker = Broker::open(Arc::new(MemFs::default()), Harness::settings(), lab.now).unwrap();
    assert_eq!(
        expires(lab, &MetadataRequest::default(), 10_000),
        ErrorCode::NONE
    );
}

#[test]
fn a_lost_controller_request_is_sent_again_with_the_next_heartbeat() {
    let mut lab = Harness::new();
    let client = lab.begin(7, &create_topic("t", &[]));
    lab.advance_isolated(0);
    assert_eq!(lab.broker.tick(0), 100);
    for (time, in_flight) in [(99, 1), (1, 0)] {
        lab.advance(time);
        assert_eq!(lab.broker.in_flight(client), in_flight);
    }
}

#[test]
fn only_acks_all_and_delete_records_wait_for_a_silent_follower() {
    let lab = &mut Harness::with_topic().0;
    let write = produce("a", ProducerStamp::NONE);
    lab.succeed(&write);
    lab.publish(|it| {
        it.topics.get_mut("t").unwrap().partitions[0].isr.insert(8);
    });
    lab.succeed(&edited(write.clone(), |it| it.acks = 1));
    assert_eq!(expires(lab, &write, 1000), ErrorCode::REQUEST_TIMED_OUT);
    assert_eq!(
        expires(lab, &delete_records("t", 1), 100),
        ErrorCode::REQUEST_TIMED_OUT
    );
    lab.publish(|it| it.topics.get_mut("t").unwrap().min_isr = 3);
    assert_eq!(lab.error(&write), ErrorCode::NOT_ENOUGH_REPLICAS);
    lab.succeed(&edited(write, |it| it.acks = 1));
    let served = lab
        .broker
        .take_produce_outcomes()
        .into_iter()
        .map(|it| it.is_served);
    assert_eq!(Vec::from_iter(served), [true, true, false, false, true]);
}

#[test]
fn a_member_gets_its_assignment_after_five_seconds_without_replication() {
    let lab = &mut Harness::with_groups().0;
    lab.publish(|it| {
        for state in &mut it
            .topics
            .get_mut(crate::offsets_topic::NAME)
            .unwrap()
            .partitions
        {
            state.isr.insert(8);
        }
    });
    assert_eq!(expires(lab, &consumer_join("a"), 5000), ErrorCode::NONE);
}
