//! Backups and certificate renewal of a resource whose spec is invalid. They follow the last applied spec.

use kube::core::ObjectMeta;
use quorate_api::{BackupStatus, ConditionType, Revisions, Status, condition, remove_condition};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::pool::build::with_current_backup_file;
use crate::pool::{Backups, ManagedCertificate, Pool, Reason};
use crate::{ADOPT_CLAIMS, Action, Event, Object, Observed};

/// What one reconcile does for an invalid resource. It changes no StatefulSet and restarts no member.
#[derive(Debug, Default)]
pub struct Maintenance {
    /// The certificates to renew when that is due.
    pub certificates: Vec<ManagedCertificate>,
    /// The ConfigMaps whose backup file has changed.
    pub config_maps: Vec<Object>,
    /// Backup requests.
    pub actions: Vec<Action>,
    /// Events to emit.
    pub events: Vec<Event>,
    /// The new `status.backup`, if the resource has backups.
    pub backup: Option<BackupStatus>,
    /// The status after the check for lost volumes.
    pub(crate) status: Option<Status>,
}

impl Maintenance {
    /// Writes `data` and the condition `DataReset`.
    pub fn report_reset(&self, status: &mut Status) {
        let Some(checked) = &self.status else { return };
        status.data.clone_from(&checked.data);
        let reset = condition(&checked.conditions, ConditionType::DataReset);
        remove_condition(&mut status.conditions, ConditionType::DataReset);
        status.conditions.extend(reset.cloned());
    }

    /// Advances the backups of the last applied spec.
    pub(crate) fn advance_backups(
        &mut self,
        backups: &Backups<'_>,
        meta: &ObjectMeta,
        has_served: bool,
        pools: &[Pool],
        observed: &Observed,
    ) {
        let status = self.backup.get_or_insert_default();
        if observed.unobserved_writes.is_empty() {
            let step = backups.advance(meta, has_served, status);
            self.actions.extend(step.actions);
            self.events.extend(step.events);
            let pools = pools.iter();
            self.config_maps = pools
                .filter_map(|pool| with_current_backup_file(pool, &observed.objects))
                .collect();
        }
    }
}

/// The resource from which bindings are derived: it has the last applied spec, if there is one.
#[must_use]
pub fn running(resource: &Value) -> Value {
    const CAP: &str = "clientOverlapSeconds";
    let Some(mut running) = last_applied::<Value>(resource) else {
        return resource.clone();
    };
    // A leaked password must be revocable while the resource is invalid or paused.
    if let Some(spec) = running["spec"].as_object_mut() {
        spec.remove(CAP);
        spec.extend(
            resource["spec"]
                .get(CAP)
                .map(|it| (CAP.to_owned(), it.clone())),
        );
    }
    running
}

/// The spec of the members' pod template, which after a rollback is the stable one.
pub(crate) fn running_spec(resource: &Value) -> Value {
    let status = &resource["status"];
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let is_rolled_back = conditions.any(|it| it["reason"] == Reason::ROLLED_BACK.name())
        // The conditions of a held or invalid resource have that reason instead.
        || status["rollout"]["progress"]["phase"] == "RolledBack";
    let stable = Revisions::json(status)["stableSpec"]
        .as_str()
        .filter(|_| is_rolled_back);
    stable
        .and_then(|spec| crate::recorded_spec::parse(resource, spec))
        .unwrap_or_else(|| running(resource)["spec"].take())
}

/// The spec that the members run, as JSON text.
pub fn applied_spec(resource: &Value) -> Option<&str> {
    let revisions = Revisions::json(&resource["status"]);
    let applied = revisions["appliedSpec"].as_str();
    applied.or(revisions["stableSpec"].as_str())
}

/// The resource with the spec that its members run.
pub(crate) fn last_applied<R: DeserializeOwned>(resource: &Value) -> Option<R> {
    let spec = crate::recorded_spec::parse(resource, applied_spec(resource)?)?;
    let mut resource = resource.clone();
    resource["spec"] = spec;
    // This annotation is validated too, and may be what is invalid.
    if let Some(annotations) = resource["metadata"]["annotations"].as_object_mut() {
        annotations.remove(ADOPT_CLAIMS);
    }
    serde::Deserialize::deserialize(&resource).ok()
}

/// Whether the status says that the current spec is invalid or held.
pub(crate) fn is_reported_invalid(resource: &Value) -> bool {
    let mut conditions = resource["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    conditions.any(|it| {
        [Reason::INVALID_SPEC, Reason::CONSENT_REQUIRED]
            .iter()
            .any(|reason| it["reason"] == reason.name())
            && it["observedGeneration"] == resource["metadata"]["generation"]
    })
}
