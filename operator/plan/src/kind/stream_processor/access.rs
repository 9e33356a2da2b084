//! `spec.commitLog.generateUser`: the rights that a script needs.

use quorate_api::{ConditionType, StreamProcessor, TopicAccess, condition};
use quorate_stream_sql::{KafkaTable, Plan, SinkConnector, SourceConnector};

use crate::Owner;
use crate::binding::generated_user;

/// The rights to ask the CommitLog at `brokers` for. `None` without a generated user.
pub(super) fn requested(
    resource: &StreamProcessor,
    owner: &Owner,
    plan: Option<&Plan>,
    brokers: &str,
) -> Option<TopicAccess> {
    let reference = resource.spec.commit_log.as_ref();
    let reference = reference.filter(|it| it.generate_user == Some(true))?;
    let job = format!("{}.{}", owner.namespace(), owner.name());
    let mut access = plan.map_or_else(TopicAccess::default, |it| of_tables(it, &job, brokers));
    access
        .write
        .extend(resource.spec.dead_letter.iter().map(|it| it.topic.clone()));
    if !access.write.is_empty() {
        access.read.push(format!("{job}.progress"));
        access.write.push(format!("{job}.progress"));
        access.transactional_ids.push(format!("{job}-*"));
    }
    // The previous script keeps its rights until the new one runs.
    let changing = resource
        .status
        .as_ref()
        .map(|it| &it.common)
        .filter(|status| {
            let ready = condition(&status.conditions, ConditionType::Ready);
            ready.is_none_or(|it| {
                it.status != "True" || it.observed_generation != resource.metadata.generation
            })
        });
    let earlier = changing.map(|it| generated_user::requested(it, &reference.name));
    Some(access.union(&earlier.unwrap_or_default()))
}

fn of_tables(plan: &Plan, job: &str, brokers: &str) -> TopicAccess {
    let is_on_log = |table: &KafkaTable| table.bootstrap_servers.iter().all(|it| it == brokers);
    let mut access = TopicAccess::default();
    for (_, source) in plan.sources() {
        if let SourceConnector::Kafka(kafka) = &source.connector
            && is_on_log(&kafka.table)
        {
            access.read.extend_from_slice(&kafka.table.topics);
            access.groups.extend(kafka.group_id.clone());
        }
    }
    for (_, sink) in plan.sinks() {
        if let SinkConnector::Kafka(kafka) = &sink.connector
            && is_on_log(&kafka.table)
        {
            access.write.extend_from_slice(&kafka.table.topics);
            let prefix = kafka.transactional_id_prefix.as_ref();
            access
                .transactional_ids
                .extend(prefix.map(|it| format!("{it}-{job}-*")));
        }
    }
    access
}
