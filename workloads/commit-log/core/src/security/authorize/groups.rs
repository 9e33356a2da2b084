//! The permissions of the APIs for consumer groups.

use super::*;

/// The rule of an API that needs `Read` on its group.
macro_rules! membership {
    ($request:ty, $response:ident) => {
        rule!($request, |request, access| require(
            access.group(Read, &request.group),
            || $response {
                error: GROUP_DENIED,
                ..Default::default()
            }
        ));
    };
}

membership!(SyncGroupRequest, SyncGroupResponse);
membership!(HeartbeatRequest, HeartbeatResponse);
membership!(LeaveGroupRequest, LeaveGroupResponse);

rule!(JoinGroupRequest, |request, access| {
    require(access.group(Read, &request.group), || JoinGroupResponse {
        error: GROUP_DENIED,
        protocol: Some(String::new()),
        ..Default::default()
    })
});

impl Authorize for FindCoordinatorRequest {
    fn authorize(&mut self, access: &Access, version: i16) -> Decision<Self::Response> {
        let (resource, error) = match self.kind {
            Self::TRANSACTION => (Resource::TransactionalId, TRANSACTION_DENIED),
            _ => (Resource::Group, GROUP_DENIED),
        };
        let is_allowed = |key: &String| access.allows(Describe, resource, key);
        if version < 4 {
            return require(is_allowed(&self.key), || FindCoordinatorResponse {
                error,
                ..Default::default()
            });
        }
        let denied = remove(&mut self.keys, is_allowed, |key| Coordinator {
            key,
            error,
            ..Default::default()
        });
        match self.keys.is_empty() {
            true => Decision::Deny(FindCoordinatorResponse {
                coordinators: denied,
                ..Default::default()
            }),
            false => report(denied, |response| &mut response.coordinators),
        }
    }
}

rule!(OffsetCommitRequest, |request, access| {
    let denial = |topic: CommitTopic, error| {
        denied_topic(
            topic.name,
            topic.partitions.iter().map(|one| one.index),
            error,
        )
    };
    if !access.group(Read, &request.group) {
        let topics = request
            .topics
            .drain(..)
            .map(|topic| denial(topic, GROUP_DENIED))
            .collect();
        return Decision::Deny(OffsetCommitResponse {
            throttle_ms: 0,
            topics,
        });
    }
    let denied = remove(
        &mut request.topics,
        |topic| access.topic(Read, &topic.name),
        |topic| denial(topic, TOPIC_DENIED),
    );
    report(denied, |response| &mut response.topics)
});

impl Authorize for OffsetFetchRequest {
    fn authorize(&mut self, access: &Access, version: i16) -> Decision<Self::Response> {
        if access.is_unrestricted {
            return Decision::Allow;
        }
        let split = |topics: &mut Option<Vec<TopicPartitions>>, error| {
            let denial = |topic: TopicPartitions| {
                let partitions = topic
                    .partitions
                    .iter()
                    .map(|&index| OffsetFetchPartitionResult {
                        index,
                        error,
                        ..Default::default()
                    });
                OffsetFetchTopicResult {
                    partitions: partitions.collect(),
                    name: topic.name,
                }
            };
            topics.as_mut().map_or_else(Vec::new, |topics| {
                remove(
                    topics,
                    |topic| error == TOPIC_DENIED && access.topic(Describe, &topic.name),
                    denial,
                )
            })
        };
        if version < 8 && !access.group(Describe, &self.group) {
            return Decision::Deny(OffsetFetchResponse {
                error: GROUP_DENIED,
                topics: split(&mut self.topics, GROUP_DENIED),
                ..Default::default()
            });
        }
        let groups = remove(
            &mut self.groups,
            |one| access.group(Describe, &one.group),
            |one| OffsetFetchGroupResult {
                group: one.group,
                topics: Vec::new(),
                error: GROUP_DENIED,
            },
        );
        let topics = split(&mut self.topics, TOPIC_DENIED);
        let by_group: std::collections::BTreeMap<_, _> = self
            .groups
            .iter_mut()
            .map(|one| (one.group.clone(), split(&mut one.topics, TOPIC_DENIED)))
            .collect();
        amend(access, move |response: &mut OffsetFetchResponse, access| {
            let lists = response
                .groups
                .iter_mut()
                .map(|one| (&mut one.topics, by_group.get(&one.group)));
            for (list, denied) in lists.chain([(&mut response.topics, Some(&topics))]) {
                list.retain(|topic| access.topic(Describe, &topic.name));
                list.extend(denied.into_iter().flatten().cloned());
            }
            response.groups.extend_from_slice(&groups);
        })
    }
}

rule!(ListGroupsRequest, |_, access| {
    if access.cluster(Describe) {
        return Decision::Allow;
    }
    amend(access, |response: &mut ListGroupsResponse, access| {
        response
            .groups
            .retain(|one| access.group(Describe, &one.group))
    })
});

rule!(DescribeGroupsRequest, |request, access| {
    let denied = remove(
        &mut request.groups,
        |group| access.group(Describe, group),
        |group| DescribedGroup {
            group,
            error: GROUP_DENIED,
            ..Default::default()
        },
    );
    let lists_operations = request.include_authorized_operations;
    amend(
        access,
        move |response: &mut DescribeGroupsResponse, access| {
            for one in response.groups.iter_mut().filter(|_| lists_operations) {
                one.authorized_operations = access.operations(Resource::Group, &one.group);
            }
            response.groups.extend_from_slice(&denied);
        },
    )
});

rule!(DeleteGroupsRequest, |request, access| {
    let denied = remove(
        &mut request.groups,
        |group| access.group(Delete, group),
        |group| DeletedGroup {
            group,
            error: GROUP_DENIED,
        },
    );
    report(denied, |response| &mut response.groups)
});

rule!(OffsetDeleteRequest, |request, access| {
    if !access.group(Delete, &request.group) {
        return Decision::Deny(OffsetDeleteResponse {
            error: GROUP_DENIED,
            ..Default::default()
        });
    }
    let denied = remove(
        &mut request.topics,
        |topic| access.topic(Read, &topic.name),
        |topic| denied_topic(topic.name, topic.partitions.into_iter(), TOPIC_DENIED),
    );
    report(denied, |response| &mut response.topics)
});

rule!(ConsumerGroupHeartbeatRequest, |request, access| {
    let may_join = access.group(Read, &request.group);
    let error = if may_join { TOPIC_DENIED } else { GROUP_DENIED };
    require(
        may_join
            && request
                .topics
                .iter()
                .flatten()
                .all(|name| access.topic(Describe, name)),
        || ConsumerGroupHeartbeatResponse {
            error,
            ..Default::default()
        },
    )
});

rule!(ConsumerGroupDescribeRequest, |request, access| {
    let denial = |group, error| DescribedConsumerGroup {
        group,
        error,
        ..Default::default()
    };
    let denied = remove(
        &mut request.groups,
        |group| access.group(Describe, group),
        |group| denial(group, GROUP_DENIED),
    );
    let lists_operations = request.include_authorized_operations;
    amend(
        access,
        move |response: &mut ConsumerGroupDescribeResponse, access| {
            for one in &mut response.groups {
                let mut topics = one.members.iter().flat_map(|member| {
                    member.assignment.topics.iter().chain(&member.target.topics)
                });
                if !topics.all(|topic| access.topic(Describe, &topic.name)) {
                    *one = denial(one.group.clone(), TOPIC_DENIED);
                } else if lists_operations {
                    one.authorized_operations = access.operations(Resource::Group, &one.group);
                }
            }
            response.groups.extend_from_slice(&denied);
        },
    )
});
