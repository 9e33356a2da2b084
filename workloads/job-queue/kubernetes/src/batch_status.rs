//! Reads a batch/v1 Job: how many Pods it wants, and how it has ended.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_job_queue_core::proto::Exit;

use crate::names::{GATE, QUEUE_LABEL, SCHEDULER_NAME};

/// Whether the Job is queued as a whole. A Job inherits its template's labels, so one whose Pods
/// join a queue by themselves may have the label too.
pub(crate) fn is_queued(job: &Job) -> bool {
    let Some(spec) = job.spec.as_ref().and_then(|it| it.template.spec.as_ref()) else {
        return false;
    };
    job.labels().contains_key(QUEUE_LABEL)
        && spec.scheduler_name.as_deref() != Some(SCHEDULER_NAME)
        && !spec
            .scheduling_gates
            .iter()
            .flatten()
            .any(|gate| gate.name == GATE)
}

pub(crate) fn is_suspended(job: &Job) -> bool {
    job.spec
        .as_ref()
        .is_some_and(|spec| spec.suspend == Some(true))
}

/// How many Pods the Job controller runs at once from now on.
pub(crate) fn wanted_pods(job: &Job) -> usize {
    let is_over = job_exit(job).is_some() || job.metadata.deletion_timestamp.is_some();
    let Some(spec) = job.spec.as_ref().filter(|_| !is_over) else {
        return 0;
    };
    let succeeded = job.status.as_ref().and_then(|it| it.succeeded).unwrap_or(0);
    let remaining = match spec.completions {
        Some(completions) => completions - succeeded,
        // In a work queue, the first success ends the creation of Pods.
        None if succeeded > 0 => 0,
        None => i32::MAX,
    };
    remaining.min(spec.parallelism.unwrap_or(1)).max(0) as usize
}

pub(crate) fn job_exit(job: &Job) -> Option<Exit> {
    let conditions = job.status.as_ref()?.conditions.iter().flatten();
    conditions
        .filter(|it| it.status == "True")
        .find_map(|it| match it.type_.as_str() {
            "Complete" => Some(Exit {
                code: Some(0),
                ..Exit::default()
            }),
            "Failed" => Some(Exit::failed(format!(
                "its Job failed: {}",
                it.message.as_deref().unwrap_or_default()
            ))),
            _ => None,
        })
}

/// A Pod from the Job's template, with the requests that the API server derives from limits.
pub(crate) fn template_pod(job: &Job) -> Pod {
    let template = job
        .spec
        .as_ref()
        .map(|it| it.template.clone())
        .unwrap_or_default();
    let (mut metadata, mut spec) = (
        template.metadata.unwrap_or_default(),
        template.spec.unwrap_or_default(),
    );
    (metadata.name, metadata.namespace) = (None, job.namespace());
    metadata.generate_name = Some(format!("{}-", job.name_any()));
    let containers = spec
        .containers
        .iter_mut()
        .chain(spec.init_containers.iter_mut().flatten());
    for resources in containers.filter_map(|it| it.resources.as_mut()) {
        for (name, limit) in resources.limits.clone().into_iter().flatten() {
            resources
                .requests
                .get_or_insert_default()
                .entry(name)
                .or_insert(limit);
        }
    }
    Pod {
        metadata,
        spec: Some(spec),
        status: None,
    }
}
