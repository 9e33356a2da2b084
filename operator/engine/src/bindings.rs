//! Reads the dependencies of a resource, and keeps its Service Binding Secrets current.

use k8s_openapi::api::core::v1::Secret;
use quorate_plan::{Action, AnyDesired, Dependencies, DependencyKey, Observed, SecretChanges};
use serde_json::{Value, json};

use crate::{Host, HostError};

/// Fills in `observed.dependencies`, and returns the Secrets that follow from them.
pub(crate) async fn read<H: Host>(
    host: &mut H,
    desired: &dyn AnyDesired,
    observed: &mut Observed,
) -> Result<SecretChanges, HostError> {
    loop {
        let mut reader = observed.dependencies.reader();
        let changes = desired.binding_secrets(observed, &mut reader);
        let unread = reader.unread;
        if unread.is_empty() {
            return Ok(changes);
        }
        for key in unread {
            let object = host.read(&key).await?;
            observed.dependencies.0.insert(key, object);
        }
    }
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
            Some(live) if live["data"] == json!(wanted.data) => live,
            Some(live) => {
                let live = serde_json::from_value(live).expect("the host stores valid Secrets");
                host.write_secret(&Secret {
                    data: wanted.data,
                    ..live
                })
                .await?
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

/// Publishes the binding of a resource with members.
pub(crate) async fn publish<H: Host>(
    host: &mut H,
    desired: &dyn AnyDesired,
) -> Result<(), HostError> {
    let mut observed = Observed::default();
    let changes = read(host, desired, &mut observed).await?;
    write(host, desired, changes, &mut observed.dependencies).await
}
