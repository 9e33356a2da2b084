//! Polls the objects that a resource names. The operator may not list or watch Secrets, and
//! watches only its own ConfigMaps.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Secret;
use kube::api::{ApiResource, DynamicObject, PostParams};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Api, Client};
use quorate_engine::HostError;
use quorate_plan::DependencyKey;
use serde_json::{Value, json};

use crate::apply::{Applier, failure};
use crate::certificates::is_cert_manager_missing;

const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// For the binding that each store publishes, so that idle stores cause almost no requests.
const PUBLISHED_POLL_INTERVAL: Duration = Duration::from_mins(5);
const MISSING_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The cache of a kind whose CRD is missing never syncs.
const SYNC_TIMEOUT: Duration = Duration::from_secs(1);

/// Where the dependencies of one resource are read.
pub(crate) struct Source<'a> {
    pub client: &'a Client,
    pub resources: &'a BTreeMap<String, (Store<DynamicObject>, ApiResource)>,
    pub namespace: &'a str,
}

impl Source<'_> {
    async fn fetch(&self, key: &DependencyKey) -> Result<Option<Value>, HostError> {
        let DependencyKey { plural, name } = key;
        match *plural {
            "secrets" => {
                let secret = self.secrets().get_opt(name).await;
                let secret = secret.map_err(|error| failure(&format!("Secret {name}"), error))?;
                Ok(secret.map(|it| json!(it)))
            }
            "certificates" if is_cert_manager_missing(self.client).await => Ok(None),
            "certificates" => {
                let version = json!({ "apiVersion": "cert-manager.io/v1" });
                Applier::new(self.client, self.namespace, &version, "Certificate", name)
                    .read()
                    .await
            }
            "configmaps" => {
                let version = json!({ "apiVersion": "v1" });
                Applier::new(self.client, self.namespace, &version, "ConfigMap", name)
                    .read()
                    .await
            }
            _ => {
                let (store, api) = &self.resources[*plural];
                let _ = tokio::time::timeout(SYNC_TIMEOUT, store.wait_until_ready()).await;
                let at = ObjectRef::new_with(name, api.clone()).within(self.namespace);
                Ok(store.get(&at).map(|it| json!(*it)))
            }
        }
    }

    fn secrets(&self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), self.namespace)
    }
}

struct Entry {
    object: Option<Value>,
    read_at: Instant,
    /// Whether the current reconcile has asked for it.
    is_used: bool,
    is_outdated: bool,
}

/// The dependencies of one resource, as they were last read.
#[derive(Default)]
pub(crate) struct DependencyPoller {
    entries: BTreeMap<DependencyKey, Entry>,
    /// The binding that the resource publishes.
    pub published: Option<DependencyKey>,
}

impl DependencyPoller {
    pub async fn read(
        &mut self,
        source: &Source<'_>,
        key: &DependencyKey,
    ) -> Result<Option<Value>, HostError> {
        if self.is_due(source, key) {
            self.record(key.clone(), source.fetch(key).await?);
        }
        let entry = self.entries.get_mut(key).expect("it was read");
        entry.is_used = true;
        Ok(entry.object.clone())
    }

    /// Reads again what is due. A failed read counts as a change.
    pub async fn has_changed(&mut self, source: &Source<'_>) -> bool {
        let due: Vec<_> = self
            .entries
            .keys()
            .filter(|key| self.is_due(source, key))
            .cloned()
            .collect();
        for key in due {
            let Ok(object) = source.fetch(&key).await else {
                return true;
            };
            let is_same = object == self.entries[&key].object;
            self.record(key, object);
            if !is_same {
                return true;
            }
        }
        false
    }

    pub async fn write_secret(
        &mut self,
        source: &Source<'_>,
        secret: &Secret,
    ) -> Result<Value, HostError> {
        let name = secret.metadata.name.as_deref().expect("it has a name");
        // After a conflict, the retry must not use the same copy.
        self.forget(name);
        let (api, params) = (source.secrets(), PostParams::default());
        let stored = match secret.metadata.resource_version {
            None => api.create(&params, secret).await,
            Some(_) => api.replace(name, &params, secret).await,
        };
        let stored = json!(stored.map_err(|error| failure(&format!("Secret {name}"), error))?);
        self.record(DependencyKey::secret(name), Some(stored.clone()));
        Ok(stored)
    }

    /// Makes the next read of any object with this name a fresh one.
    pub fn forget(&mut self, name: &str) {
        self.entries.retain(|key, _| key.name != name);
    }

    /// Stops polling what the reconcile did not ask for.
    pub fn end_reconcile(&mut self) {
        self.entries
            .retain(|_, entry| std::mem::take(&mut entry.is_used));
    }

    fn record(&mut self, key: DependencyKey, object: Option<Value>) {
        // A binding must not combine a resource's new status with its old overlap Secret.
        if let Some(overlap) = object.as_ref().map(|it| &it["status"]["overlap"])
            && let Some(secret) = overlap["secretName"].as_str()
            && let Some(Entry {
                object: Some(before),
                ..
            }) = self.entries.get(&key)
            && before["status"]["overlap"] != *overlap
            && let Some(entry) = self.entries.get_mut(&DependencyKey::secret(secret))
        {
            entry.is_outdated = true;
        }
        self.entries.insert(
            key,
            Entry {
                object,
                read_at: Instant::now(),
                is_used: true,
                is_outdated: false,
            },
        );
    }

    fn is_due(&self, source: &Source<'_>, key: &DependencyKey) -> bool {
        let Some(entry) = self.entries.get(key) else {
            return true;
        };
        let interval = match entry.object {
            _ if source.resources.contains_key(key.plural) => Duration::ZERO,
            None => MISSING_POLL_INTERVAL,
            Some(_) if self.published.as_ref() == Some(key) => PUBLISHED_POLL_INTERVAL,
            Some(_) => POLL_INTERVAL,
        };
        entry.is_outdated || entry.read_at.elapsed() >= interval
    }
}
