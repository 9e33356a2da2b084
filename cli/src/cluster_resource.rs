//! Requests to the operator about one resource. A request is an annotation, and its result is in
//! the status.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_local::ResourceType;
use quorate_resource_client::{Query, ResourceClient};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::selection::named_target;

/// The operator looks at a changed resource within seconds.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(60);
const NOT_ACCEPTED: &str =
    "the operator has not acted on the request yet; see the resource's conditions";

pub(crate) struct ClusterResource<'a> {
    client: ResourceClient,
    pub resource_type: &'static ResourceType,
    name: &'a str,
}

impl<'a> ClusterResource<'a> {
    /// `target` is KIND/NAME.
    pub fn new(client: ResourceClient, target: &'a str) -> Result<Self> {
        let (resource_type, name) = named_target(target, None)?;
        Ok(Self {
            client,
            resource_type,
            name,
        })
    }

    pub async fn get(&self) -> Result<Value> {
        Ok(self
            .client
            .get(self.resource_type, None, Some(self.name))
            .await?)
    }

    /// Sets an annotation that the operator acts on at once, and waits until the resource `is_done`.
    pub async fn annotate_until(
        &self,
        annotation: (&str, &str),
        is_done: impl Fn(&Value) -> bool,
    ) -> Result<()> {
        let namespace = self.client.namespace();
        self.client
            .annotate(self.resource_type, namespace, self.name, annotation)
            .await?;
        let mut watch = self
            .client
            .watch(Query::new(self.resource_type, Some(namespace)).name(self.name));
        let deadline = Instant::now() + ACCEPT_TIMEOUT;
        loop {
            let resource = timeout_at(deadline, watch.next_object()).await;
            if is_done(&resource.ok().context(NOT_ACCEPTED)??) {
                return Ok(());
            }
        }
    }

    /// Sets an annotation, and waits until the status object at `pointer` names it as its `request` and `is_done`.
    /// `is_queued` says whether the resource shows a reason for the request to wait.
    pub async fn request(
        &self,
        (key, value): (&str, &str),
        pointer: &str,
        is_queued: impl Fn(&Value) -> bool,
        mut is_done: impl FnMut(&Value, &Value) -> bool,
    ) -> Result<Value> {
        ensure!(
            self.get().await?["spec"]["paused"] != true,
            "{} is paused; set spec.paused to false first",
            self.name
        );
        let namespace = self.client.namespace();
        self.client
            .annotate(self.resource_type, namespace, self.name, (key, value))
            .await?;
        let mut watch = self
            .client
            .watch(Query::new(self.resource_type, Some(namespace)).name(self.name));
        let mut deadline = None;
        loop {
            let resource = match deadline {
                None => watch.next_object().await?,
                Some(deadline) => timeout_at(deadline, watch.next_object())
                    .await
                    .ok()
                    .context(NOT_ACCEPTED)??,
            };
            deadline = match resource
                .pointer(pointer)
                .filter(|record| record["request"] == value)
            {
                Some(record) if is_done(record, &resource) => return Ok(record.clone()),
                Some(_) => None,
                None => {
                    ensure!(
                        resource["metadata"]["annotations"][key] == value,
                        "a concurrent request replaced this one"
                    );
                    (!is_queued(&resource))
                        .then(|| deadline.unwrap_or(Instant::now() + ACCEPT_TIMEOUT))
                }
            };
        }
    }
}
