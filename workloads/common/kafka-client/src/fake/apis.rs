//! A fake broker's responses to the requests that this client sends.

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Reader, Request, RequestHeader, encode_response, read_request};

use super::state::State;
use crate::client::by_topic;

pub(super) const HOST_PREFIX: &str = "broker-";
pub(super) const PORT: i32 = 9092;
const CLEANUP_POLICY: &str = "cleanup.policy";

pub(super) fn encode<R: Request>(header: &RequestHeader, response: &R::Response) -> Bytes {
    Bytes::from(encode_response::<R>(header.correlation, header.version, response).concat())
        .slice(4..)
}

fn serve<R: Request>(
    header: &RequestHeader,
    body: &mut Reader,
    handle: impl FnOnce(R) -> R::Response,
) -> Bytes {
    encode::<R>(
        header,
        &handle(read_request(body, header.version).expect("a valid request")),
    )
}

fn code<T>(result: Result<T, ErrorCode>) -> ErrorCode {
    result.err().unwrap_or(ErrorCode::NONE)
}

/// Answers any request but a fetch.
pub(super) fn respond(
    state: &mut State,
    broker: i32,
    header: &RequestHeader,
    body: &mut Reader,
) -> Bytes {
    let coordinator = state.leader(0);
    let coordinates = (broker == coordinator)
        .then_some(())
        .ok_or(ErrorCode::NOT_COORDINATOR);
    match header.api {
        MetadataRequest::KEY => serve(header, body, |request: MetadataRequest| {
            metadata(state, request)
        }),
        ProduceRequest::KEY => serve(header, body, |request: ProduceRequest| {
            produce(state, broker, request)
        }),
        ListOffsetsRequest::KEY => serve(header, body, |request: ListOffsetsRequest| {
            list_offsets(state, broker, request)
        }),
        FindCoordinatorRequest::KEY => serve(header, body, |_: FindCoordinatorRequest| {
            FindCoordinatorResponse {
                broker: coordinator,
                host: format!("{HOST_PREFIX}{coordinator}"),
                port: PORT,
                ..Default::default()
            }
        }),
        CreateTopicsRequest::KEY => serve(header, body, |request: CreateTopicsRequest| {
            for topic in request.topics {
                if !state.topics.contains_key(&topic.name) {
                    state.create_topic(&topic.name, topic.partitions.max(1) as usize);
                    let policy = topic
                        .settings
                        .into_iter()
                        .find(|it| it.name == CLEANUP_POLICY);
                    state
                        .cleanup_policies
                        .extend(policy.and_then(|it| Some((topic.name, it.value?))));
                }
            }
            CreateTopicsResponse::default()
        }),
        DescribeConfigsRequest::KEY => serve(header, body, |request: DescribeConfigsRequest| {
            describe_configs(state, request)
        }),
        InitProducerIdRequest::KEY => serve(header, body, |request: InitProducerIdRequest| {
            let allowed = request.transaction.as_ref().map_or(Ok(()), |_| coordinates);
            let given = allowed.and_then(|()| state.init_producer(request));
            let (producer, epoch) = given.unwrap_or((-1, -1));
            InitProducerIdResponse {
                throttle_ms: 0,
                error: code(given),
                producer,
                epoch,
            }
        }),
        AddPartitionsToTxnRequest::KEY => {
            serve(header, body, |request: AddPartitionsToTxnRequest| {
                let error = code(coordinates.and_then(|()| state.add_partitions(&request)));
                AddPartitionsToTxnResponse {
                    throttle_ms: 0,
                    topics: CommittedTopic::results(&request.topics, |_, _| error),
                }
            })
        }
        EndTxnRequest::KEY => serve(header, body, |request: EndTxnRequest| EndTxnResponse {
            error: code(coordinates.and_then(|()| state.end_transaction(&request))),
            ..Default::default()
        }),
        OffsetCommitRequest::KEY => serve(header, body, |request: OffsetCommitRequest| {
            let group = state.groups.entry(request.group).or_default();
            for topic in request.topics {
                group.extend(
                    topic
                        .partitions
                        .iter()
                        .map(|it| ((topic.name.clone(), it.index), it.offset)),
                );
            }
            OffsetCommitResponse::default()
        }),
        OffsetFetchRequest::KEY => serve(header, body, |request: OffsetFetchRequest| {
            let offsets = state.groups.get(&request.group).into_iter().flatten();
            let offsets = offsets.map(|(&(ref topic, index), &offset)| {
                (
                    topic.as_str(),
                    OffsetFetchPartitionResult {
                        index,
                        offset,
                        ..Default::default()
                    },
                )
            });
            let topics = by_topic(offsets)
                .map(|(name, partitions)| OffsetFetchTopicResult { name, partitions });
            OffsetFetchResponse {
                topics: topics.collect(),
                ..Default::default()
            }
        }),
        api => panic!("the fake cluster does not serve API {api}"),
    }
}

