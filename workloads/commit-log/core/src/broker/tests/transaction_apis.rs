//! Tests of the transaction APIs' validation, and of those that `kafka-transactions.sh` uses.

use super::transactions::{Producer, TIMEOUT_MS};
use super::*;
use crate::internal_topics::TRANSACTION_STATE;

/// A transaction `a` that wrote one record at time 200.
fn ongoing() -> (Harness, Producer) {
    let (mut lab, _) = Harness::with_topic();
    let mut producer = lab.init("a");
    lab.advance(200);
    lab.write(&mut producer, "a");
    (lab, producer)
}

fn describe(lab: &mut Harness) -> DescribedTransaction {
    lab.call(
        0,
        &DescribeTransactionsRequest {
            transactions: words("a"),
        },
    )
    .transactions
    .remove(0)
}

fn init() -> InitProducerIdRequest {
    InitProducerIdRequest {
        transaction: Some("a".into()),
        transaction_timeout_ms: 1,
        ..Default::default()
    }
}

fn add(
    ProducerStamp {
        producer, epoch, ..
    }: ProducerStamp,
) -> AddPartitionsToTxnRequest {
    AddPartitionsToTxnRequest {
        transaction: "a".into(),
        producer,
        epoch,
        topics: partitions("t", &[1]),
    }
}

fn end(
    ProducerStamp {
        producer, epoch, ..
    }: ProducerStamp,
    commits: bool,
) -> EndTxnRequest {
    EndTxnRequest {
        transaction: "a".into(),
        producer,
        epoch,
        commits,
    }
}

#[test]
fn transactions_are_listed_by_state_producer_and_duration() {
    let (mut lab, a) = ongoing();
    let b = lab.init("b").stamp.producer;
    lab.advance(100);
    for (states, producers, min_duration_ms, expected, unknown) in [
        ("", vec![], -1, "a b", ""),
        ("Ongoing", vec![], -1, "a", ""),
        ("Empty Odd", vec![], -1, "b", "Odd"),
        ("", vec![b], -1, "b", ""),
        ("Ongoing", vec![b], -1, "", ""),
        ("", vec![], 0, "a", ""),
        ("", vec![], 99, "a", ""),
        ("", vec![], 100, "", ""),
    ] {
        let listed = lab.succeed(&ListTransactionsRequest {
            states: words(states),
            producers,
            min_duration_ms,
        });
        let names = Vec::from_iter(listed.transactions.into_iter().map(|it| it.transaction));
        assert_eq!(
            (names, listed.unknown_states),
            (words(expected), words(unknown))
        );
    }
    lab.begin(5, &end(a.stamp, true));
    assert_eq!(
        lab.succeed(&ListTransactionsRequest {
            min_duration_ms: 0,
            ..Default::default()
        })
        .transactions[0]
            .state,
        "PrepareCommit"
    );
}

#[test]
fn a_transaction_is_described_until_it_times_out_and_its_id_expires() {
    let (mut lab, a) = ongoing();
    lab.advance(Millis::from(TIMEOUT_MS) - 1);
    lab.succeed(&add(a.stamp));
    let expected = DescribedTransaction {
        error: ErrorCode::NONE,
        transaction: "a".into(),
        state: "Ongoing".into(),
        timeout_ms: TIMEOUT_MS,
        start_time: 200,
        producer: a.stamp.producer,
        epoch: 0,
        topics: partitions("t", &[0, 1]),
    };
    assert_eq!(describe(&mut lab), expected);
    for time in [1, 0, 0, 0, 7 * 24 * 3600 * 1000 - 1] {
        lab.advance(time);
        lab.flush();
    }
    let found = describe(&mut lab);
    assert_eq!(
        (&*found.state, found.epoch, found.topics.len()),
        ("CompleteAbort", 1, 0)
    );
    lab.advance(1);
    assert_eq!(
        describe(&mut lab).error,
        ErrorCode::TRANSACTIONAL_ID_NOT_FOUND
    );
    assert_eq!(lab.broker.deadline(), None);
    let mut lab = lab.restart();
    lab.flush();
    assert_eq!(
        describe(&mut lab).error,
        ErrorCode::TRANSACTIONAL_ID_NOT_FOUND
    );
}

