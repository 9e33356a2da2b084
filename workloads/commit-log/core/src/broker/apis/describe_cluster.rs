//! The broker's handlers for Kafka's DescribeCluster and DescribeQuorum.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use crate::Millis;
use crate::broker::Broker;

/// A report of the metadata group's leader is served for this long.
const QUORUM_MAX_AGE: Millis = 3000;

/// Handles DescribeQuorum. A single broker is its own quorum.
pub fn describe_quorum(broker: &Broker, now: Millis) -> DescribeQuorumResponse {
    let (id, end) = (broker.settings.broker, broker.version());
    let quorum = match &broker.quorum {
        Some((at, quorum)) if now < at + QUORUM_MAX_AGE => quorum.clone(),
        _ if broker.settings.brokers == 1 => Quorum {
            leader: id,
            high_watermark: end,
            voters: vec![QuorumReplica {
                id,
                end,
                ..Default::default()
            }],
            ..Default::default()
        },
        _ => Quorum {
            error: ErrorCode::LEADER_NOT_AVAILABLE,
            ..Default::default()
        },
    };
    DescribeQuorumResponse {
        error: ErrorCode::NONE,
        topics: vec![QuorumTopic {
            name: "__cluster_metadata".into(),
            partitions: vec![quorum],
        }],
    }
}

/// Handles DescribeCluster.
pub fn describe_cluster(
    broker: &Broker,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let brokers = broker.cluster_metadata().brokers.iter();
    let brokers = brokers.filter(|(_, member)| request.include_fenced || !member.is_fenced);
    let brokers = brokers.map(|(id, member)| ClusterBroker {
        id: *id,
        host: member.host.clone(),
        port: member.port,
        rack: Some(member.zone.clone()).filter(|zone| !zone.is_empty()),
        is_fenced: member.is_fenced,
    });
    DescribeClusterResponse {
        endpoint: request.endpoint,
        cluster: broker.settings.cluster.clone(),
        // Any broker accepts admin requests and forwards them to the controller.
        controller: broker.settings.broker,
        brokers: brokers.collect(),
        ..DescribeClusterResponse::default()
    }
}
