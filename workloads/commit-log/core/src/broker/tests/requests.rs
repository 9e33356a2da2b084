//! Request builders and response checks that the broker's tests share.

use std::fmt::Debug;

use super::*;

/// One row's change to a valid value.
pub type Edit<T> = fn(&mut T);

pub fn edited<T>(mut value: T, edit: impl FnOnce(&mut T)) -> T {
    edit(&mut value);
    value
}

pub fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(Into::into).collect()
}

pub fn partitions(topic: &str, indexes: &[i32]) -> Vec<TopicPartitions> {
    vec![TopicPartitions {
        name: topic.into(),
        partitions: indexes.into(),
    }]
}

/// Parses `name=value` words.
pub fn entries(text: &str) -> Vec<ConfigEntry> {
    let pairs = text
        .split_whitespace()
        .map(|it| it.split_once('=').unwrap());
    pairs
        .map(|(name, value)| ConfigEntry {
            name: name.into(),
            value: Some(value.into()),
        })
        .collect()
}

pub fn frame<R: Request>(version: i16, request: &R) -> Bytes {
    Bytes::from(encode_request(5, version, "me", request).concat()).slice(4..)
}

/// Creates a topic with these replicas per partition, or with the defaults.
pub fn create_topic(name: &str, replicas: &[&[i32]]) -> CreateTopicsRequest {
    let assignments = (0..)
        .zip(replicas)
        .map(|(partition, brokers)| NewAssignment {
            partition,
            brokers: brokers.to_vec(),
        });
    CreateTopicsRequest {
        topics: vec![NewTopic {
            name: name.into(),
            partitions: -1,
            replicas: -1,
            assignments: assignments.collect(),
            settings: Vec::new(),
        }],
        ..Default::default()
    }
}

pub fn create_partitions(name: &str, partitions: i32) -> CreatePartitionsRequest {
    CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic {
            name: name.into(),
            partitions,
            assignments: None,
        }],
        ..Default::default()
    }
}

pub fn metadata_of(name: &str) -> MetadataRequest {
    MetadataRequest {
        topics: Some(vec![MetadataRequestTopic::named(name)]),
        ..Default::default()
    }
}

pub fn delete_records(name: &str, offset: Offset) -> DeleteRecordsRequest {
    DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic {
            name: name.into(),
            partitions: vec![DeleteRecordsPartition { index: 0, offset }],
        }],
        timeout_ms: 100,
    }
}

pub fn list_offsets(timestamp: Millis) -> ListOffsetsRequest {
    ListOffsetsRequest {
        topics: vec![ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![ListOffsetsPartition {
                timestamp,
                ..Default::default()
            }],
        }],
        ..Default::default()
    }
}

pub fn end_of_epoch(leader_epoch: i32, epoch: i32) -> OffsetForLeaderEpochRequest {
    OffsetForLeaderEpochRequest {
        topics: vec![EpochTopic {
            name: "t".into(),
            partitions: vec![EpochPartition {
                index: 0,
                leader_epoch,
                epoch,
            }],
        }],
        ..Default::default()
    }
}

pub fn offset_commit(member: &str, generation: i32) -> OffsetCommitRequest {
    OffsetCommitRequest {
        group: "g".into(),
        member: member.into(),
        generation,
        topics: vec![CommitTopic {
            name: "t".into(),
            partitions: vec![CommitPartition::default()],
        }],
        ..Default::default()
    }
}

/// An OffsetFetch for `g` that is valid in every version.
pub fn offset_fetch(topics: Option<Vec<TopicPartitions>>) -> OffsetFetchRequest {
    OffsetFetchRequest {
        group: "g".into(),
        topics: topics.clone(),
        groups: vec![OffsetFetchGroup {
            group: "g".into(),
            topics,
            ..Default::default()
        }],
        is_stable: false,
    }
}

pub fn offset_delete(topic: &str) -> OffsetDeleteRequest {
    OffsetDeleteRequest {
        group: "g".into(),
        topics: partitions(topic, &[0]),
    }
}

pub fn join_group(member: &str, protocols: &str) -> JoinGroupRequest {
    let protocols = words(protocols).into_iter().map(|name| JoinProtocol {
        metadata: name.clone().into(),
        name,
    });
    JoinGroupRequest {
        group: "g".into(),
        member: member.into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 1000,
        protocol_type: "connect".into(),
        protocols: protocols.collect(),
        ..Default::default()
    }
}

pub fn sync_group(member: &str, generation: i32) -> SyncGroupRequest {
    SyncGroupRequest {
        group: "g".into(),
        member: member.into(),
        generation,
        ..Default::default()
    }
}

/// A LeaveGroup that is valid in every version.
pub fn leave_group(member: &str) -> LeaveGroupRequest {
    LeaveGroupRequest {
        group: "g".into(),
        member: member.into(),
        members: vec![LeavingMember {
            member: member.into(),
            ..Default::default()
        }],
    }
}

/// The heartbeat with which a consumer of `t` joins `g`.
pub fn consumer_join(member: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group: "g".into(),
        member: member.into(),
        rebalance_timeout_ms: 1000,
        topics: Some(words("t")),
        owned: Some(Vec::new()),
        ..Default::default()
    }
}

/// The error codes other than `NONE` at any depth of a response, in order.
pub fn errors(response: &impl Debug) -> Vec<ErrorCode> {
    let text = format!("{response:?}");
    let codes = text
        .split("ErrorCode(")
        .skip(1)
        .map(|rest| ErrorCode(rest.split_once(')').unwrap().0.parse().unwrap()));
    codes.filter(|code| *code != ErrorCode::NONE).collect()
}

/// The only error of a response, or `NONE`.
#[track_caller]
pub fn error_of(response: &impl Debug) -> ErrorCode {
    let mut found = errors(response);
    found.dedup();
    assert!(found.len() < 2, "{response:?}");
    found.pop().unwrap_or_default()
}

impl Harness {
    /// Sends the newest version of a request, and returns its only error.
    #[track_caller]
    pub(super) fn error<R: Request<Response: Debug>>(&mut self, request: &R) -> ErrorCode {
        error_of(&self.call(*R::VERSIONS.end(), request))
    }

    #[track_caller]
    pub(super) fn succeed<R: Request<Response: Debug>>(&mut self, request: &R) -> R::Response {
        let response = self.call(*R::VERSIONS.end(), request);
        assert_eq!(errors(&response), [], "{response:?}");
        response
    }

    /// Sends a request on a new connection without waiting for its response.
    pub(super) fn begin<R: Request>(&mut self, version: i16, request: &R) -> ClientId {
        let client = self.broker.connect();
        self.send(client, version, request);
        client
    }
}