#[test]
fn a_new_coordinator_is_loading_until_its_log_is_committed() {
    let (mut lab, a) = ongoing();
    assert_eq!(
        lab.error(&ListTransactionsRequest::default()),
        ErrorCode::NONE
    );
    lab.elect(TRANSACTION_STATE, 7);
    assert_eq!(
        [
            describe(&mut lab).error,
            lab.error(&ListTransactionsRequest::default()),
            lab.error(&add(a.stamp))
        ],
        [ErrorCode::COORDINATOR_LOAD_IN_PROGRESS; 3]
    );
    lab.elect(TRANSACTION_STATE, 8);
    assert_eq!(describe(&mut lab).error, ErrorCode::NOT_COORDINATOR);
    assert_eq!(
        lab.succeed(&ListTransactionsRequest::default())
            .transactions,
        []
    );
}

#[test]
fn a_coordinator_whose_disk_fails_gives_up_its_transactions() {
    let (mut lab, a) = ongoing();
    lab.disk.fail_syncs(1);
    assert_eq!(lab.error(&add(a.stamp)), ErrorCode::NOT_COORDINATOR);
}

#[test]
fn init_producer_id_validates_its_request_and_can_be_retried() {
    let (mut lab, _) = Harness::with_topic();
    let producer = lab.init("a").stamp.producer;
    for (version, epoch, expected) in [
        (4, 0, (ErrorCode::NONE, 1)),
        (4, 0, (ErrorCode::NONE, 1)),
        (4, 1, (ErrorCode::NONE, 2)),
        (4, 0, (ErrorCode::PRODUCER_FENCED, -1)),
        (3, 0, (ErrorCode::INVALID_PRODUCER_EPOCH, -1)),
    ] {
        let response = lab.call(
            version,
            &InitProducerIdRequest {
                producer,
                epoch,
                ..init()
            },
        );
        assert_eq!((response.error, response.epoch), expected);
    }
    #[rustfmt::skip]
    let cases: &[(Edit<InitProducerIdRequest>, _)] = &[
        (|it| it.transaction_timeout_ms = 0, ErrorCode::INVALID_TRANSACTION_TIMEOUT),
        (|it| it.transaction_timeout_ms = 900_000, ErrorCode::NONE),
        (|it| it.transaction_timeout_ms = 900_001, ErrorCode::INVALID_TRANSACTION_TIMEOUT),
        (|it| it.transaction = Some(String::new()), ErrorCode::INVALID_REQUEST),
        (|it| it.transaction = Some("a".repeat(1024)), ErrorCode::NONE),
        (|it| it.transaction = Some("a".repeat(1025)), ErrorCode::INVALID_REQUEST),
        (|it| (it.transaction, it.producer, it.epoch) = (Some("expired".into()), 9, 9), ErrorCode::NONE),
    ];
    for (row, (edit, expected)) in cases.iter().enumerate() {
        assert_eq!(lab.error(&edited(init(), edit)), *expected, "row {row}");
    }
}

