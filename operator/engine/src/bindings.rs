//! Reads the dependencies of a resource, and keeps its Service Binding Secrets current.

use k8s_openapi::api::core::v1::Secret;
use quorate_api::Status;
use quorate_plan::{
    Action, AnyDesired, AnyKind, Dependencies, DependencyKey, DependencyReader, Observed,
    OverlapReport, SecretChanges, running, with_inherited,
};
use serde_json::Value;

use crate::{Host, HostError, Snapshot};

/// Fills in `observed.dependencies` until `derive` asks for no more, and returns its result.
pub(crate) async fn read<H: Host, T>(
    host: &mut H,
    observed: &mut Observed,
    derive: impl Fn(&Observed, &mut DependencyReader<'_>) -> T,
) -> Result<T, HostError> {
    loop {
        let mut reader = observed.dependencies.reader();
        let derived = derive(observed, &mut reader);
        let unread = reader.unread;
        if unread.is_empty() {
            return Ok(derived);
        }
        for key in unread {
            let object = host.read(&key).await?;
            observed.dependencies.0.insert(key, object);
        }
    }
}

/// Reads the dependencies, and returns the binding Secrets that follow from them.
pub(crate) async fn changes<H: Host>(
    host: &mut H,
    desired: &dyn AnyDesired,
    observed: &mut Observed,
) -> Result<SecretChanges, HostError> {
    read(host, observed, |observed, reader| {
        desired.binding_secrets(observed, reader)
    })
    .await
}

/// Makes the changes, and records them in `dependencies`.
pub(crate) async fn write<H: Host>(
    host: &mut H,
    desired: &dyn AnyDesired,
    changes: SecretChanges,
    dependencies: &mut Dependencies,
) -> Result<(), HostError> {
    let is_owned = |live: &Value| {
        let mut owners = live["metadata"]["ownerReferences"]
            .as_array()
            .into_iter()
            .flatten();
        owners.any(|owner| owner["uid"].as_str() == desired.metadata().uid.as_deref())
    };
    for wanted in changes.wanted {
        let key = DependencyKey::secret(wanted.metadata.name.as_deref().expect("it has a name"));
        let stored = match host.read(&key).await? {
            None => host.write_secret(&wanted).await?,
            Some(live) if !is_owned(&live) => {
                return Err(HostError::NotOwned(format!("Secret {}", key.name)));
            }
            Some(stored) => {
                let live: Secret =
                    serde_json::from_value(stored.clone()).expect("the host stores valid Secrets");
                let updated = Secret {
                    metadata: with_inherited(live.metadata.clone(), &wanted.metadata),
                    data: wanted.data,
                    ..live.clone()
                };
                if updated == live {
                    stored
                } else {
                    host.write_secret(&updated).await?
                }
            }
        };
        dependencies.0.insert(key, Some(stored));
    }
    for name in changes.unused {
        let live = dependencies
            .0
            .get_mut(&DependencyKey::secret(&name))
            .expect("it was read");
        if let Some(live) = live.as_ref().filter(|live| is_owned(live)) {
            let uid = live["metadata"]["uid"].as_str().unwrap_or_default().into();
            host.run_action(&Action::DeleteObject {
                api_version: "v1".into(),
                kind: "Secret",
                name,
                uid,
            })
            .await?;
        }
        *live = None;
    }
    Ok(())
}

/// Takes the next step of a change of credentials.
pub(crate) async fn advance_overlap<H: Host>(
    host: &mut H,
    desired: &dyn AnyDesired,
    observed: &mut Observed,
) -> Result<Option<OverlapReport>, HostError> {
    let now = host.now();
    let step = read(host, observed, |observed, reader| {
        desired.overlap(observed, reader, now)
    });
    let Some(step) = step.await? else {
        return Ok(None);
    };
    if let Some(event) = &step.event {
        // Events are best effort.
        let _ = host.emit(event).await;
    }
    write(host, desired, step.changes, &mut observed.dependencies).await?;
    Ok(Some(step.report))
}

/// Publishes the binding of a resource with members. `dependencies` are those of its overlap.
pub(crate) async fn publish<H: Host>(
    host: &mut H,
    desired: &dyn AnyDesired,
    mut dependencies: Dependencies,
) -> Result<(), HostError> {
    // This reconcile may have generated a token since.
    dependencies.0.retain(|_, object| object.is_some());
    let mut observed = Observed {
        dependencies,
        ..Observed::default()
    };
    let changes = changes(host, desired, &mut observed).await?;
    write(host, desired, changes, &mut observed.dependencies).await
}

/// Keeps the bindings of an invalid or paused resource current, by the spec that it runs. Returns
/// whether an overlap is in progress.
pub(crate) async fn maintain<H: Host>(
    host: &mut H,
    kind: &dyn AnyKind,
    seen: &Snapshot,
    status: &mut Status,
) -> Result<bool, HostError> {
    let resource = &seen.resource;
    if quorate_plan::applied_spec(resource).is_none()
        || !resource["metadata"]["deletionTimestamp"].is_null()
        || !kind.has_members() && resource["spec"]["paused"] == true
    {
        return Ok(false);
    }
    let Ok(desired) = kind.validate(&running(resource), &host.env()) else {
        return Ok(false);
    };
    let mut observed = seen.observed.clone();
    if let Some(report) = advance_overlap(host, &*desired, &mut observed).await? {
        let is_in_progress = report.is_in_progress();
        report.write_to(status, host.now());
        publish(host, &*desired, observed.dependencies).await?;
        return Ok(is_in_progress);
    }
    // An application reads its bindings only at its start, so its pods must roll.
    let changes = changes(host, &*desired, &mut observed).await?;
    write(host, &*desired, changes, &mut observed.dependencies).await?;
    let mut decision = desired.decide(&observed, host.now());
    status.uses = std::mem::take(&mut decision.status.common().uses);
    let mut result = Ok(false);
    if let Some(stage) = &decision.stage {
        for object in desired.build_observed(stage, &observed) {
            match host.apply(object).await {
                Ok(_) => {}
                Err(error @ HostError::DriftUnchecked(_)) => result = Err(error),
                Err(error) => return Err(error),
            }
        }
    }
    result
}
