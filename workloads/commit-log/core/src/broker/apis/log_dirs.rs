//! The broker's handlers for Kafka's DescribeLogDirs and AlterReplicaLogDirs. A broker has one log directory.

use std::collections::BTreeMap;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use crate::broker::Broker;
use crate::log_dirs::TOPICS_DIR;

/// Handles DescribeLogDirs.
pub fn describe_log_dirs(
    broker: &Broker,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    let is_requested = |name: &str, index: i32| {
        let topics = request.topics.as_ref();
        topics.is_none_or(|topics| {
            let mut topics = topics.iter();
            topics.any(|topic| topic.name == name && topic.partitions.contains(&index))
        })
    };
    let mut topics = BTreeMap::<&str, Vec<LogDirPartition>>::new();
    for (id, partition) in broker.replicas.partitions() {
        let name = broker
            .cluster_metadata()
            .topic(id.topic)
            .map(|(name, _)| name);
        if let Some(name) = name
            && is_requested(name, id.index)
            && let Ok(log) = partition.log()
        {
            topics.entry(name).or_default().push(LogDirPartition {
                index: id.index,
                bytes: log.bytes() as i64,
                ..LogDirPartition::default()
            });
        }
    }
    let topics = topics.into_iter().map(|(name, partitions)| LogDirTopic {
        name: name.to_owned(),
        partitions,
    });
    let dir = LogDir {
        path: TOPICS_DIR.to_owned(),
        topics: topics.collect(),
        ..LogDir::default()
    };
    DescribeLogDirsResponse {
        dirs: vec![dir],
        ..DescribeLogDirsResponse::default()
    }
}

/// Handles AlterReplicaLogDirs. `kafka-reassign-partitions.sh` sends it for its own rollback files, which name the directory.
pub fn alter_replica_log_dirs(
    broker: &Broker,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let mut response = AlterReplicaLogDirsResponse::default();
    for dir in request.dirs {
        for TopicPartitions { name, partitions } in dir.topics {
            let partitions = partitions.into_iter().map(|index| CommittedPartition {
                index,
                error: match broker.cluster_metadata().partition_id(&name, index) {
                    Ok(_) if dir.path == TOPICS_DIR => ErrorCode::NONE,
                    Ok(_) => ErrorCode::LOG_DIR_NOT_FOUND,
                    Err(error) => error,
                },
            });
            let partitions = partitions.collect();
            response.topics.push(CommittedTopic { name, partitions });
        }
    }
    response
}