#[test]
fn partitions_are_added_all_or_none_and_only_by_the_current_producer() {
    let (mut lab, a) = ongoing();
    #[rustfmt::skip]
    let cases: &[(Edit<AddPartitionsToTxnRequest>, _)] = &[
        (|it| it.producer += 1, vec![ErrorCode::INVALID_PRODUCER_ID_MAPPING]),
        (|it| it.producer = -1, vec![ErrorCode::INVALID_PRODUCER_ID_MAPPING]),
        (|it| it.epoch += 1, vec![ErrorCode::PRODUCER_FENCED]),
        (|it| it.topics[0].partitions.push(2), vec![ErrorCode::OPERATION_NOT_ATTEMPTED, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]),
        (|it| it.topics[0].name = TRANSACTION_STATE.into(), vec![ErrorCode::TOPIC_AUTHORIZATION_FAILED]),
    ];
    for (edit, expected) in cases {
        assert_eq!(errors(&lab.call(2, &edited(add(a.stamp), edit))), *expected);
    }
    assert_eq!(describe(&mut lab).topics, partitions("t", &[0]));
    lab.begin(4, &end(a.stamp, true));
    assert_eq!(lab.error(&add(a.stamp)), ErrorCode::CONCURRENT_TRANSACTIONS);
}

#[test]
fn a_decision_can_be_repeated_but_not_reversed() {
    for commits in [true, false] {
        let (mut lab, a) = ongoing();
        let found = [commits, commits, !commits].map(|it| lab.call(4, &end(a.stamp, it)).error);
        assert_eq!(
            found,
            [
                ErrorCode::NONE,
                ErrorCode::NONE,
                ErrorCode::INVALID_TXN_STATE
            ]
        );
        let idle = lab.init("a");
        assert_eq!(
            lab.error(&end(idle.stamp, true)),
            ErrorCode::INVALID_TXN_STATE
        );
    }
}

#[test]
fn an_admin_aborts_only_the_open_transaction_that_it_names() {
    let (mut lab, mut a) = ongoing();
    lab.end(&mut a, true);
    lab.write(&mut a, "b");
    let found = lab.call(
        0,
        &DescribeProducersRequest {
            topics: partitions("t", &[0, 0, 2]),
        },
    );
    assert_eq!(
        errors(&found),
        [
            ErrorCode::INVALID_REQUEST,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        ]
    );
    let open = &found.topics[0].partitions[0].producers[0];
    assert_eq!(
        (
            open.producer,
            open.epoch,
            open.last_sequence,
            open.transaction_start
        ),
        (a.stamp.producer, 1, 0, 2)
    );
    let marker = WritableTxnMarker {
        producer: open.producer,
        epoch: 1,
        commits: false,
        topics: partitions("t", &[0]),
        coordinator_epoch: open.coordinator_epoch,
    };
    #[rustfmt::skip]
    let cases: &[(Edit<WritableTxnMarker>, _)] = &[
        (|it| it.commits = true, ErrorCode::INVALID_REQUEST),
        (|it| it.topics[0].partitions.push(1), ErrorCode::INVALID_REQUEST),
        (|it| it.producer += 1, ErrorCode::INVALID_TXN_STATE),
        (|it| it.epoch -= 1, ErrorCode::INVALID_PRODUCER_EPOCH),
        (|it| it.coordinator_epoch -= 1, ErrorCode::TRANSACTION_COORDINATOR_FENCED),
        (|_| (), ErrorCode::NONE),
    ];
    for (edit, expected) in cases {
        assert_eq!(lab.broker.open_transactions(), 1);
        let markers = vec![edited(marker.clone(), edit)];
        assert_eq!(lab.error(&WriteTxnMarkersRequest { markers }), *expected);
    }
    assert_eq!(lab.broker.open_transactions(), 0);
}

#[test]
fn read_committed_offset_lookups_stop_at_an_open_transaction() {
    let (mut lab, _) = ongoing();
    for (timestamp, expected) in [(ListOffsetsPartition::LATEST, [1, 0]), (3, [0, -1])] {
        let found = [0, 1].map(|isolation| {
            lab.succeed(&ListOffsetsRequest {
                isolation,
                ..list_offsets(timestamp)
            })
            .topics[0]
                .partitions[0]
                .offset
        });
        assert_eq!(found, expected);
    }
}

fn transactional_produce(stamp: ProducerStamp, index: i32) -> ProduceRequest {
    let batch = quorate_kafka::build_transactional_batch(&[NewRecord::default()], stamp);
    edited(ProduceRequest::single("t", index, batch, 100), |it| {
        it.transaction = Some("a".into())
    })
}

