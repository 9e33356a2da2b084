//! Tracks whether the operator has its Role in a namespace of `--namespaces`. The Role is deleted
//! with the namespace, and without it every watch there would fail about once a second.

use std::time::Duration;

use k8s_openapi::api::core::v1::ServiceAccount;
use kube::api::ListParams;
use kube::{Api, Client, Error};

use crate::metrics::Metrics;

const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The operator's access to one namespace.
pub(crate) struct NamespaceAccess<'a> {
    pub client: &'a Client,
    pub metrics: &'a Metrics,
    pub namespace: &'a str,
}

impl NamespaceAccess<'_> {
    /// Waits until the API server does not deny access.
    pub async fn granted(&self) {
        let namespace = self.namespace;
        if let Some(denial) = self.denial().await {
            self.metrics.set_namespace_denied(namespace, true);
            tracing::warn!(
                namespace,
                denial,
                "this namespace is not reconciled: it was deleted, or the operator has no Role in \
                 it; restore the Role with `helm upgrade`, or remove it from `namespaces`"
            );
            self.poll_until(|denial| denial.is_none()).await;
        }
        self.metrics.set_namespace_denied(namespace, false);
        tracing::info!(namespace, "watching the namespace");
    }

    /// Waits until the API server denies access.
    pub async fn revoked(&self) {
        self.poll_until(|denial| denial.is_some()).await;
    }

    async fn poll_until(&self, is_done: fn(Option<String>) -> bool) {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            if is_done(self.denial().await) {
                return;
            }
        }
    }

    /// The message of a 403. The watches report and retry every other error.
    async fn denial(&self) -> Option<String> {
        let accounts = Api::<ServiceAccount>::namespaced(self.client.clone(), self.namespace);
        match accounts.list(&ListParams::default().limit(1)).await {
            Err(Error::Api(status)) if status.code == 403 => Some(status.message),
            _ => None,
        }
    }
}
