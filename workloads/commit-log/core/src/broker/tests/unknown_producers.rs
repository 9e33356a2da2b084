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

/// A broker that leads the partition in a later epoch. The partition has one record.
fn after_leader_change() -> (Harness, ClientId) {
    let (mut lab, client) = Harness::with_topic();
    lab.request(client, 9, &produce("other", ProducerStamp::NONE));
    let mut lab = lab.restart();
    let client = lab.broker.connect();
    (lab, client)
}

#[test]
fn a_producer_whose_state_is_gone_continues_without_a_retry() {
    let (mut lab, client) = Harness::with_topic();
    assert_eq!(write(&mut lab, client, 77), stored_at(0));
    let (mut lab, client) = after_leader_change();
    lab.advance(61_000);
    assert_eq!(write(&mut lab, client, 77), stored_at(1));
}

#[test]
fn later_batches_do_not_overtake_one_that_went_to_the_previous_leader() {
    let (mut lab, client) = after_leader_change();
    assert_eq!(
        [1, 2, 0, 1, 2].map(|sequence| write(&mut lab, client, sequence)),
        [RETRY, RETRY, stored_at(1), stored_at(2), stored_at(3)]
    );
}

#[test]
fn after_a_leader_change_a_producer_continues_at_its_oldest_batch() {
    let (mut lab, client) = after_leader_change();
    assert_eq!(
        [78, 77, 78, 77, 78].map(|sequence| write(&mut lab, client, sequence)),
        [RETRY, RETRY, RETRY, stored_at(1), stored_at(2)]
    );
}

#[test]
fn later_batches_do_not_overtake_one_that_was_refused() {
    for first in [0, 77] {
        let (mut lab, client) = Harness::with_topic();
        for _attempt in 0..2 {
            lab.disk.set_available(0);
            lab.advance(1);
            assert_eq!(
                write(&mut lab, client, first).0,
                ErrorCode::KAFKA_STORAGE_ERROR
            );
            lab.disk.set_available(1 << 30);
            lab.advance(1);
            assert_eq!(write(&mut lab, client, first + 1), RETRY);
        }
        assert_eq!(
            [first, first + 1].map(|sequence| write(&mut lab, client, sequence)),
            [stored_at(0), stored_at(1)]
        );
    }
}
