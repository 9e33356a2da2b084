//! The edits of a JobQueue that delete history or files.

use quorate_api::JobQueueSpec;
use serde_json::json;

use super::backup::file_location;
use super::isolation;
use crate::Impact;
use crate::impact::removed;

pub(super) fn of(old: &JobQueueSpec, new: &JobQueueSpec) -> Vec<Impact> {
    let (before, after) = (&old.limits, &new.limits);
    let limits = [
        Impact::of_limit(
            "spec.limits.maxFinishedJobs",
            before.max_finished_jobs,
            after.max_finished_jobs,
            "the oldest finished jobs are deleted",
        ),
        Impact::of_limit(
            "spec.limits.maxRecords",
            before.max_records,
            after.max_records,
            "the oldest usage and audit records are deleted",
        ),
        Impact::of_limit(
            "spec.limits.maxLogBytes",
            before.max_log_bytes,
            after.max_log_bytes,
            "the logs of the oldest jobs are deleted",
        ),
        Impact::of_limit(
            "spec.limits.maxFileBytes",
            before.max_file_bytes,
            after.max_file_bytes,
            "the oldest files are deleted to make room for new ones",
        ),
    ];
    let mut found = Vec::from_iter(limits.into_iter().flatten());
    let [before, after] = [old, new].map(|it| it.tenants.iter().map(|it| &it.name));
    found.extend(removed(before, after).map(|names| {
        let effect = format!(
            "these tenants lose access to their jobs for good, and their files are deleted when the name is used again: {names}"
        );
        Impact::of_defaulted("spec.tenants", effect)
    }));
    found.extend(isolation::replaced_pool(old, new));
    // Files on the schedulers' volumes stay readable.
    if let Some(location) = file_location(old)
        && file_location(new).as_ref() != Some(&location)
    {
        let effect = format!("the files in {location} are lost unless you copy them first");
        let after = new.files.as_ref().map_or(json!({}), |it| json!(it));
        found.push(Impact::of_block(
            "spec.files",
            &json!(old.files),
            &after,
            &effect,
        ));
    }
    found
}
