//! Messages encoded by kafka-python 3 (`foreign.py`) round-trip byte for byte, and mutated copies cause no panic.
#![allow(clippy::unwrap_used)]

use bytes::Bytes;
use proptest::prelude::*;
use quorate_kafka::apis::*;
use quorate_kafka::{Malformed, Reader, Request, Value, Version, Writer};

const WRITTEN: &str = include_str!("foreign.txt");

/// API, whether it is a request, version, bytes.
fn written() -> impl Iterator<Item = (&'static str, bool, i16, Vec<u8>)> {
    WRITTEN.lines().map(|line| {
        let mut words = line.split(' ');
        let (name, version) = (words.next().unwrap(), words.next().unwrap());
        let hex = words.next().unwrap();
        let bytes = (0..hex.len()).step_by(2);
        let bytes = bytes.map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap());
        let api = name
            .strip_suffix("Request")
            .or(name.strip_suffix("Response"));
        let is_request = name.ends_with("Request");
        (
            api.unwrap(),
            is_request,
            version.parse().unwrap(),
            bytes.collect(),
        )
    })
}

fn again<M: Value>(bytes: Vec<u8>, version: Version) -> Result<Vec<u8>, Malformed> {
    let mut reader = Reader::new(Bytes::from(bytes), 1000);
    let message = M::read(&mut reader, version)?;
    reader.end()?;
    let mut writer = Writer::default();
    message.write(&mut writer, version);
    Ok(writer.content())
}

fn either<R: Request>(
    is_request: bool,
    version: i16,
    bytes: Vec<u8>,
) -> Result<Vec<u8>, Malformed> {
    assert!(R::VERSIONS.contains(&version));
    match is_request {
        true => again::<R>(bytes, R::version(version)),
        false => again::<R::Answer>(bytes, R::version(version)),
    }
}

fn read_and_write(
    api: &str,
    is_request: bool,
    version: i16,
    bytes: Vec<u8>,
) -> Result<Vec<u8>, Malformed> {
    let either = match api {
        "AlterConfigs" => either::<AlterConfigsRequest>,
        "ApiVersions" => either::<ApiVersionsRequest>,
        "CreatePartitions" => either::<CreatePartitionsRequest>,
        "CreateTopics" => either::<CreateTopicsRequest>,
        "DeleteGroups" => either::<DeleteGroupsRequest>,
        "DeleteRecords" => either::<DeleteRecordsRequest>,
        "DeleteTopics" => either::<DeleteTopicsRequest>,
        "DescribeCluster" => either::<DescribeClusterRequest>,
        "DescribeConfigs" => either::<DescribeConfigsRequest>,
        "DescribeGroups" => either::<DescribeGroupsRequest>,
        "DescribeLogDirs" => either::<DescribeLogDirsRequest>,
        "ElectLeaders" => either::<ElectLeadersRequest>,
        "Fetch" => either::<FetchRequest>,
        "FindCoordinator" => either::<FindCoordinatorRequest>,
        "Heartbeat" => either::<HeartbeatRequest>,
        "IncrementalAlterConfigs" => either::<IncrementalAlterConfigsRequest>,
        "InitProducerId" => either::<InitProducerIdRequest>,
        "JoinGroup" => either::<JoinGroupRequest>,
        "LeaveGroup" => either::<LeaveGroupRequest>,
        "ListGroups" => either::<ListGroupsRequest>,
        "ListOffsets" => either::<ListOffsetsRequest>,
        "Metadata" => either::<MetadataRequest>,
        "OffsetCommit" => either::<OffsetCommitRequest>,
        "OffsetDelete" => either::<OffsetDeleteRequest>,
        "OffsetFetch" => either::<OffsetFetchRequest>,
        "OffsetForLeaderEpoch" => either::<OffsetForLeaderEpochRequest>,
        "Produce" => either::<ProduceRequest>,
        "SyncGroup" => either::<SyncGroupRequest>,
        other => panic!("{other} is not known"),
    };
    either(is_request, version, bytes)
}

#[test]
fn what_another_wrote_is_read_and_written_the_same() {
    for (api, is_request, version, bytes) in written() {
        let found = read_and_write(api, is_request, version, bytes.clone());
        assert_eq!(found, Ok(bytes), "{api} {version}, request: {is_request}");
    }
}

proptest! {
    /// Each case mutates every fixture.
    #[test]
    fn no_bytes_make_it_panic(seed: u64) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut refused = 0;
        for (api, is_request, version, mut bytes) in written() {
            for _ in 0..rng.usize(1..4) {
                let at = rng.usize(..=bytes.len());
                match rng.u8(..4) {
                    0 => bytes.truncate(at),
                    1 => bytes.insert(at, rng.u8(..)),
                    2 => drop(bytes.splice(at.., [0x7f, 0xff, 0xff, 0xff, 0x0f])),
                    _ => bytes
                        .iter_mut()
                        .skip(at)
                        .take(1)
                        .for_each(|byte| *byte = rng.u8(..)),
                }
            }
            refused += usize::from(read_and_write(api, is_request, version, bytes).is_err());
        }
        prop_assert!(refused > 0);
    }
}

#[test]
fn elements_are_counted_before_they_are_read() {
    let empty_texts = [vec![0, 0, 0x10, 0], vec![0; 0x2000]].concat();
    let found = again::<DeleteTopicsRequest>(empty_texts, DeleteTopicsRequest::version(1));
    assert_eq!(found, Err(Malformed::Elements));
}
