//! A held resource: its manifest lacks a [consent](crate::Impact), so the operator reconciles the
//! spec that the members run.
//!
//! Repairs, backups, certificates and bindings go on. No member restarts for a change: the pod
//! templates stay the live ones, even if this operator would build others from the same spec.

use quorate_api::{ConditionType, Status};
use serde_json::Value;

use crate::health::{Health, Rank, Readiness};
use crate::lost_status::{DEFAULTS, is_marked};
use crate::pool::Pool;
use crate::{Event, Invalid, Object, Objects, Observed, Prepared, Reason, TEMPLATE_DIGEST, impact};

/// Why a resource is held.
#[derive(Clone, Debug)]
pub(crate) struct Hold {
    /// What the manifest lacks, with the lines to add.
    pub message: String,
}

impl Hold {
    pub fn new(errors: &[Invalid]) -> Self {
        let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
        let message = format!(
            "the pods stay as they are until the manifest is completed: {}",
            errors.join("; ")
        );
        Self { message }
    }

    /// Reports the hold. Returns an event if the stored status does not have it yet.
    pub fn report(&self, health: &mut Health) -> Option<Event> {
        let reason = Reason::CONSENT_REQUIRED;
        if let Readiness::Ready(summary) = &mut health.readiness {
            summary.0 = reason;
        }
        let cause = (reason, self.message.clone());
        health.add(Rank::Warning, [cause.clone()]);
        // Without `Stalled`, deployment tools would take `Ready` to mean that the spec was applied.
        health.stalled = Some(cause);
        let is_known = health.was_reported(ConditionType::Stalled, &self.message);
        (!is_known).then(|| Event {
            warning: true,
            reason,
            message: self.message.clone(),
        })
    }
}

/// The resource with the spec that its members run. The user can still pause it.
pub(crate) fn running_resource(resource: &Value) -> Value {
    let mut running = impact::in_effect(resource);
    running["spec"]["paused"] = (resource["spec"]["paused"] == true).into();
    running
}

/// Keeps the pools from rolling out. An omitted image would otherwise follow the operator's.
pub(crate) fn hold_pools(pools: &mut [Pool], stored: &Status) {
    let specified = pools[0].release.clone();
    for pool in pools {
        pool.is_held = true;
        pool.rollout_plan = None;
        if let Some(stable) = stored.stable.as_ref().filter(|_| pool.release == specified) {
            pool.common.release = stable.clone();
        }
    }
}

/// Gives each StatefulSet that exists its live pod template.
pub(crate) fn with_live_templates(
    mut objects: Objects<Prepared>,
    observed: &Observed,
) -> Objects<Prepared> {
    for object in objects.iter_mut() {
        let live = observed.stateful_sets.get(object.name());
        if let Object::StatefulSet(set) = object
            && let Some(live) = live
            && let Some((spec, live_spec)) = set.spec.as_mut().zip(live.spec.as_ref())
        {
            spec.template = live_spec.template.clone();
            // The digest is that of the template as it was built, without the API server's defaults.
            let digest = live.metadata.annotations.as_ref();
            let digest = digest.and_then(|it| it.get(TEMPLATE_DIGEST)).cloned();
            let annotations = set.metadata.annotations.get_or_insert_default();
            annotations.insert(TEMPLATE_DIGEST.into(), digest.unwrap_or_default());
            if !is_marked(&live.metadata) {
                annotations.remove(DEFAULTS.0);
            }
        }
    }
    objects
}
