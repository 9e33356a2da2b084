//! The lifecycle of one Chaos Mesh object: permission check, creation, injection and removal.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use http::Method;
use quorate_resource_client::{ClientError, Query, ResourceClient, Watch};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::records::{failure, is_injected, is_kill};

/// The API version of Chaos Mesh's kinds.
pub const API_VERSION: &str = "chaos-mesh.org/v1alpha1";
/// How long Chaos Mesh may take to inject a fault.
pub const INJECTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The time between two reads of an object that is expected to change.
pub const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(60);
/// With its suffix, the name must fit into a label value.
const MAX_NAME_PREFIX: usize = 50;

/// A Chaos Mesh object, which may not exist yet: one fault, or a Workflow of them.
#[derive(Clone, Debug)]
pub struct Experiment {
    /// The manifest, with a name and a namespace.
    pub document: Value,
    /// The kinds of the faults that a Workflow creates.
    pub child_kinds: Vec<&'static str>,
}

/// A name for one run, so that it never reads the result of another.
pub fn unique_name(prefix: &str) -> String {
    format!("{prefix:.MAX_NAME_PREFIX$}-{:08x}", fastrand::u32(..))
}

/// Makes Chaos Mesh end a fault if this process is killed while it holds the fault for `held`.
pub fn limit_duration(spec: &mut Value, held: Duration) {
    if !is_kill(spec) {
        // Chaos Mesh counts from the object's creation, not from the injection.
        spec["duration"] = json!(format!("{}s", (held + INJECTION_TIMEOUT).as_secs_f64()));
    }
}

impl Experiment {
    /// Its kind, such as `PodChaos`.
    pub fn kind(&self) -> &str {
        self.document["kind"]
            .as_str()
            .expect("an experiment has a kind")
    }

    pub fn is_workflow(&self) -> bool {
        self.kind() == "Workflow"
    }

    /// Its name for kubectl, as in `podchaos/NAME`.
    pub fn label(&self) -> String {
        format!("{}/{}", self.plural(), self.metadata("name"))
    }

    /// Selects the object.
    pub fn query(&self) -> Query {
        self.all(&self.plural()).name(self.metadata("name"))
    }

    /// Selects the faults that a Workflow has created.
    pub fn children(&self) -> Vec<Query> {
        let labels = format!("chaos-mesh.org/workflow={}", self.metadata("name"));
        self.child_kinds
            .iter()
            .map(|kind| self.all(&kind.to_lowercase()).labels(&labels))
            .collect()
    }

    /// Checks that Chaos Mesh is installed, and that the user could follow and remove the object.
    pub async fn check_access(&self, client: &ResourceClient) -> Result<()> {
        // Discovery needs no permission, so a 403 cannot hide that Chaos Mesh is missing.
        let discovery = client.request(Method::GET, "/apis", None).await?;
        let mut groups = discovery["groups"].as_array().into_iter().flatten();
        ensure!(
            groups.any(|group| group["name"] == "chaos-mesh.org"),
            "Chaos Mesh is not installed on this cluster: install it from https://chaos-mesh.org, or run on local processes, without -k"
        );
        // The object does not exist yet, so these requests only test the permissions.
        self.exists(client).await?;
        Ok(self.delete(client).await?)
    }

    /// Has the CRD's schema and Chaos Mesh's webhooks validate the object, without creating it.
    pub async fn dry_run(&self, client: &ResourceClient) -> Result<()> {
        self.post(client, "&dryRun=All").await
    }

    /// Creates the object. It may exist after an error, if only the response was lost.
    pub async fn create(&self, client: &ResourceClient) -> Result<()> {
        self.post(client, "").await
    }

    /// Waits until the fault is in effect on every pod. Returns the object, and a watch of it.
    pub async fn await_injection(&self, client: &ResourceClient) -> Result<(Value, Watch)> {
        let (mut watch, mut fault) = (client.watch(self.query()), self.document.clone());
        let injection = async {
            while !is_injected(&fault) {
                fault = watch.next_object().await?;
            }
            anyhow::Ok(())
        };
        let Ok(result) = timeout(INJECTION_TIMEOUT, injection).await else {
            return Err(not_injected(client, &fault).await);
        };
        result.map(|()| (fault, watch))
    }

    /// Deletes the object. A finalizer keeps it until Chaos Mesh has undone the fault.
    pub async fn remove(&self, client: &ResourceClient) -> Result<()> {
        let removal = async {
            self.delete(client).await?;
            let started = Instant::now();
            while self.exists(client).await? {
                ensure!(
                    started.elapsed() < REMOVAL_TIMEOUT,
                    "Chaos Mesh has not confirmed its removal within {} s",
                    REMOVAL_TIMEOUT.as_secs()
                );
                sleep(POLL_INTERVAL).await;
            }
            anyhow::Ok(())
        };
        removal
            .await
            .map_err(|error| self.may_remain(&error.to_string()))
    }

    /// The error for a removal that was not confirmed.
    pub fn may_remain(&self, cause: &str) -> anyhow::Error {
        let (label, namespace) = (self.label(), self.metadata("namespace"));
        anyhow!("the fault may remain ({cause}): see `kubectl describe -n {namespace} {label}`")
    }

    async fn post(&self, client: &ResourceClient, options: &str) -> Result<()> {
        let path = format!("{}?fieldValidation=Strict{options}", self.collection_path());
        let body = Some(("application/json", &self.document));
        let response = client.request(Method::POST, &path, body).await;
        response.map(drop).context("cannot create the experiment")
    }

    async fn delete(&self, client: &ResourceClient) -> Result<(), ClientError> {
        let path = format!("{}/{}", self.collection_path(), self.metadata("name"));
        match client.request(Method::DELETE, &path, None).await {
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(()),
        }
    }

    /// Whether the object exists, or a fault that it has created.
    async fn exists(&self, client: &ResourceClient) -> Result<bool, ClientError> {
        for query in self.children().into_iter().chain([self.query()]) {
            if !client.list(&query).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn metadata(&self, field: &str) -> &str {
        self.document["metadata"][field]
            .as_str()
            .expect("an experiment has a name and a namespace")
    }

    fn plural(&self) -> String {
        self.kind().to_lowercase() + if self.is_workflow() { "s" } else { "" }
    }

    fn all(&self, plural: &str) -> Query {
        Query::custom(API_VERSION, plural, Some(self.metadata("namespace")))
    }

    fn collection_path(&self) -> String {
        format!(
            "/apis/{API_VERSION}/namespaces/{}/{}",
            self.metadata("namespace"),
            self.plural()
        )
    }
}

/// The error for a fault that has not reached its pods, with Chaos Mesh's reason.
pub async fn not_injected(client: &ResourceClient, fault: &Value) -> anyhow::Error {
    // Events only add detail, and the user may lack the right to read them.
    let events = client.events_of(fault).await.unwrap_or_default();
    let kind = fault["kind"].as_str().unwrap_or("fault");
    anyhow!(
        "Chaos Mesh did not inject the {kind}: {}",
        failure(fault, &events)
    )
}
