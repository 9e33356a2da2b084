//! The backend's loop: report to the scheduler, then act on its plan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{Api, Client, Error};
use quorate_job_queue_core::log_buffer::MAX_LOG_BYTES_PER_SYNC;
use quorate_job_queue_core::pods::{Placeholder, PodPlan, PodSource, PodSync, Refusal};
use quorate_job_queue_core::proto::ProcessId;
use quorate_job_queue_files::BackgroundTask;
use quorate_wire::job_queue::Policy;

use crate::batch_jobs::{BatchJobs, hold_back};
use crate::caches::Cache;
use crate::config::Config;
use crate::constraints::BoundAntiAffinity;
use crate::context::Context;
use crate::events::RecentEvents;
use crate::groups::unbound;
use crate::names::pod_name;
use crate::nodes::nodes;
use crate::observation::{OwnPods, observe, own_pods, pods_by_owner};
use crate::pending::report_pending;
use crate::placeholders::Placeholders;
use crate::pod_status::is_terminal;
use crate::reconcile::Progress;
use crate::rights::{Right, Rights};
use crate::writes::{delete, run_all};

const PASS_INTERVAL: Duration = Duration::from_millis(200);
const PASS_TIMEOUT: Duration = Duration::from_secs(30);

/// The leading scheduler, as the backend sees it.
pub trait Scheduler: Send + Sync {
    /// The current policy.
    fn policy(&self) -> Arc<Policy>;
    /// Reports observations and returns the committed plan. `None` if this scheduler does not lead.
    fn sync_pods(&self, sync: PodSync) -> BoxFuture<'_, Option<PodPlan>>;
    /// Sets or clears the backend's problem in the member's status.
    fn set_backend_problem(&self, problem: Option<String>);
}

struct Backend<'a> {
    scheduler: &'a dyn Scheduler,
    config: &'a Config,
    client: Client,
    nodes: Cache<Node>,
    pods: Cache<Pod>,
    batch_jobs: BatchJobs,
    rights: Rights,
    plan: Option<PodPlan>,
    progress: BTreeMap<ProcessId, Progress>,
    placeholders: Placeholders,
    /// What the last pass learned about placeholders and batch/v1 Jobs.
    next_sync: PodSync,
    events: RecentEvents,
}

/// Runs the backend with the pod's service account until the future is dropped. Returns only if
/// there is no such account.
pub async fn run(scheduler: &dyn Scheduler, config: &Config) {
    let client = kube::Config::incluster()
        .map_err(|error| error.to_string())
        .and_then(|config| Client::try_from(config).map_err(|error| error.to_string()));
    let client = match client {
        Ok(client) => client,
        Err(error) => {
            return scheduler
                .set_backend_problem(Some(format!("cannot use the service account: {error}")));
        }
    };
    // A crash leaves spooled logs behind.
    if let Err(error) = tokio::fs::remove_dir_all(&config.spool_dir).await
        && error.kind() != std::io::ErrorKind::NotFound
    {
        BackgroundTask::Cleanup.failed(format_args!("cannot remove old logs of Pods: {error}"));
    }
    let mut backend = Backend {
        nodes: Cache::start(Api::all(client.clone()), None, trim_node),
        pods: Cache::start(Api::all(client.clone()), None, trim_pod),
        scheduler,
        config,
        client,
        batch_jobs: BatchJobs::default(),
        rights: Rights::default(),
        plan: None,
        progress: BTreeMap::new(),
        placeholders: Placeholders::default(),
        next_sync: PodSync::default(),
        events: RecentEvents::default(),
    };
    loop {
        let problem = match tokio::time::timeout(PASS_TIMEOUT, backend.pass()).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(_) => Some("the API server is too slow".into()),
        };
        let causes = [
            backend.pods.error(),
            backend.nodes.error(),
            backend.rights.problem(&scheduler.policy()),
            backend.batch_jobs.error(),
        ];
        scheduler.set_backend_problem(causes.into_iter().flatten().next().or(problem));
        tokio::time::sleep(PASS_INTERVAL).await;
    }
}

fn trim_node(node: &mut Node) {
    if let Some(status) = &mut node.status {
        status.images = None;
    }
}

fn trim_pod(pod: &mut Pod) {
    for it in pod.spec.iter_mut().flat_map(|spec| &mut spec.containers) {
        (it.env, it.command, it.args, it.volume_mounts) = (None, None, None, None);
    }
}

