//! Validates a JobQueue, and translates its spec into the schedulers' policy.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_api::spec::KindSpec;
use quorate_api::{
    JobQueue, JobQueueScoring, JobQueueSpec, JobQueueTenant, JobQueueWorkerPool, Resources,
};
use quorate_wire::BackupLocation;
use quorate_wire::job_queue::{Amounts, GPU, MAX_GPUS, Policy, Scoring, Share, Tenant, WorkerPool};

use super::constants::NAMES;
use super::workers::{Workers, workers};
use super::{isolation, reporting, resource_maps};
use crate::common::backup::BackupPlan;
use crate::common::canonical;
use crate::common::check::{Checked, ValidationErrors, is_dns_subdomain};
use crate::common::location::{StoreAccess, locate};
use crate::common::pods::checked_resources;
use crate::common::rules::Rules;
use crate::pool::CommonSpec;
use crate::{Env, Invalid, Platform};

/// A JobQueue whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidJobQueue {
    pub(super) common: CommonSpec,
    pub(super) replicas: i32,
    /// In the order of `policy.worker_pools`, each with the resources of its pods.
    pub(super) workers: Vec<(Workers, Option<Checked<Resources>>)>,
    pub(super) policy: Policy,
    /// `spec.files`.
    pub(super) files: Option<(BackupLocation, StoreAccess)>,
    /// The amounts that cannot work, but that the members already run with.
    pub(super) unusable_amounts: Vec<String>,
    /// For the schedulers' DNS names.
    pub(super) env: Env,
}

/// The rules of the CRD.
pub(super) static RULES: Rules<JobQueue> = Rules::new(&[]);

/// Checks the CRD's rules and what they cannot express, and returns all errors.
pub fn validate(resource: &JobQueue, env: &Env) -> Result<ValidJobQueue, Vec<Invalid>> {
    let spec = &resource.spec;
    let (scheduling, limits) = (&spec.scheduling, &spec.limits);
    let mut errors = ValidationErrors::from(RULES.validate(resource));
    check_namespaces(&spec.tenants, env, &mut errors);
    check_grants(spec, &mut errors);
    isolation::check(resource, &mut errors);
    let workers = workers(resource);
    let policy = Policy {
        tenants: (0..)
            .zip(&spec.tenants)
            .map(|(at, spec)| tenant(at, spec, &mut errors))
            .collect(),
        worker_pools: (0..)
            .zip(&workers)
            .map(|(at, pool)| worker_pool(at, &pool.spec, &mut errors))
            .collect(),
        priority_classes: scheduling.priority_classes.clone(),
        scoring: match scheduling.scoring {
            JobQueueScoring::BinPack => Scoring::BinPack,
            JobQueueScoring::Spread => Scoring::Spread,
            JobQueueScoring::LeastFragmentation => Scoring::LeastFragmentation,
        },
        preemption: scheduling.preemption,
        grace_period_seconds: scheduling.grace_period_seconds.unsigned_abs(),
        min_run_seconds: scheduling.min_run_seconds.unsigned_abs(),
        starvation_seconds: scheduling.starvation_seconds.unsigned_abs(),
        max_timeout_seconds: scheduling.max_timeout_seconds.map(i64::unsigned_abs),
        lease_seconds: scheduling.lease_seconds.unsigned_abs(),
        scale_in_delay_seconds: scheduling.scale_in_delay_seconds.unsigned_abs(),
        max_jobs: limits.max_jobs.unsigned_abs() as usize,
        max_finished_jobs: limits.max_finished_jobs.unsigned_abs() as usize,
        max_records: limits.max_records.unsigned_abs(),
        max_log_bytes: limits.max_log_bytes.unsigned_abs(),
        max_lost_attempts: scheduling.max_lost_attempts.unsigned_abs(),
        drain_timeout_seconds: scheduling.drain_timeout_seconds.unsigned_abs(),
        max_file_bytes: limits.max_file_bytes.unsigned_abs(),
        webhooks: reporting::webhooks(spec, &mut errors),
        currency: spec
            .pricing
            .as_ref()
            .map_or_else(String::new, |pricing| pricing.currency.clone()),
        prices: reporting::prices(spec, &mut errors),
    };
    let files = spec.files.as_ref().and_then(|files| files.location());
    let files = locate("spec.files", files, &mut errors);
    let workers = (0..).zip(workers).map(|(at, pool): (usize, _)| {
        let path = format!("spec.workerPools[{at}].resources");
        let resources = pool
            .spec
            .resources
            .as_ref()
            .map(|resources| checked_resources(&path, resources, &mut errors));
        (pool, resources)
    });
    let workers = workers.collect();
    let status = resource
        .status
        .as_ref()
        .and_then(|status| status.backup.as_ref());
    let mut backup = BackupPlan::checked(
        spec.backup.as_ref(),
        spec.restore_from.as_ref(),
        super::backup::data_settings(spec),
        &resource.metadata,
        status,
        &mut errors,
    );
    if let Some((_, access)) = &files {
        backup.add_identity("spec.files", access, &mut errors);
    }
    let valid = ValidJobQueue {
        workers,
        common: CommonSpec {
            backup,
            ..CommonSpec::checked(
                NAMES,
                resource,
                spec.common(),
                Some(&spec.storage),
                env,
                &mut errors,
            )
        },
        replicas: spec.replicas,
        policy,
        files,
        unusable_amounts: resource_maps::check(resource, &mut errors),
        env: env.clone(),
    };
    errors.into_result(valid)
}

