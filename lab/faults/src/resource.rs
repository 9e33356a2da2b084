//! Scaling and upgrades. They change the resource's spec, so they work on every host.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use async_trait::async_trait;
use quorate_lab_plan::{Fault, FaultAction};
use quorate_local::{ResourceType, desired_object, resource_types};
use quorate_resource_client::{ResourceClient, restart_patch, validate_new};
use serde_json::{Value, json};

use crate::injector::{ActiveFault, Effect, Injector, counted};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long healing waits for a change of the spec to be carried out.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(300);

/// Injects `scale` and `upgrade`. Unlike other faults, they remain unless they are healed.
#[derive(Clone)]
pub struct ResourceInjector {
    client: ResourceClient,
    resource: Value,
}

impl ResourceInjector {
    /// An injector for this resource. [`Injector::supports`] needs only its manifest.
    pub fn new(client: ResourceClient, resource: &Value) -> Self {
        Self {
            client,
            resource: resource.clone(),
        }
    }

    /// The resource's type, namespace and name.
    fn key(&self) -> Result<(&'static ResourceType, &str, &str)> {
        let metadata = &self.resource["metadata"];
        Ok((
            resource_types()
                .of_object(&self.resource)
                .context("the target is no Quorate resource")?,
            metadata["namespace"]
                .as_str()
                .unwrap_or(self.client.namespace()),
            metadata["name"]
                .as_str()
                .context("the target has no name")?,
        ))
    }

    async fn get(&self) -> Result<Value> {
        let (kind, namespace, name) = self.key()?;
        Ok(self.client.get(kind, Some(namespace), Some(name)).await?)
    }

    /// Changes the size in a copy of the resource, and returns the new size.
    fn resize(&self, resource: &mut Value, by: i32) -> Result<i64> {
        let (kind, ..) = self.key()?;
        let unscalable = || format!("this {} cannot be scaled", kind.kind);
        let pointer = format!(
            "/{}",
            kind.replicas_path().with_context(unscalable)?.join("/")
        );
        *resource = quorate_local::with_defaults(resource);
        let field = resource.pointer_mut(&pointer).with_context(unscalable)?;
        let size = field.as_i64().with_context(unscalable)? + i64::from(by);
        *field = size.into();
        Ok(size)
    }

    async fn scale(&self, by: i32) -> Result<()> {
        let (kind, namespace, name) = self.key()?;
        let size = self.resize(&mut self.get().await?, by)?;
        self.client.scale(kind, namespace, name, size).await?;
        Ok(())
    }

    async fn pod_uids(&self) -> Result<BTreeSet<String>> {
        let pods = self.client.pods_of(&self.get().await?).await?;
        Ok(pods
            .iter()
            .map(|pod| pod["metadata"]["uid"].to_string())
            .collect())
    }

    /// Waits until the operator has carried out the spec. A timeout is only reported, because the
    /// history must still be checked.
    async fn await_change(&self) -> Result<()> {
        let started = Instant::now();
        loop {
            let resource = self.get().await?;
            let Some(reason) = pending_reason(&resource) else {
                return Ok(());
            };
            if started.elapsed() > CHANGE_TIMEOUT {
                self.client.warn(&format!(
                    "the spec change has not finished after {CHANGE_TIMEOUT:?}: {reason}"
                ));
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Why the resource does not match its spec yet.
fn pending_reason(resource: &Value) -> Option<&str> {
    let status = &resource["status"];
    if status["observedGeneration"] != resource["metadata"]["generation"] {
        return Some("the operator has not observed it");
    }
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let pending = conditions.find(|it| match it["type"].as_str() {
        Some("Ready") => it["status"] != "True",
        Some("Progressing") => it["status"] == "True",
        _ => false,
    });
    pending.map(|it| it["message"].as_str().unwrap_or("it is not ready"))
}

#[async_trait]
impl Injector for ResourceInjector {
    async fn supports(&self, fault: &Fault) -> Result<()> {
        let (kind, namespace, name) = self.key()?;
        let mut manifest = json!({
            "apiVersion": kind.api_version,
            "kind": kind.kind,
            "metadata": { "namespace": namespace, "name": name },
            "spec": self.resource["spec"],
        });
        match &fault.action {
            FaultAction::Scale { by } => {
                // The size may be a default.
                manifest["spec"] =
                    desired_object(resource_types(), &manifest, None)?["spec"].take();
                self.resize(&mut manifest, *by)?;
            }
            FaultAction::Upgrade { image: Some(image) } => manifest["spec"]["image"] = json!(image),
            FaultAction::Upgrade { image: None } => {}
            other => bail!("{} is no change of a resource", other.name()),
        }
        validate_new(&manifest).context("the changed spec would be invalid")
    }

    async fn inject(&self, fault: &Fault) -> Result<Box<dyn ActiveFault>> {
        let (kind, namespace, name) = self.key()?;
        let pods_before = self.pod_uids().await?;
        let scaled_by = match &fault.action {
            FaultAction::Scale { by } => {
                self.scale(*by).await?;
                Some(*by)
            }
            FaultAction::Upgrade { image } => {
                let current = self.get().await?;
                let image = image
                    .as_deref()
                    .filter(|image| current["spec"]["image"] != *image);
                let patch = image.map_or_else(restart_patch, |image| json!({ "image": image }));
                self.client
                    .patch_spec(kind, namespace, name, &patch)
                    .await?;
                None
            }
            other => bail!("{} is no change of a resource", other.name()),
        };
        Ok(Box::new(SpecChange {
            injector: self.clone(),
            pods_before,
            scaled_by,
        }))
    }
}

struct SpecChange {
    injector: ResourceInjector,
    pods_before: BTreeSet<String>,
    /// `None` for an upgrade.
    scaled_by: Option<i32>,
}

#[async_trait]
impl ActiveFault for SpecChange {
    async fn heal(self: Box<Self>) -> Result<Effect> {
        self.injector.await_change().await?;
        let pods = self.injector.pod_uids().await?;
        let Some(by) = self.scaled_by else {
            let replaced = self.pods_before.difference(&pods).count();
            return Ok(counted("replaced", replaced as u64, "member"));
        };
        self.injector.scale(-by).await?;
        self.injector.await_change().await?;
        let (before, after) = (self.pods_before.len(), pods.len());
        Ok((before != after).then(|| format!("scaled from {before} to {after} members")))
    }
}
