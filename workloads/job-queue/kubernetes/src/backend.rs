//! The backend's loop: report to the scheduler, then act on its assignments.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::runtime::events::EventType;
use kube::{Client, ResourceExt};
use quorate_job_queue_core::log_buffer::MAX_LOG_BYTES_PER_SYNC;
use quorate_job_queue_core::pods::{PodAssignment, PodSource, PodSync};
use quorate_job_queue_core::proto::ProcessId;
use quorate_wire::job_queue::Policy;

use crate::caches::Cache;
use crate::constraints::BoundAntiAffinity;
use crate::events::publish;
use crate::groups::{Unbound, unbound};
use crate::manifests::{OWNER_LABEL, pod_name};
use crate::nodes::nodes;
use crate::pod_status::is_terminal;
use crate::reconcile::{Context, Progress, delete};

const PASS_INTERVAL: Duration = Duration::from_millis(200);
const PASS_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_CONCURRENT_REQUESTS: usize = 16;
const MAX_EVENTS_PER_PASS: usize = 16;
/// Events expire after an hour, so they are repeated.
const EVENT_INTERVAL: Duration = Duration::from_secs(1800);

/// The leading scheduler, as the backend sees it.
pub trait Scheduler: Send + Sync {
    /// The current policy.
    fn policy(&self) -> Arc<Policy>;
    /// Reports observations and returns the committed assignments. `None` if this scheduler does not lead.
    fn sync_pods(&self, sync: PodSync) -> BoxFuture<'_, Option<Vec<PodAssignment>>>;
    /// Sets or clears the backend's problem in the member's status.
    fn set_backend_problem(&self, problem: Option<String>);
}

struct Backend<'a> {
    scheduler: &'a dyn Scheduler,
    cluster: &'a str,
    client: Client,
    nodes: Cache<Node>,
    pods: Cache<Pod>,
    assignments: Option<Vec<PodAssignment>>,
    progress: BTreeMap<ProcessId, Progress>,
    /// The last event on each unbound Pod, by UID.
    events: BTreeMap<String, (String, Instant)>,
}

/// Runs the backend with the pod's service account until the future is dropped. Returns only if there is no such account.
pub async fn run(scheduler: &dyn Scheduler, cluster: &str) {
    let config = kube::Config::incluster().map_err(|error| error.to_string());
    let client = match config
        .and_then(|config| Client::try_from(config).map_err(|error| error.to_string()))
    {
        Ok(client) => client,
        Err(error) => {
            return scheduler
                .set_backend_problem(Some(format!("cannot use the service account: {error}")));
        }
    };
    let mut backend = Backend {
        nodes: Cache::start(&client, |node: &mut Node| {
            node.status
                .iter_mut()
                .for_each(|status| status.images = None)
        }),
        pods: Cache::start(&client, |pod: &mut Pod| {
            for container in pod.spec.iter_mut().flat_map(|spec| &mut spec.containers) {
                (
                    container.env,
                    container.command,
                    container.args,
                    container.volume_mounts,
                ) = (None, None, None, None);
            }
        }),
        scheduler,
        cluster,
        client,
        assignments: None,
        progress: BTreeMap::new(),
        events: BTreeMap::new(),
    };
    loop {
        let result = tokio::time::timeout(PASS_TIMEOUT, backend.pass()).await;
        scheduler.set_backend_problem(
            result.map_or(Some("the API server is too slow".into()), |result| {
                result.err().flatten()
            }),
        );
        tokio::time::sleep(PASS_INTERVAL).await;
    }
}

