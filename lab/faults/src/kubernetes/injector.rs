//! The lab's injector for the pods of one resource.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use async_trait::async_trait;
use futures::future::{join_all, try_join_all};
use quorate_lab_plan::{Fault, FaultAction};
use quorate_resource_client::{Member, Query, ResourceClient, container_status, main_container};
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::time::sleep;

use super::experiment::{Experiment, INJECTION_TIMEOUT, POLL_INTERVAL};
use super::manifest::{VOLUME_PATH, experiments};
use super::records::{is_injected, victims};
use crate::injector::{ActiveFault, Effect, Injector};
use crate::resource::ResourceInjector;

/// Injects faults through Chaos Mesh. Nodes are pod names.
#[derive(Clone, Debug)]
pub struct ChaosMeshInjector {
    client: ResourceClient,
    resource: Value,
    longest_fault: Duration,
}

impl ChaosMeshInjector {
    /// For [`Injector::supports`], the resource need not exist yet. Chaos Mesh ends a fault that is
    /// not healed within a minute after `longest_fault`.
    pub fn new(client: ResourceClient, resource: &Value, longest_fault: Duration) -> Self {
        let mut resource = resource.clone();
        if !resource["metadata"]["namespace"].is_string() {
            resource["metadata"]["namespace"] = json!(client.namespace());
        }
        Self {
            client,
            resource,
            longest_fault,
        }
    }

    /// The injector of the faults that only edit the resource, and need no Chaos Mesh.
    fn resource_injector(&self, fault: &Fault) -> Option<ResourceInjector> {
        let is_edit = matches!(
            fault.action,
            FaultAction::Scale { .. } | FaultAction::Upgrade { .. }
        );
        is_edit.then(|| ResourceInjector::new(self.client.clone(), &self.resource))
    }

    /// Checks that chaos-daemon runs, and on the node of each pod that has one.
    async fn check_daemon(&self, kind: &str, pods: &[Value]) -> Result<()> {
        let query = Query::of("pods", None).labels("app.kubernetes.io/component=chaos-daemon");
        let mut daemons = match self.client.list(&query).await {
            // A user who is confined to one namespace may still inject the fault.
            Err(error) if error.is_forbidden() => {
                self.client.warn(&format!(
                    "cannot check that chaos-daemon runs, which {kind} needs: {error}"
                ));
                return Ok(());
            }
            daemons => daemons?,
        };
        daemons.retain(|daemon| Member::of(daemon).is_ready);
        ensure!(
            !daemons.is_empty(),
            "{kind} needs Chaos Mesh's chaos-daemon, which is ready on no node: install it, or run the plan without -k"
        );
        for node in pods
            .iter()
            .filter_map(|pod| pod["spec"]["nodeName"].as_str())
        {
            ensure!(
                daemons
                    .iter()
                    .any(|daemon| daemon["spec"]["nodeName"] == node),
                "{kind} needs Chaos Mesh's chaos-daemon, which is not ready on node {node}"
            );
        }
        Ok(())
    }

    /// The ID of each pod's running member container, by pod name.
    async fn containers(&self) -> Result<BTreeMap<String, Option<String>>> {
        let entry = |pod: &Value| {
            let status = container_status(pod, main_container(pod));
            let id = status["containerID"]
                .as_str()
                .filter(|_| status["state"]["running"].is_object());
            (Member::of(pod).name, id.map(str::to_owned))
        };
        Ok(self
            .client
            .pods_of(&self.resource)
            .await?
            .iter()
            .map(entry)
            .collect())
    }
}

#[async_trait]
impl Injector for ChaosMeshInjector {
    async fn supports(&self, fault: &Fault) -> Result<()> {
        if let Some(injector) = self.resource_injector(fault) {
            return injector.supports(fault).await;
        }
        // Chaos Mesh validates an object without looking for its pods.
        let mut sample = Fault::new(fault.action.clone(), ["a"]);
        if let FaultAction::Partition(links) = &mut sample.action {
            *links = BTreeSet::from([("a".into(), "b".into())]);
        }
        let experiment =
            experiments(&sample, &self.resource, &sample.nodes, self.longest_fault)?.remove(0);
        experiment.check_access(&self.client).await?;
        experiment.dry_run(&self.client).await?;
        let pods = self.client.pods_of(&self.resource).await?;
        ensure!(
            experiment.kind() != "IOChaos" || pods.is_empty() || pods.iter().any(has_volume),
            "the members have no volume at {VOLUME_PATH}"
        );
        if experiment.kind() != "PodChaos" {
            self.check_daemon(experiment.kind(), &pods).await?;
        }
        Ok(())
    }

