//! Takes the next step for one assignment: create, bind, observe or delete its Pod.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::runtime::events::EventType;
use kube::{Api, Client, Error, ResourceExt};
use quorate_job_queue_core::pods::{NODE_PREFIX, PodAssignment, PodSource};
use quorate_job_queue_core::proto::Exit;
use quorate_job_queue_core::scheduler::Node;
use quorate_job_queue_core::spec::JobSpec;
use serde_json::{Value, json};

use crate::constraints::{BoundAntiAffinity, requirements};
use crate::events::publish;
use crate::logs::PodLog;
use crate::manifests::{self, NETWORK_POLICY_NAME, SCHEDULER_NAME, pod_name};
use crate::pod_status::{exit, has_started, node_name, start_failure};

/// How long an exit waits for the end of the log.
const LOG_TIMEOUT: Duration = Duration::from_secs(10);

/// What the backend has learned about an assignment. It is sent with every sync.
#[derive(Default)]
pub(crate) struct Progress {
    pub created: Option<String>,
    pub failure: Option<String>,
    pub exit: Option<Exit>,
    pub log: PodLog,
    /// The exit that waits for the log, and when it was seen.
    ended: Option<(Exit, Instant)>,
}

/// What one pass over the assignments shares.
pub(crate) struct Context<'a> {
    pub client: &'a Client,
    pub cluster: &'a str,
    pub grace_period_seconds: u64,
    /// The cached and the recently deleted Pods, by UID.
    pub pods: BTreeMap<&'a str, &'a Arc<Pod>>,
    pub nodes: &'a BTreeMap<String, Node>,
    pub bound: &'a BoundAntiAffinity,
}

/// A conflict or a missing Pod means that the cache is behind. The next pass sees the truth.
fn unless_stale<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(None),
        other => other.map(Some),
    }
}

pub(crate) async fn delete(client: &Client, pod: &Pod) -> Result<(), Error> {
    let parameters = DeleteParams {
        preconditions: Some(Preconditions {
            uid: pod.uid(),
            resource_version: None,
        }),
        ..DeleteParams::default()
    };
    let api = Api::<Pod>::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    unless_stale(api.delete(&pod.name_any(), &parameters).await).map(drop)
}

impl Context<'_> {
    pub async fn reconcile(
        &self,
        assignment: &PodAssignment,
        progress: &mut Progress,
    ) -> Result<(), Error> {
        let api = Api::namespaced(self.client.clone(), &assignment.namespace);
        let (name, uid, is_own) = match &assignment.source {
            _ if progress.exit.is_some() => return Ok(()),
            PodSource::Create(spec, env) => {
                return self.create(&api, assignment, spec, env, progress).await;
            }
            PodSource::Created(uid) => (pod_name(self.cluster, assignment.id), uid, true),
            PodSource::External { name, uid } => (name.clone(), uid, false),
        };
        let pod = match self.pods.get(uid.as_str()) {
            Some(pod) => Some(Arc::clone(pod)),
            // Only the API server can say that a Pod is gone.
            None => api
                .get_opt(&name)
                .await?
                .filter(|pod| pod.metadata.uid.as_ref() == Some(uid))
                .map(Arc::new),
        };
        let Some(pod) = pod else {
            progress.exit = Some(progress.ended.take().map_or_else(
                || Exit::interrupted("its Pod was deleted"),
                |(exit, _)| exit,
            ));
            return Ok(());
        };
        progress.ended = progress
            .ended
            .take()
            .or_else(|| Some((exit(&pod)?, Instant::now())));
        let has_whole_log = !is_own
            || !has_started(&pod)
            || progress.log.follow(&api, &name, progress.ended.is_some());
        if let Some((exit, at)) = &progress.ended {
            progress.exit = (has_whole_log || at.elapsed() > LOG_TIMEOUT).then(|| exit.clone());
        } else if pod.metadata.deletion_timestamp.is_some() {
            // The kubelet is stopping it.
        } else if let Some(reason) = &assignment.stop {
            delete(self.client, &pod).await?;
            publish(self.client, &pod, EventType::Normal, "Stopped", reason).await;
        } else if node_name(&pod).is_none() && assignment.may_bind {
            self.bind(&api, assignment, &pod, progress).await?;
        } else if is_own {
            progress.failure = start_failure(&pod, jiff::Timestamp::now());
        }
        Ok(())
    }

    async fn create(
        &self,
        api: &Api<Pod>,
        assignment: &PodAssignment,
        spec: &JobSpec,
        env: &BTreeMap<String, String>,
        progress: &mut Progress,
    ) -> Result<(), Error> {
        if assignment.stop.is_some() {
            progress.exit = Some(Exit::interrupted("its Pod was not started"));
            return Ok(());
        }
        let pod = manifests::pod(
            self.cluster,
            assignment.id,
            spec,
            env,
            self.grace_period_seconds,
        )
        .map_err(Error::SerdeError)?;
        let created = async {
            let policies =
                Api::<NetworkPolicy>::namespaced(self.client.clone(), &assignment.namespace);
            policies
                .patch(
                    NETWORK_POLICY_NAME,
                    &PatchParams::apply(SCHEDULER_NAME).force(),
                    &Patch::Apply(manifests::network_policy()),
                )
                .await?;
            api.create(&PostParams::default(), &pod).await
        };
        match created.await {
            Ok(pod) => progress.created = pod.uid(),
            Err(Error::Api(status)) => match (
                status.code,
                format!("its Pod was refused: {}", status.message),
            ) {
                (409, _) => {
                    progress.created = api
                        .get_opt(&pod.name_any())
                        .await?
                        .and_then(|pod| pod.uid())
                }
                (400 | 422, message) => progress.exit = Some(Exit::failed(message)),
                // A missing right or namespace, or a ResourceQuota. The job shows the cause, and is retried.
                (403 | 404, message) => progress.exit = Some(Exit::interrupted(message)),
                _ => return Err(Error::Api(status)),
            },
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn bind(
        &self,
        api: &Api<Pod>,
        assignment: &PodAssignment,
        pod: &Pod,
        progress: &mut Progress,
    ) -> Result<(), Error> {
        let node = assignment.node.trim_start_matches(NODE_PREFIX);
        // Admission may have added constraints that the scheduler has not seen.
        if matches!(assignment.source, PodSource::Created(_)) {
            match requirements(pod, self.bound) {
                Ok(needs)
                    if self
                        .nodes
                        .get(node)
                        .is_some_and(|node| needs.allows(&assignment.tenant, node)) => {}
                Ok(_) => return delete(self.client, pod).await,
                Err(message) => {
                    progress.failure = Some(message);
                    return Ok(());
                }
            }
        }
        let binding = json!({
            "apiVersion": "v1",
            "kind": "Binding",
            "metadata": { "name": pod.name_any(), "uid": pod.uid() },
            "target": { "kind": "Node", "name": node },
        });
        if unless_stale::<Value>(
            api.create_subresource("binding", &pod.name_any(), &PostParams::default(), &binding)
                .await,
        )?
        .is_some()
        {
            publish(
                self.client,
                pod,
                EventType::Normal,
                "Scheduled",
                &format!("assigned to {node} as job {}", assignment.id.job),
            )
            .await;
        }
        Ok(())
    }
}
