//! The permissions of the APIs for topics and records.

use std::collections::BTreeMap;

use super::*;

/// The results of a denied topic's partitions.
macro_rules! denied {
    ($topic:ident, $result:ident, $error:expr) => {
        Vec::from_iter($topic.partitions.iter().map(|one| $result {
            index: one.index,
            error: $error,
            ..Default::default()
        }))
    };
}

fn names_by_id(access: &Access) -> BTreeMap<u128, &String> {
    access
        .metadata
        .topics
        .iter()
        .map(|(name, topic)| (topic.id, name))
        .collect()
}

fn may_create(access: &Access, name: &str) -> bool {
    access.cluster(Create) || access.topic(Create, name)
}

rule!(ProduceRequest, |request, access| {
    let may_transact = request
        .transaction
        .as_ref()
        .is_none_or(|id| id.is_empty() || access.transaction(Write, id));
    let error = if may_transact {
        TOPIC_DENIED
    } else {
        TRANSACTION_DENIED
    };
    let denied = remove(
        &mut request.topics,
        |topic| may_transact && access.topic(Write, &topic.name),
        |topic| ProducedTopic {
            partitions: denied!(topic, ProducedPartition, error),
            name: topic.name,
        },
    );
    if request.acks == 0 && !denied.is_empty() {
        return Decision::Close(error);
    }
    report(denied, |response| &mut response.topics)
});

rule!(FetchRequest, |request, access| {
    if access.is_unrestricted {
        return Decision::Allow;
    }
    let names = names_by_id(access);
    let is_allowed = |topic: &FetchTopic| match topic.id {
        0 => access.topic(Read, &topic.name),
        id => names.get(&id).is_none_or(|name| access.topic(Read, name)),
    };
    let denied = remove(&mut request.topics, is_allowed, |topic| {
        let mut partitions = denied!(topic, FetchedPartition, TOPIC_DENIED);
        partitions
            .iter_mut()
            .for_each(|one| one.records = Some(Default::default()));
        FetchedTopic {
            partitions,
            name: topic.name,
            id: topic.id,
        }
    });
    if !denied.is_empty() {
        request.min_bytes = 0;
    }
    report(denied, |response| &mut response.topics)
});

rule!(ListOffsetsRequest, |request, access| {
    let denied = remove(
        &mut request.topics,
        |topic| access.topic(Describe, &topic.name),
        |topic| ListedTopic {
            partitions: denied!(topic, ListedPartition, TOPIC_DENIED),
            name: topic.name,
        },
    );
    report(denied, |response| &mut response.topics)
});

rule!(OffsetForLeaderEpochRequest, |request, access| {
    let denied = remove(
        &mut request.topics,
        |topic| access.topic(Describe, &topic.name),
        |topic| EpochEndTopic {
            partitions: denied!(topic, EpochEndOffset, TOPIC_DENIED),
            name: topic.name,
        },
    );
    report(denied, |response| &mut response.topics)
});

rule!(DeleteRecordsRequest, |request, access| {
    let denied = remove(
        &mut request.topics,
        |topic| access.topic(Delete, &topic.name),
        |topic| DeleteRecordsTopicResult {
            partitions: denied!(topic, DeleteRecordsPartitionResult, TOPIC_DENIED),
            name: topic.name,
        },
    );
    report(denied, |response| &mut response.topics)
});

rule!(MetadataRequest, |request, access| {
    let (of_topics, of_cluster) = (
        request.include_topic_operations,
        request.include_cluster_operations,
    );
    if access.is_unrestricted && !of_topics && !of_cluster {
        return Decision::Allow;
    }
    let (names, creates) = (names_by_id(access), request.allow_auto_topic_creation);
    let is_allowed = |topic: &MetadataRequestTopic| match (
        topic.id,
        topic.name.as_deref().unwrap_or_default(),
    ) {
        (0, name) => {
            access.topic(Describe, name)
                && (!creates
                    || access.metadata.topics.contains_key(name)
                    || may_create(access, name))
        }
        (id, _) => names
            .get(&id)
            .is_none_or(|name| access.topic(Describe, name)),
    };
    let denial = |topic: MetadataRequestTopic| MetadataTopic {
        error: TOPIC_DENIED,
        name: topic.name.unwrap_or_default(),
        id: topic.id,
        ..Default::default()
    };
    let denied = request
        .topics
        .as_mut()
        .map_or_else(Vec::new, |topics| remove(topics, is_allowed, denial));
    amend(access, move |response: &mut MetadataResponse, access| {
        response
            .topics
            .retain(|topic| topic.name.is_empty() || access.topic(Describe, &topic.name));
        for topic in response.topics.iter_mut().filter(|_| of_topics) {
            topic.authorized_operations = access.operations(Resource::Topic, &topic.name);
        }
        if of_cluster {
            response.authorized_operations = access.operations(Resource::Cluster, CLUSTER_NAME);
        }
        response.topics.extend_from_slice(&denied);
    })
});

rule!(CreateTopicsRequest, |request, access| {
    let denied = remove(
        &mut request.topics,
        |topic| may_create(access, &topic.name),
        |topic| CreatedTopic {
            name: topic.name,
            error: TOPIC_DENIED,
            ..Default::default()
        },
    );
    report(denied, |response| &mut response.topics)
});

rule!(DeleteTopicsRequest, |request, access| {
    let (names, may_delete) = (names_by_id(access), |name: &String| {
        access.topic(Delete, name)
    });
    let denial = |name, id| DeletedTopic {
        name,
        id,
        error: TOPIC_DENIED,
        message: None,
    };
    let mut denied = remove(&mut request.names, may_delete, |name| denial(Some(name), 0));
    let is_allowed = |topic: &DeleteTopic| {
        topic
            .name
            .iter()
            .chain(names.get(&topic.id).copied())
            .all(may_delete)
    };
    denied.extend(remove(&mut request.topics, is_allowed, |topic| {
        denial(topic.name, topic.id)
    }));
    report(denied, |response| &mut response.topics)
});

rule!(CreatePartitionsRequest, |request, access| {
    let denied = remove(
        &mut request.topics,
        |topic| access.topic(Alter, &topic.name),
        |topic| CreatePartitionsTopicResult {
            name: topic.name,
            error: TOPIC_DENIED,
            message: None,
        },
    );
    report(denied, |response| &mut response.topics)
});
