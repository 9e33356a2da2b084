//! Causes for `Degraded` that lie outside the members and leave the resource Ready: backups that keep failing, objects that a
//! restarted pod would lack, and a load balancer without an address.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::BackupStatus;

use crate::pool::{BACKUP_RETRY_DELAY, ReasonMessage};
use crate::wait::LONG_TIMEOUT;
use crate::{Env, Object, Observed, Platform, Reason};

const BACKUP_FAILS: &str = "the scheduled backup fails, and is retried every minute: ";

pub(crate) fn missing_object(observed: &Observed) -> Option<ReasonMessage> {
    let (kind, name) = observed.missing_objects.first()?;
    let message = format!("the {kind} {name} does not exist, so no pod can start again. Create it");
    Some((Reason::DEPENDENCY_UNAVAILABLE, message))
}

/// A Service of type LoadBalancer that has had no address for long.
pub(crate) fn pending_load_balancer(
    observed: &Observed,
    env: &Env,
    now: Timestamp,
) -> Option<ReasonMessage> {
    if env.platform == Platform::Local {
        return None;
    }
    let name = observed.objects.iter().find_map(|object| match object {
        Object::Service(service) if now >= pending_since(service)? + LONG_TIMEOUT => {
            Some(object.name())
        }
        _ => None,
    })?;
    let message = format!(
        "the Service {name} is of type LoadBalancer and has no address, so clients outside the cluster cannot connect. \
         `kubectl describe service {name}` shows the errors of the load balancer's controller, if the cluster has one"
    );
    Some((Reason::NO_EXTERNAL_ADDRESS, message))
}

/// The last edit of a load balancer's Service, which may have changed its type. `None` if it has an address.
fn pending_since(service: &Service) -> Option<Timestamp> {
    let type_ = service.spec.as_ref()?.type_.as_deref()?;
    let status = service.status.as_ref();
    let ingress = status.and_then(|it| it.load_balancer.as_ref()?.ingress.as_ref());
    if type_ != "LoadBalancer" || ingress.is_some_and(|it| !it.is_empty()) {
        return None;
    }
    let edits = service.metadata.managed_fields.iter().flatten();
    let edits = edits.filter(|it| it.subresource.is_none());
    let times = edits.filter_map(|it| it.time.as_ref());
    let times = times.chain(&service.metadata.creation_timestamp);
    times.map(|it| it.0).max()
}

/// The error of the backup that has been due since `due` (in Unix seconds), once a retry has failed too.
pub(crate) fn failing_backup(status: &BackupStatus, due: i64) -> Option<ReasonMessage> {
    let is_retry =
        |start: &Time| start.0.as_second() >= due.saturating_add(BACKUP_RETRY_DELAY.as_secs());
    let retry = status.scheduled.as_ref();
    let retry = retry.filter(|it| is_retry(&it.start_time))?;
    let error = match &retry.error {
        Some(error) => error.as_str(),
        None if retry.completion_time.is_some() => return None,
        None => status.previous_error.as_deref()?,
    };
    Some((Reason::BACKUP_FAILED, format!("{BACKUP_FAILS}{error}")))
}