fn check_namespaces(tenants: &[JobQueueTenant], env: &Env, errors: &mut ValidationErrors) {
    let mut seen = BTreeSet::new();
    for (at, tenant) in tenants.iter().enumerate() {
        let Some(namespace) = &tenant.namespace else {
            continue;
        };
        let field = format!("spec.tenants[{at}].namespace");
        if !is_dns_subdomain(namespace) || namespace.contains('.') {
            errors.add(field, "is not a valid namespace name");
        } else if !seen.insert(namespace) {
            errors.add(field, "belongs to another tenant: each needs its own");
        } else if env.platform == Platform::Local {
            errors.add(
                field,
                "needs Kubernetes, because `quorate up` runs no images: remove it",
            );
        }
    }
}

fn check_grants(spec: &JobQueueSpec, errors: &mut ValidationErrors) {
    let pools = spec.pools();
    for (at, tenant) in spec.tenants.iter().enumerate() {
        let is_isolated = tenant.namespace.is_some()
            || pools
                .iter()
                .any(|pool| pool.tenant.as_ref() == Some(&tenant.name));
        for (field, kind, names) in [
            ("secrets", "Secret", &tenant.secrets),
            ("volumes", "PersistentVolumeClaim", &tenant.volumes),
        ] {
            let field = format!("spec.tenants[{at}].{field}");
            if let Some(name) = names.iter().find(|name| !is_dns_subdomain(name)) {
                errors.add(field, format!("{name:?} is not the name of a {kind}"));
            } else if !names.is_empty() && !is_isolated {
                errors.add(field, "needs a dedicated pool (workerPools[].tenant) or a namespace, because jobs in a shared pool can read each other's files");
            }
        }
    }
}

fn amounts(
    field: String,
    quantities: &BTreeMap<String, Quantity>,
    errors: &mut ValidationErrors,
) -> Amounts {
    let pairs = quantities
        .iter()
        .map(|(name, amount)| (name.as_str(), amount.0.as_str()));
    Amounts::parse(pairs)
        .map_err(|message| errors.add(field, message))
        .unwrap_or_default()
}

fn tenant(at: usize, spec: &JobQueueTenant, errors: &mut ValidationErrors) -> Tenant {
    let path = format!("spec.tenants[{at}]");
    let mut seen = BTreeSet::new();
    for queue in spec.queues.iter().filter(|queue| !seen.insert(&queue.name)) {
        errors.add(
            format!("{path}.queues"),
            format!("{} is listed twice", queue.name),
        );
    }
    let mut share = |path: &str, name: &str, weight: i32, quota, borrowing_limit| Share {
        name: name.to_owned(),
        weight: weight.unsigned_abs(),
        quota: amounts(format!("{path}.quota"), quota, errors),
        borrowing_limit: amounts(format!("{path}.borrowingLimit"), borrowing_limit, errors),
    };
    let queues = spec.queues.iter().enumerate();
    let queues = queues.map(|(at, it)| {
        share(
            &format!("{path}.queues[{at}]"),
            &it.name,
            it.weight,
            &it.quota,
            &it.borrowing_limit,
        )
    });
    Tenant {
        queues: queues.collect(),
        share: share(
            &path,
            &spec.name,
            spec.weight,
            &spec.quota,
            &spec.borrowing_limit,
        ),
        namespace: spec.namespace.clone(),
        secrets: canonical::set(&spec.secrets),
        volumes: canonical::set(&spec.volumes),
    }
}

fn worker_pool(at: usize, spec: &JobQueueWorkerPool, errors: &mut ValidationErrors) -> WorkerPool {
    let field = |name: &str| format!("spec.workerPools[{at}].{name}");
    errors.labels(&field("labels"), &spec.labels);
    errors.labels(&field("taints"), &spec.taints);
    errors.labels(&field("nodeSelector"), &spec.node_selector);
    let capacity = amounts(field("capacity"), spec.capacity_or_default(), errors);
    if !capacity.get(GPU).is_multiple_of(1000) || capacity.get(GPU) > 1000 * MAX_GPUS as u64 {
        errors.add(
            field("capacity"),
            format!("gpu must be a whole number up to {MAX_GPUS}"),
        );
    }
    WorkerPool {
        name: spec.name.clone(),
        min_replicas: spec.min_replicas.unsigned_abs(),
        max_replicas: spec
            .max_replicas
            .unwrap_or(spec.min_replicas)
            .unsigned_abs(),
        capacity,
        labels: spec.labels.clone(),
        taints: spec.taints.clone(),
        tenant: spec.tenant.clone(),
    }
}