impl Backend<'_> {
    async fn pass(&mut self) -> Result<(), Error> {
        let policy = self.scheduler.policy();
        self.events.expire();
        // The reviews also show an idle backend that the API server has stopped answering.
        self.rights.refresh(&self.client, &policy).await?;
        let has_jobs = self.batch_jobs.refresh(&self.client, &policy, &self.rights);
        // The Pods are read before the plan. One of ours that is not in it is then left over.
        let (true, Some(pods), Some(all_nodes)) =
            (has_jobs, self.pods.objects(), self.nodes.objects())
        else {
            return Ok(());
        };
        let bound = BoundAntiAffinity::of(&pods);
        let unbound = unbound(&pods, &policy, &bound, |it| {
            self.rights.has(it, Right::PatchPods)
        });
        let candidates = self.batch_jobs.candidates(&self.client, &policy).await;

        let mut sync = self.progress_report();
        let counted = self
            .plan
            .as_ref()
            .map(|plan| observe(plan, &pods, &self.batch_jobs.jobs, &mut sync));
        let has_nodes = counted.is_some();
        let nodes = nodes(&all_nodes, &pods, &counted.unwrap_or_default());
        sync.nodes = has_nodes.then(|| nodes.values().cloned().collect());
        sync.groups
            .extend(unbound.iter().filter_map(|(_, group)| group.clone().ok()));
        sync.groups.extend(
            candidates
                .iter()
                .filter_map(|(_, group)| group.clone().ok()),
        );
        sync.batch_job_uids = self.batch_jobs.unfinished_uids();
        self.plan = self.scheduler.sync_pods(sync).await;
        let Some(plan) = &mut self.plan else {
            return Ok(());
        };
        plan.placeholders
            .retain(|it| self.placeholders.is_wanted(it, &self.rights));

        // A stopped Pod is removed right after its last status, which has its checkpoint.
        let deleted = self.pods.take_deleted();
        let known = pods
            .iter()
            .chain(deleted.iter().filter(|pod| is_terminal(pod)));
        let context = Context {
            client: &self.client,
            config: self.config,
            policy: &policy,
            rights: &self.rights,
            pods: known
                .filter_map(|pod| Some((pod.metadata.uid.as_deref()?, pod)))
                .collect(),
            nodes: &nodes,
            bound: &bound,
        };
        let (own, by_owner) = (
            own_pods(&pods, &self.config.cluster),
            pods_by_owner(&pods, plan),
        );
        let (sync, events) = (&mut self.next_sync, &mut self.events);
        // First, because they hold ResourceQuota that new Pods may need.
        let mut results = delete_leftovers(&context, plan, &own).await;
        results.extend(reconcile_ranks(&context, plan, &mut self.progress).await);
        for job in &plan.batch_jobs {
            results.push(
                self.batch_jobs
                    .reconcile(&self.client, job, &by_owner, sync)
                    .await,
            );
        }
        // Without nodes, every job seems to wait for room.
        if has_nodes {
            results.push(hold_back(&self.client, &candidates, plan, events).await);
            results.push(report_pending(&context, &unbound, plan, events).await);
            results.push(
                self.placeholders
                    .reconcile(&context, &plan.placeholders, &own, sync)
                    .await,
            );
        }
        results.into_iter().collect()
    }

    fn progress_report(&mut self) -> PodSync {
        let (mut sync, mut budget) = (std::mem::take(&mut self.next_sync), MAX_LOG_BYTES_PER_SYNC);
        let mut assignments: Vec<_> = self.plan.iter().flat_map(|it| &it.assignments).collect();
        assignments.sort_by_key(|it| self.progress.get(&it.id).is_none_or(|it| it.exit.is_none()));
        for assignment in assignments {
            let id = assignment.id;
            let Some(progress) = self.progress.get_mut(&id) else {
                continue;
            };
            match progress.created.take() {
                Some(Ok(pod)) => sync.created.push((id, pod)),
                Some(Err(refusal)) => {
                    if matches!(&refusal, Refusal::Temporary(it) if it.contains("exceeded quota")) {
                        self.placeholders.yield_quota(&assignment.namespace);
                    }
                    sync.refused.push((id, refusal));
                }
                None => {}
            }
            sync.failing
                .extend(progress.failure.clone().map(|message| (id, message)));
            let mut report = progress
                .log
                .buffer()
                .report(id, progress.exit.as_ref(), &mut budget);
            // A Pod has one termination message: its output, or its checkpoint if it fails.
            if let Some(exit) = report
                .exit
                .as_mut()
                .filter(|exit| exit.code != Some(0) || !exit.error.is_empty())
            {
                let token = std::mem::take(&mut exit.output);
                let is_own = matches!(assignment.source, PodSource::Created(_));
                report.checkpoint = (is_own && !token.is_empty()).then_some(token);
            }
            sync.reports.push(report);
        }
        sync
    }
}

async fn delete_leftovers(
    context: &Context<'_>,
    plan: &PodPlan,
    own: &OwnPods<'_>,
) -> Vec<Result<(), Error>> {
    let mut ids: Vec<_> = plan.assignments.iter().map(|it| it.id).collect();
    ids.extend(plan.placeholders.iter().flat_map(Placeholder::ids));
    let names: BTreeSet<_> = ids
        .iter()
        .map(|id| pod_name(&context.config.cluster, *id))
        .collect();
    let mut steps = Vec::new();
    for ((_, name), pod) in own {
        if pod.metadata.deletion_timestamp.is_none() && !names.contains(name) {
            steps.push(delete(context.client, pod).boxed());
        }
    }
    run_all(steps).await
}

async fn reconcile_ranks(
    context: &Context<'_>,
    plan: &PodPlan,
    progress: &mut BTreeMap<ProcessId, Progress>,
) -> Vec<Result<(), Error>> {
    let assignments: BTreeMap<_, _> = plan.assignments.iter().map(|it| (it.id, it)).collect();
    progress.retain(|id, _| assignments.contains_key(id));
    for (id, assignment) in &assignments {
        let log = &progress.entry(*id).or_default().log;
        log.buffer().acknowledge(assignment.log_offset);
    }
    let mut steps = Vec::new();
    for (id, progress) in progress {
        steps.push(context.reconcile(assignments[id], progress).boxed());
    }
    run_all(steps).await
}
