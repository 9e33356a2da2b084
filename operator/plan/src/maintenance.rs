//! Backups and certificate renewal of a resource whose spec is invalid. They follow the last applied spec.

use jiff::Timestamp;
use kube::core::Resource;
use kube::core::object::HasStatus;
use quorate_api::BackupStatus;
use serde_json::Value;

use crate::pool::build::with_current_backup_file;
use crate::pool::{Backups, ManagedCertificate, Reason};
use crate::{ADOPT_CLAIMS, Action, Desired, Env, Event, Kind, KindStatus, Object, Observed};

/// What one reconcile does for an invalid resource. It changes no StatefulSet and restarts no member.
#[derive(Debug, Default)]
pub struct Maintenance {
    /// The certificate to renew when that is due.
    pub certificate: Option<ManagedCertificate>,
    /// The ConfigMaps whose backup file has changed.
    pub config_maps: Vec<Object>,
    /// Backup requests.
    pub actions: Vec<Action>,
    /// Events to emit.
    pub events: Vec<Event>,
    /// The new `status.backup`, if the resource has backups.
    pub backup: Option<BackupStatus>,
}

impl Maintenance {
    pub(crate) fn of<K: Kind>(
        resource: &Value,
        env: &Env,
        observed: &Observed,
        now: Timestamp,
    ) -> Option<Self> {
        if resource["spec"]["paused"] == true
            || !resource["metadata"]["deletionTimestamp"].is_null()
        {
            return None;
        }
        let desired = Desired::<K>::of(last_applied::<K>(resource)?, env).ok()?;
        let mut this = Self {
            certificate: ManagedCertificate::of(&desired.pools, env),
            ..Self::default()
        };
        let mut status = desired.resource.status()?.clone();
        let has_served = status.has_served();
        if let Some((backups, status)) = Backups::of(&desired, observed, now).zip(status.backup()) {
            let status = this.backup.insert(status.take().unwrap_or_default());
            if observed.unobserved_writes.is_empty() {
                let step = backups.advance(desired.resource.meta(), has_served, status);
                (this.actions, this.events) = (step.actions, step.events);
                let pools = desired.pools.iter();
                this.config_maps = pools
                    .filter_map(|pool| with_current_backup_file(pool, &observed.objects))
                    .collect();
            }
        }
        Some(this)
    }
}

/// The resource with the spec that its members run.
pub(crate) fn last_applied<K: Kind>(resource: &Value) -> Option<K::Resource> {
    let status = &resource["status"];
    let spec = status["appliedSpec"]
        .as_str()
        .or(status["stableSpec"].as_str())?;
    let mut resource = resource.clone();
    resource["spec"] = serde_json::from_str(spec).ok()?;
    // This annotation is validated too, and may be what is invalid.
    if let Some(annotations) = resource["metadata"]["annotations"].as_object_mut() {
        annotations.remove(ADOPT_CLAIMS);
    }
    serde::Deserialize::deserialize(&resource).ok()
}

/// Whether the status says that the current spec is invalid.
pub(crate) fn is_reported_invalid(resource: &Value) -> bool {
    let mut conditions = resource["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    conditions.any(|it| {
        it["reason"] == Reason::INVALID_SPEC.0
            && it["observedGeneration"] == resource["metadata"]["generation"]
    })
}
