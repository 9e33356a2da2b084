//! A cache of the pods that other NetworkPolicies than the operator's isolate.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use futures::{Stream, StreamExt};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::Event;
use kube::{Api, ResourceExt};
use quorate_plan::isolating_selector;
use tokio::sync::watch;

use crate::caches::watcher_config;
use crate::watch_health::WatchHealth;

/// The name of the watch, which differs from that of the operator's own policies.
pub(crate) const WATCH: &str = "the namespaces' networkpolicies";

/// The resource version and the pod selector of each policy, by namespace and name.
type Selectors = BTreeMap<String, BTreeMap<String, (Option<String>, LabelSelector)>>;

/// It holds `None` until the first list is complete.
#[derive(Clone, Debug, Default)]
pub(crate) struct ForeignPolicies(watch::Sender<Option<Selectors>>);

impl ForeignPolicies {
    /// Updates the cache while the returned stream is polled.
    pub fn watch(
        &self,
        api: Api<NetworkPolicy>,
        health: &WatchHealth,
    ) -> impl Stream<Item = ()> + Send + use<> {
        let config = watcher_config().labels("app.kubernetes.io/managed-by!=quorate");
        let events = health.watch_as(WATCH.into(), api, config).default_backoff();
        let cache = self.clone();
        let mut listed = Selectors::new();
        events.map(move |event| match event {
            Ok(event) => cache.update(event, &mut listed),
            Err(error) => tracing::warn!(%error, "cannot watch NetworkPolicies; retrying"),
        })
    }

    pub async fn wait_until_synced(&self) {
        let mut receiver = self.0.subscribe();
        let is_synced = receiver.wait_for(Option::is_some).await.is_ok();
        assert!(is_synced, "this cache holds the sender");
    }

    /// See [`quorate_plan::Observed::isolating_selectors`].
    pub fn selectors(&self, namespace: &str) -> Option<Vec<LabelSelector>> {
        let all = self.0.borrow();
        let policies = all.as_ref()?.get(namespace).into_iter().flatten();
        Some(policies.map(|(_, (_, it))| it.clone()).collect())
    }

    /// Hashes the names and versions of a namespace's policies.
    pub fn hash_versions(&self, namespace: &str, hasher: &mut impl Hasher) {
        let all = self.0.borrow();
        for (name, (version, _)) in all.iter().filter_map(|it| it.get(namespace)).flatten() {
            (name, version).hash(hasher);
        }
    }

    fn update(&self, event: Event<NetworkPolicy>, listed: &mut Selectors) {
        let (policy, selector) = match event {
            Event::Init => return listed.clear(),
            Event::InitApply(policy) => return set(listed, &policy, isolating_selector(&policy)),
            Event::InitDone => return drop(self.0.send_replace(Some(std::mem::take(listed)))),
            Event::Apply(policy) => {
                let selector = isolating_selector(&policy);
                (policy, selector)
            }
            Event::Delete(policy) => (policy, None),
        };
        self.0
            .send_modify(|all| set(all.get_or_insert_default(), &policy, selector));
    }
}

fn set(all: &mut Selectors, policy: &NetworkPolicy, selector: Option<LabelSelector>) {
    let namespace = policy.namespace().unwrap_or_default();
    let policies = all.entry(namespace.clone()).or_default();
    match selector {
        Some(selector) => policies.insert(policy.name_any(), (policy.resource_version(), selector)),
        None => policies.remove(&policy.name_any()),
    };
    if policies.is_empty() {
        all.remove(&namespace);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_policy_counts_in_its_namespace_until_it_is_deleted_or_no_longer_listed() {
        let deny = json!({ "metadata": { "name": "deny", "namespace": "shop" }, "spec": {} });
        let deny: NetworkPolicy = serde_json::from_value(deny).unwrap();
        let cache = ForeignPolicies::default();
        let mut listed = Selectors::new();
        for (event, expected) in [
            (Event::Init, None),
            (Event::InitApply(deny.clone()), None),
            (Event::InitDone, Some(1)),
            (Event::Delete(deny.clone()), Some(0)),
            (Event::Apply(deny), Some(1)),
            (Event::Init, Some(1)),
            (Event::InitDone, Some(0)),
        ] {
            cache.update(event, &mut listed);
            assert_eq!(cache.selectors("shop").map(|it| it.len()), expected);
            assert!(cache.selectors("other").is_none_or(|it| it.is_empty()));
        }
    }
}
