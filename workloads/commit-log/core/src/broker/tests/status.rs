//! Tests of what a broker reports about the cluster: metrics, Metadata, DescribeCluster and DescribeQuorum.

use super::*;
use crate::cluster::{ExternalAddress, Message};
use crate::offsets_topic;

#[test]
fn partition_gauges_follow_the_leader_and_the_isr() {
    // Led, under-replicated, under min ISR, at min ISR, lagging, not led by this preferred broker, leaderless.
    #[rustfmt::skip]
    let cases = [
        (vec![7, 8, 9], vec![7, 8, 9], None, 7, [1, 0, 0, 0, 0, 0, 0]),
        (vec![7, 8, 9], vec![7, 8], None, 7, [1, 1, 0, 1, 0, 0, 0]),
        (vec![7, 8, 9], vec![7, 8], Some(9), 7, [1, 0, 0, 1, 0, 0, 0]),
        (vec![7, 8, 9], vec![7], None, 7, [1, 1, 1, 1, 0, 0, 0]),
        (vec![7, 8, 9], vec![8], None, 8, [0, 0, 0, 0, 1, 1, 0]),
        (vec![8, 9, 7], vec![8, 9], Some(7), 8, [0; 7]),
        (vec![7, 8, 9], vec![], None, -1, [0, 0, 0, 0, 0, 0, 1]),
        (vec![8, 9], vec![], None, -1, [0; 7]),
        (vec![8, 9], vec![8], None, 8, [0; 7]),
    ];
    for (row, (replicas, isr, adding, leader, expected)) in cases.into_iter().enumerate() {
        let mut lab = Harness::with_peers(&[&[7, 8, 9]]);
        lab.publish(|metadata| {
            let state = &mut metadata.topics.get_mut("t").unwrap().partitions[0];
            (state.replicas, state.leader) = (replicas, leader);
            (state.isr, state.adding) = (isr.into_iter().collect(), adding.into_iter().collect());
        });
        let (broker, stats) = (&lab.broker, lab.broker.isr_stats());
        let gauges = [
            stats.leaders,
            stats.under_replicated,
            stats.under_min_isr,
            broker.at_min_isr_partitions(),
            broker.under_replicated_partitions(),
            broker.non_preferred_leader_partitions(),
            broker.leaderless().len(),
        ];
        assert_eq!(gauges, expected, "row {row}");
    }
}

#[test]
fn a_fenced_or_replaced_broker_reports_no_leaderless_partitions() {
    #[rustfmt::skip]
    let cases: &[(Edit<crate::cluster::ClusterMetadata>, _, _)] = &[
        (|_| (), [false, false, false], 2),
        (|it| it.brokers.get_mut(&7).unwrap().is_fenced = true, [true, false, false], 0),
        (|it| it.brokers.get_mut(&7).unwrap().session = 1, [false, true, false], 0),
        (|it| it.cluster_uid = 1, [false, false, true], 2),
    ];
    for (edit, expected, leaderless) in cases {
        let (mut lab, _) = Harness::with_topic();
        lab.elect("t", -1);
        lab.publish(edit);
        let own = lab.broker.lifecycle();
        assert_eq!(
            [
                own.is_fenced(),
                own.is_replaced(),
                own.has_cluster_id_mismatch()
            ],
            *expected
        );
        assert_eq!(lab.broker.leaderless().len(), *leaderless);
    }
}

#[test]
fn metadata_of_another_cluster_stops_writes_and_deletes_no_log() {
    let (mut lab, _) = Harness::with_topic();
    lab.publish(|it| it.cluster_uid = 1);
    assert_eq!(
        lab.error(&produce("a", ProducerStamp::NONE)),
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );
    lab.publish(|it| it.topics.clear());
    assert_eq!(lab.broker.size(), (0, 2));
}