#[test]
fn a_transactional_batch_needs_its_id_a_sequence_and_acks_all() {
    let (mut lab, a) = ongoing();
    let valid = || transactional_produce(a.stamp, 0);
    #[rustfmt::skip]
    let cases = [
        (edited(valid(), |it| it.acks = 1), ErrorCode::INVALID_REQUIRED_ACKS),
        (edited(valid(), |it| it.transaction = None), ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        (edited(valid(), |it| it.transaction = Some(String::new())), ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        (transactional_produce(edited(a.stamp, |it| it.sequence = -1), 0), ErrorCode::INVALID_RECORD),
        (transactional_produce(a.stamp, 1), ErrorCode::INVALID_TXN_STATE),
        (produce("plain", a.stamp), ErrorCode::INVALID_TXN_STATE),
        (valid(), ErrorCode::NONE),
    ];
    for (request, expected) in cases {
        assert_eq!(error_of(&lab.call(11, &request)), expected, "{request:?}");
    }
}

#[test]
fn an_unverified_batch_blocks_its_connection_and_closes_it_after_15_seconds() {
    let (mut lab, a) = ongoing();
    lab.elect(TRANSACTION_STATE, -1);
    let client = lab.begin(12, &transactional_produce(a.stamp, 1));
    for _ in 0..150 {
        assert!(lab.broker.is_blocked(client) && lab.broker.clients_to_disconnect().is_empty());
        lab.advance(100);
    }
    assert_eq!(lab.broker.clients_to_disconnect(), [client]);
}

#[test]
fn transactional_offsets_are_fenced_with_the_consumer_that_they_name() {
    let (mut lab, a) = ongoing();
    let epoch = lab.succeed(&consumer_join("m")).epoch;
    for (member, generation, expected) in [
        ("m", epoch, ErrorCode::NONE),
        ("", -1, ErrorCode::NONE),
        ("m", epoch + 1, ErrorCode::ILLEGAL_GENERATION),
        ("other", -1, ErrorCode::UNKNOWN_MEMBER_ID),
        ("", 0, ErrorCode::UNKNOWN_MEMBER_ID),
    ] {
        let topics = vec![TxnCommitTopic {
            name: "t".into(),
            partitions: vec![TxnCommitPartition::default()],
        }];
        let request = TxnOffsetCommitRequest {
            transaction: "a".into(),
            group: "g".into(),
            producer: a.stamp.producer,
            member: member.into(),
            generation,
            topics,
            ..Default::default()
        };
        assert_eq!(lab.error(&request), expected, "{member} {generation}");
    }
    assert_eq!(
        lab.succeed(&offset_fetch(Some(partitions("t", &[0]))))
            .groups[0]
            .topics[0]
            .partitions[0]
            .offset,
        -1
    );
}

#[test]
fn a_commit_waits_200_ms_for_its_markers_and_a_deleted_topic_needs_none() {
    let (mut lab, a) = ongoing();
    lab.elect("t", -1);
    let client = lab.begin(5, &end(a.stamp, true));
    lab.flush();
    for (time, in_flight) in [(199, 1), (1, 0)] {
        lab.advance(time);
        assert_eq!(lab.broker.in_flight(client), in_flight);
    }
    let next = edited(a.stamp, |it| it.epoch += 1);
    let held = [lab.begin(5, &init()), lab.begin(5, &end(next, false))];
    lab.publish(|it| drop(it.topics.remove("t")));
    lab.advance(200);
    assert_eq!(describe(&mut lab).state, "CompleteCommit");
    let found = [
        error_of(&lab.next_response::<InitProducerIdRequest>(held[0], 5)),
        error_of(&lab.next_response::<EndTxnRequest>(held[1], 5)),
    ];
    assert_eq!(found, [ErrorCode::CONCURRENT_TRANSACTIONS; 2]);
}
