//! Queues batch/v1 Jobs that have the queue label. As in Kueue, a Job is suspended unless it holds
//! quota for all Pods that it runs at once, and kube-scheduler binds these Pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::api::PostParams;
use kube::runtime::events::EventType;
use kube::{Api, Client, Error, ResourceExt};
use quorate_job_queue_core::pods::{BatchAssignment, ExternalPod, PodGroup, PodPlan, PodSync};
use quorate_job_queue_core::proto::{Exit, ProcessId, Report};
use quorate_job_queue_core::scheduler::Requirements;
use quorate_job_queue_core::spec::MAX_REPLICAS;
use quorate_wire::job_queue::{Policy, Tenant};
use serde_json::json;

use crate::batch_status::{is_queued, is_suspended, job_exit, template_pod, wanted_pods};
use crate::caches::Cache;
use crate::constraints::requirements;
use crate::events::{RecentEvents, publish};
use crate::groups::queue_name;
use crate::names::QUEUE_LABEL;
use crate::observation::PodsByOwner;
use crate::pending::{MAX_REPORTS_PER_PASS, waiting_reason};
use crate::rights::{Right, Rights};
use crate::writes::patch;

/// A Job that wants Pods, with its group or the reason why it has none.
pub(crate) type Candidate = (Arc<Job>, Result<PodGroup, String>);

/// A Job's template after admission control.
struct AdmittedTemplate {
    generation: Option<i64>,
    requirements: Requirements,
    priority: i32,
}

#[derive(Default)]
pub(crate) struct BatchJobs {
    /// By namespace.
    caches: BTreeMap<String, Cache<Job>>,
    /// The Jobs of this pass, by UID.
    pub jobs: BTreeMap<String, Arc<Job>>,
    templates: BTreeMap<String, AdmittedTemplate>,
}

impl BatchJobs {
    /// Reads the Jobs. Returns false while a first list is under way, because the scheduler would
    /// take the missing Jobs for deleted.
    pub fn refresh(&mut self, client: &Client, policy: &Policy, rights: &Rights) -> bool {
        let namespaces = policy.tenants.iter().filter_map(|it| it.namespace.as_ref());
        let namespaces: BTreeSet<_> = namespaces
            .filter(|it| rights.has(it, Right::BatchJobs))
            .collect();
        self.caches
            .retain(|namespace, _| namespaces.contains(namespace));
        self.jobs.clear();
        let mut is_complete = true;
        for namespace in namespaces {
            let cache = self.caches.entry(namespace.clone()).or_insert_with(|| {
                Cache::start(
                    Api::namespaced(client.clone(), namespace),
                    Some(QUEUE_LABEL),
                    |_| {},
                )
            });
            cache.take_deleted();
            let jobs = cache.objects();
            is_complete &= jobs.is_some() || cache.error().is_some();
            let jobs = jobs.into_iter().flatten().filter(|job| is_queued(job));
            self.jobs
                .extend(jobs.filter_map(|job| Some((job.uid()?, job))));
        }
        self.templates.retain(|uid, it| {
            self.jobs
                .get(uid)
                .is_some_and(|job| job.metadata.generation == it.generation)
        });
        is_complete
    }

    pub fn error(&self) -> Option<String> {
        self.caches.values().find_map(Cache::error)
    }

    /// The UIDs of the Jobs that have not ended. `None` if the list may be incomplete.
    pub fn unfinished_uids(&self) -> Option<BTreeSet<String>> {
        let unfinished = self.jobs.iter().filter(|(_, job)| job_exit(job).is_none());
        let uids = unfinished.map(|(uid, _)| uid.clone());
        self.error().is_none().then(|| uids.collect())
    }