#[test]
fn a_fenced_broker_is_listed_only_on_request_and_its_replicas_are_offline() {
    let mut lab = Harness::with_peers(&[&[7], &[9]]);
    lab.fence(9);
    assert_eq!(lab.broker.partitions_without_live_replica(), 1);
    let metadata = lab.call(12, &metadata_of("t"));
    let racks = metadata
        .brokers
        .iter()
        .map(|it| (it.id, it.rack.as_deref()));
    assert_eq!(Vec::from_iter(racks), [(7, None), (8, Some("zone-8"))]);
    let states = metadata.topics[0]
        .partitions
        .iter()
        .map(|it| (it.error, it.leader, it.offline.clone()));
    assert_eq!(
        Vec::from_iter(states),
        [
            (ErrorCode::NONE, 7, vec![]),
            (ErrorCode::LEADER_NOT_AVAILABLE, -1, vec![9])
        ]
    );
    let all = [
        (7, None, false),
        (8, Some("zone-8"), false),
        (9, Some("zone-9"), true),
    ];
    for (include_fenced, count) in [(false, 2), (true, 3)] {
        let cluster = lab.succeed(&DescribeClusterRequest {
            include_fenced,
            ..Default::default()
        });
        let brokers = cluster
            .brokers
            .iter()
            .map(|it| (it.id, it.rack.as_deref(), it.is_fenced));
        assert_eq!(Vec::from_iter(brokers), all[..count]);
    }
    lab.publish(|it| it.brokers.get_mut(&7).unwrap().is_fenced = true);
    assert_eq!(
        lab.call(12, &metadata_of("t")).brokers.len(),
        2,
        "a broker always lists itself"
    );
}

#[test]
fn coordinator_hosts_and_high_watermarks_name_only_current_leaders() {
    let mut lab = Harness::with_peers(&[&[7], &[8]]);
    assert_eq!(lab.broker.coordinator_host("g"), None);
    lab.succeed(&create_topic(offsets_topic::NAME, &[&[7][..]; 8]));
    lab.succeed(&produce("a", ProducerStamp::NONE));
    assert_eq!(Vec::from_iter(lab.broker.high_watermarks()), [("t", 0, 1)]);
    for (leader, host, others) in [
        (7, Some("here"), None),
        (8, Some("host-8"), Some("host-8")),
        (-1, None, None),
    ] {
        lab.elect(offsets_topic::NAME, leader);
        assert_eq!(lab.broker.coordinator_host("g"), host);
        assert!(lab.broker.other_coordinator_hosts().into_iter().eq(others));
    }
}

#[test]
fn the_quorum_is_described_for_three_seconds_after_its_last_report() {
    let mut lab = Harness::with_peers(&[&[7]]);
    let describe = |lab: &mut Harness| {
        lab.call(1, &DescribeQuorumRequest::default())
            .topics
            .remove(0)
            .partitions
            .remove(0)
    };
    assert_eq!(
        describe(&mut lab).leader,
        7,
        "a single broker is its own quorum"
    );
    lab.broker.settings.brokers = 3;
    let quorum = Quorum {
        leader: 8,
        ..Default::default()
    };
    lab.broker.publish_quorum(&quorum);
    lab.run_controller();
    lab.advance(2999);
    assert_eq!(describe(&mut lab), quorum);
    lab.advance(1);
    assert_eq!(describe(&mut lab).error, ErrorCode::LEADER_NOT_AVAILABLE);
}

#[test]
fn the_quorum_and_the_external_address_go_to_live_brokers() {
    let mut lab = Harness::with_peers(&[&[7]]);
    lab.fence(9);
    lab.broker.set_external_address(ExternalAddress::default());
    lab.broker.publish_quorum(&Quorum::default());
    assert_eq!(
        lab.recipients(|it| matches!(it, Message::Quorum(_))),
        [7, 8]
    );
    lab.now += 100;
    lab.broker.tick(lab.now);
    assert_eq!(
        lab.recipients(|it| matches!(it, Message::ExternalAddress(_))),
        [8]
    );
}

#[test]
fn log_dirs_report_the_size_of_the_requested_partitions() {
    let (mut lab, client) = Harness::with_topic();
    let batch = produce::at(3);
    let bytes = batch.len() as i64;
    produce::write(&mut lab, client, batch);
    for (topics, expected) in [
        (None, vec![(0, bytes), (1, 0)]),
        (Some(partitions("t", &[1])), vec![(1, 0)]),
        (Some(partitions("u", &[1])), vec![]),
    ] {
        let response = lab.succeed(&DescribeLogDirsRequest { topics });
        let found = response.dirs[0].topics.iter().flat_map(|it| &it.partitions);
        assert_eq!(
            Vec::from_iter(found.map(|it| (it.index, it.bytes))),
            expected
        );
    }
}

#[test]
fn a_controlled_shutdown_fences_the_broker_at_once() {
    let mut lab = Harness::new();
    lab.broker.begin_controlled_shutdown(lab.now);
    lab.advance(0);
    assert!(lab.broker.lifecycle().is_fenced());
}
