//! A held resource: its manifest lacks a [consent](crate::Impact), so the operator reconciles the
//! spec that the members run.
//!
//! Repairs, backups, certificates and bindings go on. No member restarts for a change: the pod
//! templates stay the live ones, even if this operator would build others from the same spec.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::{ConditionType, Status, condition, remove_condition, set_condition};
use serde_json::Value;

use crate::lost_status::{DEFAULTS, is_marked};
use crate::pool::{Pool, ReasonMessage};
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

    /// The cause for `Degraded`.
    pub fn warning(&self) -> ReasonMessage {
        (Reason::CONSENT_REQUIRED, self.message.clone())
    }

    /// Reports the hold in a decided status. Returns an event if `stored` does not have it yet.
    pub fn report(&self, status: &mut Status, stored: &Status, now: Timestamp) -> Option<Event> {
        let reason = Reason::CONSENT_REQUIRED;
        // An interrupted rollout or rollback continues from here.
        status.rollout.clone_from(&stored.rollout);
        let mut conditions = status.conditions.iter_mut();
        let type_ = ConditionType::Ready;
        if let Some(ready) = conditions.find(|it| it.type_ == type_.as_ref() && it.status == "True")
        {
            ready.reason = reason.name().into();
        }
        // Without `Stalled`, deployment tools would take `Ready` to mean that the spec was applied.
        let type_ = ConditionType::Stalled;
        let before = condition(&stored.conditions, type_);
        remove_condition(&mut status.conditions, type_);
        // The decision has dropped the stored condition, and with it the time of the transition.
        status.conditions.extend(before.cloned());
        set_condition(
            &mut status.conditions,
            type_,
            true,
            reason.name(),
            &self.message,
            status.observed_generation,
            Time(now),
        );
        before
            .is_none_or(|it| it.message != self.message)
            .then(|| Event {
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