    /// Oldest first.
    pub async fn candidates(&mut self, client: &Client, policy: &Policy) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for (uid, job) in &self.jobs {
            let tenant = policy
                .tenants
                .iter()
                .find(|it| it.namespace == job.metadata.namespace);
            let Some(tenant) = tenant.filter(|_| wanted_pods(job) > 0) else {
                continue;
            };
            if !self.templates.contains_key(uid) {
                self.templates
                    .insert(uid.clone(), admit_template(client, job).await);
            }
            candidates.push((job.clone(), group(tenant, job, &self.templates[uid])));
        }
        candidates.sort_by_key(|(job, _)| (job.creation_timestamp(), job.name_any()));
        candidates
    }

    /// Resumes or suspends an admitted Job. Its ranks end once none of its Pods can run.
    pub async fn reconcile(
        &self,
        client: &Client,
        assignment: &BatchAssignment,
        pods: &PodsByOwner<'_>,
        sync: &mut PodSync,
    ) -> Result<(), Error> {
        let job = match self.jobs.get(&assignment.uid) {
            Some(job) => Some(job.clone()),
            // Only the API server can say that a Job is gone.
            None => {
                let api = Api::<Job>::namespaced(client.clone(), &assignment.namespace);
                let job = api.get_opt(&assignment.name).await?;
                job.filter(|job| {
                    job.metadata.uid.as_ref() == Some(&assignment.uid) && is_queued(job)
                })
                .map(Arc::new)
            }
        };
        let exit = match (job.as_deref(), &assignment.stop) {
            (None, _) => Some(Exit::interrupted("its Job was deleted or left the queue")),
            (Some(job), _) if job_exit(job).is_some() => job_exit(job),
            (Some(job), Some(_)) if is_suspended(job) => {
                Some(Exit::interrupted("its Job was suspended"))
            }
            (Some(job), Some(reason)) => return suspend(client, job, reason).await,
            // The scheduler requeues a Job that has grown, unless it is now too large for a group.
            (Some(job), None) if wanted_pods(job) > assignment.ranks as usize => {
                sync.failing
                    .push((assignment.id, "its parallelism was raised".into()));
                None
            }
            (Some(job), None) => {
                if is_suspended(job)
                    && patch(client, job, json!({ "spec": { "suspend": false } })).await?
                {
                    let id = assignment.id.job;
                    let note = format!(
                        "admitted as job {id}; `kubectl quorate jobs suspend {id}` holds it"
                    );
                    publish(client, job, EventType::Normal, "Admitted", &note).await;
                }
                None
            }
        };
        if let Some(exit) = exit.filter(|_| !pods.contains_key(assignment.uid.as_str())) {
            if !exit.error.is_empty() {
                sync.failing.push((assignment.id, exit.error.clone()));
            }
            sync.reports
                .extend((0..assignment.ranks).map(|rank| Report {
                    id: Some(ProcessId {
                        rank,
                        ..assignment.id
                    }),
                    exit: Some(exit.clone()),
                    ..Report::default()
                }));
        }
        Ok(())
    }
}

/// Suspends the Jobs that hold no quota, and says why they wait.
pub(crate) async fn hold_back(
    client: &Client,
    candidates: &[Candidate],
    plan: &PodPlan,
    events: &mut RecentEvents,
) -> Result<(), Error> {
    let admitted: BTreeSet<_> = plan.batch_jobs.iter().map(|it| Some(&it.uid)).collect();
    let (mut reports, mut result) = (0, Ok(()));
    for (job, group) in candidates {
        if admitted.contains(&job.metadata.uid.as_ref()) {
            continue;
        }
        let (_, note) = waiting_reason(group, plan);
        if !is_suspended(job) {
            result = result.and(suspend(client, job, &note).await);
        } else if reports < MAX_REPORTS_PER_PASS && events.is_new(&**job, &note) {
            reports += 1;
            publish(client, &**job, EventType::Normal, "Pending", &note).await;
        }
    }
    result
}

async fn suspend(client: &Client, job: &Job, reason: &str) -> Result<(), Error> {
    if patch(client, job, json!({ "spec": { "suspend": true } })).await? {
        publish(client, job, EventType::Normal, "Stopped", reason).await;
    }
    Ok(())
}

/// Creates a Pod as a dry run. If that is refused, the template counts until real Pods exist.
async fn admit_template(client: &Client, job: &Job) -> AdmittedTemplate {
    let api = Api::<Pod>::namespaced(client.clone(), &job.namespace().unwrap_or_default());
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let pod = template_pod(job);
    let pod = api.create(&dry_run, &pod).await.unwrap_or(pod);
    AdmittedTemplate {
        generation: job.metadata.generation,
        requirements: requirements(&pod),
        priority: pod.spec.and_then(|spec| spec.priority).unwrap_or(0),
    }
}

fn group(tenant: &Tenant, job: &Job, template: &AdmittedTemplate) -> Result<PodGroup, String> {
    if wanted_pods(job) > MAX_REPLICAS as usize {
        return Err(format!(
            "a queued Job may run at most {MAX_REPLICAS} Pods at once; use the scheduling gate \
             in its template instead"
        ));
    }
    let pod = ExternalPod {
        name: job.name_any(),
        uid: job.uid().unwrap_or_default(),
        requirements: Requirements {
            is_delegated: true,
            ..template.requirements.clone()
        },
    };
    Ok(PodGroup {
        tenant: tenant.share.name.clone(),
        name: job.name_any(),
        queue: queue_name(tenant, job.labels().get(QUEUE_LABEL))?,
        priority: template.priority,
        pods: vec![pod; wanted_pods(job)],
        is_batch_job: true,
    })
}
