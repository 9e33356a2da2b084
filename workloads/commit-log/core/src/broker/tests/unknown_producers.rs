//! Tests of the first batches of an idempotent producer that the partition has no state for.

use super::*;

const RETRY: (ErrorCode, i64) = (ErrorCode::NOT_LEADER_OR_FOLLOWER, -1);

fn stored_at(offset: i64) -> (ErrorCode, i64) {
    (ErrorCode::NONE, offset)
}

fn write(lab: &mut Harness, client: ClientId, sequence: i32) -> (ErrorCode, i64) {
    let stamp = ProducerStamp {
        producer: 7,
        epoch: 0,
        sequence,
    };
    outcome(&lab.request(client, 9, &produce("a", stamp)))
}

#[test]
fn later_batches_do_not_overtake_the_first() {
    let (mut lab, client) = Harness::with_topic();
    lab.request(client, 9, &produce("other", ProducerStamp::NONE));
    assert_eq!(
        [1, 2, 0, 1, 2].map(|sequence| write(&mut lab, client, sequence)),
        [RETRY, RETRY, stored_at(1), stored_at(2), stored_at(3)]
    );
}

#[test]
fn a_producer_whose_state_is_gone_continues_at_its_oldest_batch() {
    let (mut lab, client) = Harness::with_topic();
    assert_eq!(
        [77, 78, 77, 78].map(|sequence| write(&mut lab, client, sequence)),
        [RETRY, RETRY, stored_at(0), stored_at(1)]
    );
}

#[test]
fn a_retry_does_not_overtake_an_older_batch_that_is_refused_for_the_first_time() {
    let (mut lab, client) = Harness::with_topic();
    assert_eq!(
        [78, 77, 78, 77, 78].map(|sequence| write(&mut lab, client, sequence)),
        [RETRY, RETRY, RETRY, stored_at(0), stored_at(1)]
    );
}

#[test]
fn a_retry_does_not_overtake_an_older_batch_that_fails_for_another_reason() {
    let (mut lab, client) = Harness::with_topic();
    assert_eq!(write(&mut lab, client, 1), RETRY);
    lab.disk.set_available(0);
    lab.advance(1000);
    assert_eq!(write(&mut lab, client, 0).0, ErrorCode::KAFKA_STORAGE_ERROR);
    lab.disk.set_available(1 << 30);
    lab.advance(1000);
    assert_eq!(
        [1, 0, 1].map(|sequence| write(&mut lab, client, sequence)),
        [RETRY, stored_at(0), stored_at(1)]
    );
}
