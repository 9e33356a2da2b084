//! The settings that a JobQueue's backup depends on.

use quorate_api::StoreLocation;
use quorate_api::{JobQueueSpec, JobQueueTenant};
use quorate_wire::DataSettings;

use crate::common::data_settings::{limit, names, size};

/// History and files are deleted beyond their limits. Jobs, cron runs and notifications fail
/// without what they name.
pub(super) fn data_settings(spec: &JobQueueSpec) -> DataSettings {
    let JobQueueSpec {
        limits, scheduling, ..
    } = spec;
    let mut settings = DataSettings::from([
        names("tenants", spec.tenants.iter().flat_map(tenant_names)),
        names("webhooks", spec.webhooks.iter().map(|it| it.name.clone())),
        names("files", file_location(spec)),
        names(
            "scheduling.priorityClasses",
            scheduling.priority_classes.keys().cloned(),
        ),
        limit(
            "scheduling.maxLostAttempts",
            i64::from(scheduling.max_lost_attempts),
        ),
        limit("limits.maxFinishedJobs", limits.max_finished_jobs),
        limit("limits.maxRecords", limits.max_records),
        limit("limits.maxLogBytes", limits.max_log_bytes),
        limit("limits.maxFileBytes", limits.max_file_bytes),
    ]);
    if file_location(spec).is_none() {
        // A full volume evicts files.
        settings.extend([size("storage.size", &spec.storage.size)]);
    }
    settings
}

fn tenant_names(tenant: &JobQueueTenant) -> impl Iterator<Item = String> {
    let queues = tenant.queues.iter().map(|it| ("queue", &it.name));
    queues
        .chain(tenant.secrets.iter().map(|name| ("secret", name)))
        .chain(tenant.volumes.iter().map(|name| ("volume", name)))
        .map(move |(what, name)| format!("{} ({what} {name})", tenant.name))
}

/// It omits the endpoint, under which another cluster may know the same store.
pub(super) fn file_location(spec: &JobQueueSpec) -> Option<String> {
    let (what, name, prefix) = match spec.files.as_ref()?.location()? {
        StoreLocation::S3(it) => ("bucket", it.bucket.clone(), &it.prefix),
        StoreLocation::Gcs(it) => ("bucket", it.bucket.clone(), &it.prefix),
        StoreLocation::Azure(it) => (
            "container",
            format!("{}/{}", it.account, it.container),
            &it.prefix,
        ),
        StoreLocation::Volume(it) => ("claim", it.claim_name.clone(), &it.prefix),
    };
    Some(format!("{what} {name}/{}", prefix.trim_matches('/')))
}
