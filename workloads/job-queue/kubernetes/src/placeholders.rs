//! Placeholder Pods. A pending `image` job has no Pod, and node autoscalers act only on Pods that
//! are `Unschedulable`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kube::Error;
use quorate_job_queue_core::pods::{Placeholder, PodLaunch, PodSync, Refusal};

use crate::context::Context;
use crate::creation::created;
use crate::manifests::{Binding, PodTemplate};
use crate::names::pod_name;
use crate::observation::OwnPods;
use crate::rights::{Right, Rights};
use crate::writes::Condition;

/// Placeholders must not delay the Pods that can run.
const MAX_WRITES_PER_PASS: usize = 8;
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Longer than the longest delay after which a refused job tries again.
const YIELD_TIME: Duration = Duration::from_secs(90);
const MESSAGE: &str = "no node has room for this job; `kubectl quorate jobs explain` says why";

#[derive(Default)]
pub(crate) struct Placeholders {
    /// When a placeholder was last refused, by namespace.
    refused: BTreeMap<String, Instant>,
    /// When a real Pod was last refused, by namespace.
    yielded: BTreeMap<String, Instant>,
}

impl Placeholders {
    /// Frees the ResourceQuota that the namespace's placeholders hold.
    pub fn yield_quota(&mut self, namespace: &str) {
        self.yielded.insert(namespace.into(), Instant::now());
    }

    pub fn is_wanted(&self, placeholder: &Placeholder, rights: &Rights) -> bool {
        let namespace = &placeholder.namespace;
        rights.has(namespace, Right::PodStatus)
            && self
                .yielded
                .get(namespace)
                .is_none_or(|at| at.elapsed() > YIELD_TIME)
    }

    /// Creates and marks the Pods.
    pub async fn reconcile(
        &mut self,
        context: &Context<'_>,
        wanted: &[Placeholder],
        own: &OwnPods<'_>,
        sync: &mut PodSync,
    ) -> Result<(), Error> {
        self.refused.retain(|_, at| at.elapsed() < RETRY_DELAY);
        let mut writes = 0;
        for placeholder in wanted {
            let namespace = &placeholder.namespace;
            for id in placeholder.ids() {
                if writes == MAX_WRITES_PER_PASS {
                    return Ok(());
                }
                if let Some(pod) =
                    own.get(&(namespace.clone(), pod_name(&context.config.cluster, id)))
                {
                    sync.created
                        .extend((id.rank == 0).then(|| (id, created(pod))));
                    let condition = Condition::not_scheduled("Unschedulable", MESSAGE);
                    writes += usize::from(!condition.is_on(pod));
                    condition.set(context.client, pod).await?;
                } else if !self.refused.contains_key(namespace) {
                    writes += 1;
                    let launch = PodLaunch {
                        spec: placeholder.spec.clone(),
                        env: placeholder.spec.env.clone(),
                        ..PodLaunch::default()
                    };
                    let mut template = PodTemplate::new(
                        context.config,
                        id,
                        namespace,
                        &launch,
                        Binding::Placeholder,
                    );
                    match context.create(&mut template).await? {
                        Ok(_) => {}
                        Err(Refusal::Temporary(_)) => {
                            _ = self.refused.insert(namespace.clone(), Instant::now())
                        }
                        Err(refusal) => sync.refused.push((id, refusal)),
                    }
                }
            }
        }
        Ok(())
    }
}
