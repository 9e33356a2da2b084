//! Tests of the addresses that each listener advertises.

use super::*;
use crate::cluster::ExternalAddress;

fn all_topics() -> MetadataRequest {
    MetadataRequest {
        topics: None,
        ..Default::default()
    }
}

fn find_group() -> FindCoordinatorRequest {
    FindCoordinatorRequest {
        key: "g".into(),
        keys: vec!["g".into()],
        ..Default::default()
    }
}

#[test]
fn each_listener_advertises_its_own_address() {
    let (mut lab, inside) = Harness::with_groups();
    let outside = lab.broker.connect();
    lab.broker.mark_external(outside);
    lab.broker.set_external_address(ExternalAddress {
        host: "there".into(),
        port: 30000,
    });
    for (client, expected) in [(inside, ("here", 9092)), (outside, ("there", 30000))] {
        let found = &lab.request(client, 9, &all_topics()).brokers[0];
        assert_eq!((&*found.host, found.port), expected);
        let found = &lab
            .request(client, 0, &DescribeClusterRequest::default())
            .brokers[0];
        assert_eq!((&*found.host, found.port), expected);
        let found = lab.request(client, 3, &find_group());
        assert_eq!((&*found.host, found.port), expected);
        let found = &lab.request(client, 4, &find_group()).coordinators[0];
        assert_eq!((&*found.host, found.port), expected);
    }
}

#[test]
fn a_broker_without_an_external_address_appears_to_be_down() {
    let (mut lab, client) = Harness::with_groups();
    lab.broker.mark_external(client);
    let metadata = lab.request(client, 9, &all_topics());
    assert_eq!(metadata.brokers, []);
    let partition = &metadata.topics[0].partitions[0];
    assert_eq!(
        (partition.leader, partition.error),
        (-1, ErrorCode::LEADER_NOT_AVAILABLE)
    );
    let found = lab.request(client, 3, &find_group());
    assert_eq!(
        (&*found.host, found.error),
        ("", ErrorCode::COORDINATOR_NOT_AVAILABLE)
    );
}
