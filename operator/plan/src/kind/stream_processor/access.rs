//! The rights of a job's generated user: those that its script needs.

use quorate_api::{ConditionType, StreamProcessor, TopicAccess, condition};
use quorate_stream_sql::{KafkaTable, Plan, SinkConnector, SourceConnector};

use super::{commit_log, late_rows};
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
    let reference =
        reference.filter(|it| commit_log::generates_user(it, commit_log::resolved(resource)))?;
    let job = format!("{}.{}", owner.namespace(), owner.name());
    let mut access = plan.map_or_else(TopicAccess::default, |it| of_tables(it, &job, brokers));
    access
        .write
        .extend(resource.spec.dead_letter.iter().map(|it| it.topic.clone()));
    let late_sink = plan.and_then(|it| late_rows::sink(&resource.spec, it));
    if late_sink.is_some_and(|it| is_on_log(&it.table, brokers)) {
        access.write.push(format!("{job}.late"));
    }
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

fn is_on_log(table: &KafkaTable, brokers: &str) -> bool {
    table.bootstrap_servers.iter().all(|it| it == brokers)
}

fn of_tables(plan: &Plan, job: &str, brokers: &str) -> TopicAccess {
    let mut access = TopicAccess::default();
    for (_, source) in plan.sources() {
        if let SourceConnector::Kafka(kafka) = &source.connector
            && is_on_log(&kafka.table, brokers)
        {
            access.read.extend_from_slice(&kafka.table.topics);
            access.groups.extend(kafka.group_id.clone());
        }
    }
    for (_, sink) in plan.sinks() {
        if let SinkConnector::Kafka(kafka) = &sink.connector
            && is_on_log(&kafka.table, brokers)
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
