//! The edits of a JobQueue that delete history or files.

use quorate_api::JobQueueSpec;

use super::backup::file_location;
use super::isolation;
use crate::Deletion;
use crate::deletion::removed;

pub(super) fn of(old: &JobQueueSpec, new: &JobQueueSpec) -> Vec<Deletion> {
    let (before, after) = (&old.limits, &new.limits);
    let limits = [
        Deletion::of_limit(
            "spec.limits.maxFinishedJobs",
            before.max_finished_jobs,
            after.max_finished_jobs,
            "the oldest finished jobs are deleted",
        ),
        Deletion::of_limit(
            "spec.limits.maxRecords",
            before.max_records,
            after.max_records,
            "the oldest usage and audit records are deleted",
        ),
        Deletion::of_limit(
            "spec.limits.maxLogBytes",
            before.max_log_bytes,
            after.max_log_bytes,
            "the logs of the oldest jobs are deleted",
        ),
        Deletion::of_limit(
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
        Deletion::of_defaulted("spec.tenants", effect)
    }));
    found.extend(isolation::replaced_pool(old, new));
    // Files on the schedulers' volumes stay readable.
    if let Some(location) = file_location(old)
        && file_location(new).as_ref() != Some(&location)
    {
        let effect = format!("the files in {location} are lost unless you copy them first");
        found.push(Deletion::new("spec.files", effect));
    }
    found
}