    async fn inject(&self, fault: &Fault) -> Result<Box<dyn ActiveFault>> {
        if let Some(injector) = self.resource_injector(fault) {
            return injector.inject(fault).await;
        }
        let before = self.containers().await?;
        let members: Vec<_> = before.keys().cloned().collect();
        let mut injection = Injection {
            experiments: experiments(fault, &self.resource, &members, self.longest_fault)?,
            injector: self.clone(),
            fault: fault.clone(),
            before,
        };
        if let Err(error) = injection.start().await {
            return Err(match injection.remove().await {
                Ok(()) => error,
                Err(removal) => error.context(removal),
            });
        }
        Ok(Box::new(injection))
    }
}

fn has_volume(pod: &Value) -> bool {
    let mut mounts = main_container(pod)["volumeMounts"]
        .as_array()
        .into_iter()
        .flatten();
    mounts.any(|mount| mount["mountPath"] == VOLUME_PATH)
}

/// The Chaos Mesh objects of one fault.
struct Injection {
    injector: ChaosMeshInjector,
    fault: Fault,
    experiments: Vec<Experiment>,
    /// The containers that ran before the fault.
    before: BTreeMap<String, Option<String>>,
}

impl Injection {
    async fn start(&self) -> Result<()> {
        let (client, started) = (&self.injector.client, Instant::now());
        for experiment in &self.experiments {
            experiment.create(client).await?;
        }
        try_join_all(self.experiments.iter().map(|it| it.await_injection(client))).await?;
        // Chaos Mesh has only changed the pods. A short fault could end before the kubelet acts.
        while matches!(
            self.fault.action,
            FaultAction::Pause | FaultAction::Terminate
        ) && started.elapsed() < INJECTION_TIMEOUT
            && self.count_victims().await?.1 > 0
        {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Of the victims' containers that ran before the fault, how many are gone and how many run.
    async fn count_victims(&self) -> Result<(usize, usize)> {
        let now = self.injector.containers().await?;
        let victims = self
            .before
            .iter()
            .filter(|(pod, id)| id.is_some() && self.fault.nodes.contains(pod));
        let running = victims
            .clone()
            .filter(|(pod, id)| now.get(*pod) == Some(*id))
            .count();
        Ok((victims.count() - running, running))
    }

    /// Pod faults are measured on the pods. The others leave no trace in the Kubernetes API except
    /// chaos-daemon's confirmation for each pod, which must still stand when the fault ends.
    async fn measure(&self) -> Result<Effect> {
        let (pods, what) = match self.fault.action {
            FaultAction::Kill | FaultAction::Terminate => {
                (self.count_victims().await?.0, "pod-kill deleted")
            }
            FaultAction::Pause => (
                self.count_victims().await?.0,
                "pod-failure terminated the container of",
            ),
            _ => {
                let mut pods = 0;
                for experiment in &self.experiments {
                    let object = self.injector.client.list(&experiment.query()).await?.pop();
                    match object.filter(is_injected) {
                        Some(object) => pods += victims(&object).len(),
                        None => return Ok(None),
                    }
                }
                (pods, "chaos-daemon confirmed the injection into")
            }
        };
        let plural = if pods == 1 { "" } else { "s" };
        Ok((pods > 0).then(|| format!("{what} {pods} pod{plural}")))
    }

    async fn remove(&mut self) -> Result<()> {
        let removals = join_all(
            self.experiments
                .iter()
                .map(|it| it.remove(&self.injector.client)),
        )
        .await;
        self.experiments.clear();
        removals.into_iter().collect()
    }
}

#[async_trait]
impl ActiveFault for Injection {
    async fn heal(mut self: Box<Self>) -> Result<Effect> {
        let effect = self.measure().await;
        self.remove().await?;
        effect
    }
}

impl Drop for Injection {
    /// If the process exits before the removal, `spec.duration` ends the fault.
    fn drop(&mut self) {
        let Ok(runtime) = Handle::try_current() else {
            return;
        };
        for experiment in self.experiments.drain(..) {
            let client = self.injector.client.clone();
            runtime.spawn(async move {
                if let Err(error) = experiment.remove(&client).await {
                    client.warn(&error.to_string());
                }
            });
        }
    }
}
