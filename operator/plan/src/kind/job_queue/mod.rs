//! The JobQueue kind: a Raft group of schedulers, and one pool (StatefulSet) for each pool of workers.

mod backup;
mod binding;
mod constants;
mod decide;
mod drain;
#[cfg(feature = "testing")]
mod example;
mod fake;
mod impacts;
mod isolation;
mod monitoring;
mod mounts;
mod pools;
mod reporting;
mod resource_maps;
mod sizing;
mod status;
mod validate;
mod workers;

use jiff::Timestamp;
use quorate_api::{JobQueue, JobQueueStatus, Status};
use quorate_wire::GroupRequest;
use quorate_wire::job_queue::WorkerRollout;
use serde_json::Value;

use crate::pool::{BackupSource, Durability, KindNames, Pool, PoolName};
use crate::slo::{AlertSpec, DiskReserve, KindPanels, RequestClass};
use crate::{
    Decision, Desired, Env, Invalid, KindStatus, Observed, ObservedMembers, Rules, StatefulKind,
    StoredObjects, Voters,
};

pub use constants::JobQueues;
use constants::{BINARY, DEFAULT_POOLS, GROUP, NAMES, SCHEDULERS};
pub use validate::{ValidJobQueue, validate};

/// The admin requests to the schedulers.
const REQUESTS: [&str; 8] = {
    let [a, b, c, d, e, f, g] = GroupRequest::NAMES;
    [a, b, c, d, e, f, g, WorkerRollout::NAME]
};

impl StatefulKind for JobQueues {
    type Resource = JobQueue;
    type Valid = ValidJobQueue;
    type Status = JobQueueStatus;

    const RULES: &'static Rules<JobQueue> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINDING: &'static crate::BindingSpec = &binding::BINDING;
    const BINARY: &'static str = BINARY;
    const POOLS: &'static [PoolName] = &DEFAULT_POOLS;
    const SERVING_POOLS: usize = 1;
    const VOLATILE: &'static [&'static str] = &["runningJobs", "pendingJobs"];
    const MEMBER_COUNTERS: &'static [&'static str] = &["pendingJobs"];
    const CONSENT_FIELDS: &'static [&'static str] = &[
        "spec.tenants",
        "spec.limits.maxFinishedJobs",
        "spec.limits.maxRecords",
        "spec.limits.maxLogBytes",
        "spec.limits.maxFileBytes",
    ];
    const REQUESTS: &'static [&'static str] = &REQUESTS;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn pool_names(resource: &JobQueue) -> Vec<PoolName> {
        let workers = workers::workers(resource)
            .into_iter()
            .map(|workers| workers.pool);
        std::iter::once(SCHEDULERS).chain(workers).collect()
    }

    fn migrate(resource: &mut Value, objects: StoredObjects<'_>) {
        workers::restore_status(resource, objects);
    }

    fn convert_recorded_spec(spec: &mut Value) {
        isolation::convert_recorded_spec(spec);
    }

    fn former_defaults(spec: &Value) -> Vec<crate::FormerDefault> {
        sizing::former_defaults(spec)
    }

    fn validate(resource: &JobQueue, env: &Env) -> Result<ValidJobQueue, Vec<Invalid>> {
        validate(resource, env)
    }

    fn impacts(old: &JobQueue, new: &JobQueue) -> Vec<crate::Impact> {
        impacts::of(&old.spec, &new.spec)
    }

    fn pools(valid: &ValidJobQueue) -> Vec<Pool> {
        pools::pools(valid)
    }

    fn voters(_: &ValidJobQueue) -> Option<Voters> {
        Some(GROUP.voters)
    }

    fn durability(_: &ValidJobQueue) -> Durability {
        Durability::Group
    }

    fn backup_sources(_: &JobQueue, _: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
        BackupSource::first_pool()
    }

    fn fake_kind_status(request: Option<(&str, &Value)>) -> Option<Value> {
        fake::status(request)
    }

    fn classes() -> Vec<RequestClass> {
        monitoring::classes()
    }

    fn panels() -> KindPanels {
        monitoring::panels().with_backups()
    }

    fn disk_reserve(_: &ValidJobQueue) -> Option<DiskReserve> {
        Some(DiskReserve::GROUP)
    }

    fn alerts(_: &ValidJobQueue) -> Vec<AlertSpec> {
        monitoring::alerts()
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<JobQueueStatus> {
        decide::decide(desired, observed, now)
    }

    fn report_status(
        resource: &JobQueue,
        pools: &[&ObservedMembers<'_>],
        status: &mut JobQueueStatus,
    ) {
        status::report(resource, pools, status);
    }

    fn example_commands(resource: &JobQueue) -> Vec<String> {
        let meta = &resource.metadata;
        let mut flags = format!("--of {}", meta.name.as_deref().unwrap_or_default());
        if let Some(namespace) = meta
            .namespace
            .as_deref()
            .filter(|namespace| *namespace != "default")
        {
            flags += &format!(" -n {namespace}");
        }
        vec![
            format!("quorate jobs submit {flags} -- sh -c 'echo hi'"),
            format!("quorate jobs top {flags}"),
        ]
    }
}

impl KindStatus for JobQueueStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn backup(&mut self) -> Option<&mut Option<quorate_api::BackupStatus>> {
        Some(&mut self.backup)
    }

    fn removed_tokens(&mut self) -> Option<&mut Vec<String>> {
        Some(&mut self.removed_tokens)
    }

    fn clear_observed(&mut self) {
        (self.leader, self.running_jobs, self.pending_jobs) = (None, None, None);
    }

    fn has_served(&mut self) -> bool {
        self.common.stable.is_some()
    }
}