impl Backend<'_> {
    /// An error without a message ends the pass quietly.
    async fn pass(&mut self) -> Result<(), Option<String>> {
        // The Pods are read before the assignments. One of ours that has no assignment is then certain to be left over.
        let (pods, policy) = (self.pods.objects()?, self.scheduler.policy());
        let bound = BoundAntiAffinity::of(&pods);
        let unbound = unbound(&pods, &policy, &bound);
        let nodes = nodes(&self.nodes.objects()?, &pods, &self.assigned_uids());
        let sync = PodSync {
            nodes: self
                .assignments
                .as_ref()
                .map(|_| nodes.values().cloned().collect()),
            groups: unbound
                .iter()
                .filter_map(|(_, group)| group.clone().ok())
                .collect(),
            ..self.progress_report()
        };
        let has_nodes = sync.nodes.is_some();
        self.assignments = self.scheduler.sync_pods(sync).await;
        let assignments: BTreeMap<_, _> = self
            .assignments
            .as_ref()
            .ok_or(None)?
            .iter()
            .map(|it| (it.id, it))
            .collect();
        self.progress.retain(|id, _| assignments.contains_key(id));
        for (id, assignment) in &assignments {
            self.progress
                .entry(*id)
                .or_default()
                .log
                .buffer()
                .acknowledge(assignment.log_offset);
        }
        // A stopped Pod is removed right after its last status, which has its checkpoint.
        let deleted = self.pods.take_deleted();
        let known = pods
            .iter()
            .chain(deleted.iter().filter(|pod| is_terminal(pod)));
        let context = Context {
            client: &self.client,
            cluster: self.cluster,
            grace_period_seconds: policy.grace_period_seconds,
            pods: known
                .filter_map(|pod| Some((pod.metadata.uid.as_deref()?, pod)))
                .collect(),
            nodes: &nodes,
            bound: &bound,
        };
        let names: BTreeSet<_> = assignments
            .keys()
            .map(|id| pod_name(self.cluster, *id))
            .collect();
        let mut steps = Vec::new();
        for (id, progress) in &mut self.progress {
            steps.push(context.reconcile(assignments[id], progress).boxed());
        }
        for pod in &pods {
            let is_own = pod
                .labels()
                .get(OWNER_LABEL)
                .is_some_and(|owner| owner == self.cluster);
            if is_own
                && pod.metadata.deletion_timestamp.is_none()
                && !names.contains(&pod.name_any())
            {
                steps.push(delete(&self.client, pod).boxed());
            }
        }
        let results: Vec<_> = stream::iter(steps)
            .buffer_unordered(MAX_CONCURRENT_REQUESTS)
            .collect()
            .boxed()
            .await;
        if has_nodes {
            self.report_pending(&unbound).await;
        }
        results
            .into_iter()
            .collect::<Result<(), _>>()
            .map_err(|error| Some(error.to_string()))
    }

    fn assigned_uids(&self) -> BTreeSet<&str> {
        self.assignments
            .iter()
            .flatten()
            .filter_map(PodAssignment::uid)
            .collect()
    }

    fn progress_report(&self) -> PodSync {
        let (mut sync, mut budget) = (PodSync::default(), MAX_LOG_BYTES_PER_SYNC);
        let mut assignments: Vec<_> = self
            .assignments
            .iter()
            .flatten()
            .filter_map(|it| Some((it, self.progress.get(&it.id)?)))
            .collect();
        assignments.sort_by_key(|(_, progress)| progress.exit.is_none());
        for (assignment, progress) in assignments {
            let id = assignment.id;
            sync.created
                .extend(progress.created.clone().map(|uid| (id, uid)));
            sync.failing
                .extend(progress.failure.clone().map(|message| (id, message)));
            let mut report = progress
                .log
                .buffer()
                .report(id, progress.exit.as_ref(), &mut budget);
            // A Pod has one termination message: the output if it succeeds, and otherwise the checkpoint.
            if let Some(exit) = report
                .exit
                .as_mut()
                .filter(|exit| exit.code != Some(0) || !exit.error.is_empty())
            {
                let token = std::mem::take(&mut exit.output);
                report.checkpoint = (!token.is_empty()
                    && matches!(assignment.source, PodSource::Created(_)))
                .then_some(token);
            }
            sync.reports.push(report);
        }
        sync
    }

    /// Gives each Pod that stays unbound an event with the reason.
    async fn report_pending(&mut self, unbound: &[Unbound<'_>]) {
        self.events
            .retain(|_, (_, at)| at.elapsed() < EVENT_INTERVAL);
        let (assigned, mut due) = (self.assigned_uids(), Vec::new());
        for (pods, group) in unbound {
            let note = match group {
                Ok(group) => format!(
                    "it waits in queue {}/{} as job {}; `quorate jobs explain` says why",
                    group.tenant, group.queue, group.name
                ),
                Err(reason) => reason.clone(),
            };
            for (pod, uid) in pods.iter().filter_map(|pod| Some((*pod, pod.uid()?))) {
                if !assigned.contains(uid.as_str())
                    && self.events.get(&uid).is_none_or(|(last, _)| *last != note)
                {
                    due.push((pod, uid, note.clone()));
                }
            }
        }
        for (pod, uid, note) in due.into_iter().take(MAX_EVENTS_PER_PASS) {
            publish(
                &self.client,
                pod,
                EventType::Warning,
                "FailedScheduling",
                &note,
            )
            .await;
            self.events.insert(uid, (note, Instant::now()));
        }
    }
}