fn metadata(state: &mut State, request: MetadataRequest) -> MetadataResponse {
    let mut response = MetadataResponse::default();
    for &id in &state.live_brokers {
        response.brokers.push(MetadataBroker {
            id,
            host: format!("{HOST_PREFIX}{id}"),
            port: PORT,
            rack: None,
        });
    }
    for name in request
        .topics
        .into_iter()
        .flatten()
        .filter_map(|it| it.name)
    {
        if request.allow_auto_topic_creation {
            state.create_topic(&name, 1);
        }
        let found = state.topics.get(&name);
        let (id, count) = found.map_or((0, 0), |(id, logs)| (*id, logs.len() as i32));
        let partitions = (0..count).map(|index| MetadataPartition {
            index,
            leader: state.leader(index),
            leader_epoch: state.leader_epoch,
            ..Default::default()
        });
        let error = code(found.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        response.topics.push(MetadataTopic {
            error,
            name,
            id,
            partitions: partitions.collect(),
            ..Default::default()
        });
    }
    response
}

fn describe_configs(state: &State, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let resources = request.resources.into_iter().map(|resource| {
        let policy = state.cleanup_policy(&resource.name);
        DescribedResource {
            error: code(policy.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)),
            settings: Vec::from_iter(policy.map(|value| DescribedConfig {
                name: CLEANUP_POLICY.into(),
                value: Some(value.into()),
                ..Default::default()
            })),
            kind: resource.kind,
            name: resource.name,
            message: None,
        }
    });
    DescribeConfigsResponse {
        resources: resources.collect(),
        throttle_ms: 0,
    }
}

fn produce(state: &mut State, broker: i32, request: ProduceRequest) -> ProduceResponse {
    let topics = request
        .topics
        .into_iter()
        .map(|ProduceTopic { name, partitions }| {
            let partitions = partitions.iter().map(|it| {
                let offset = state.produce(broker, request.transaction.as_deref(), &name, it);
                ProducedPartition {
                    index: it.index,
                    error: code(offset),
                    base_offset: offset.unwrap_or(-1),
                    ..Default::default()
                }
            });
            ProducedTopic {
                partitions: partitions.collect(),
                name,
            }
        });
    ProduceResponse {
        topics: topics.collect(),
        throttle_ms: 0,
    }
}

fn list_offsets(
    state: &mut State,
    broker: i32,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let topics = request
        .topics
        .into_iter()
        .map(|ListOffsetsTopic { name, partitions }| {
            let partitions = partitions.iter().map(|it| {
                let offset = state
                    .led_log(broker, &name, it.index)
                    .map(|log| log.offset_at(it.timestamp, request.isolation));
                ListedPartition {
                    index: it.index,
                    error: code(offset),
                    offset: offset.unwrap_or(-1),
                    ..Default::default()
                }
            });
            ListedTopic {
                partitions: partitions.collect(),
                name,
            }
        });
    ListOffsetsResponse {
        topics: topics.collect(),
        throttle_ms: 0,
    }
}

/// The response to a fetch; `None` if it has nothing to report and may wait.
pub(super) fn fetch(
    state: &mut State,
    broker: i32,
    request: &FetchRequest,
    may_wait: bool,
) -> Option<FetchResponse> {
    let (mut response, mut waits) = (FetchResponse::default(), may_wait);
    for topic in &request.topics {
        let partitions = topic.partitions.iter().map(|it| {
            let found = state
                .led_log(broker, &topic.name, it.index)
                .and_then(|log| log.fetch(it, request.isolation));
            waits &= found.as_ref().is_ok_and(|found| found.records.is_none());
            found.unwrap_or_else(|error| FetchedPartition {
                index: it.index,
                error,
                ..Default::default()
            })
        });
        response.topics.push(FetchedTopic {
            name: topic.name.clone(),
            id: 0,
            partitions: partitions.collect(),
        });
    }
    (!waits).then_some(response)
}
