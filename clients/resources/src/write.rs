//! Changes of an existing object: scale, annotate, patch and delete.

use http::Method;
use quorate_local::{Difference, ResourceType};
use serde_json::{Value, json};

use crate::client::ResourceClient;
use crate::error::ClientError;
use crate::query::{metadata, object_path};
use crate::transport::{JSON, MERGE_PATCH};

/// Without it, Kubernetes drops a field that an older CRD lacks.
pub(crate) const STRICT: &str = "fieldValidation=Strict";

const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// Deployment tools, and a label or annotation that each puts on its objects.
const DEPLOYMENT_TOOLS: [(&str, &str, &str); 4] = [
    ("Argo CD", "annotations", "argocd.argoproj.io/tracking-id"),
    ("Flux", "labels", "kustomize.toolkit.fluxcd.io/name"),
    ("Flux", "labels", "helm.toolkit.fluxcd.io/name"),
    ("Helm", "annotations", "meta.helm.sh/release-name"),
];

impl ResourceClient {
    /// Sets a resource's replica count and returns what changed.
    pub async fn scale(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
        replicas: i64,
    ) -> Result<Difference, ClientError> {
        let before = self.get(resource, Some(namespace), Some(name)).await?;
        // Scaling a StatefulSet directly would remove members without handing over their data.
        if resource.replicas_path().is_none() {
            return Err(ClientError::invalid(format!(
                "a {} cannot be scaled",
                resource.kind
            )));
        }
        let path = object_path(resource, namespace, name)? + "/scale";
        let content_type = if self.kube().is_some() {
            MERGE_PATCH
        } else {
            JSON
        };
        let patch = json!({ "spec": { "replicas": replicas } });
        self.request(Method::PATCH, &path, Some((content_type, &patch)))
            .await?;
        let after = self.get(resource, Some(namespace), Some(name)).await?;
        let difference = Difference::between(resource, &before, &after);
        self.warn_if_managed(&before, &difference);
        Ok(difference)
    }

    /// Sets an annotation, regardless of applied manifests, and returns the resource.
    pub async fn annotate(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
        (annotation, text): (&str, &str),
    ) -> Result<Value, ClientError> {
        let patch = json!({ "metadata": { "annotations": { annotation: text } } });
        self.merge(&object_path(resource, namespace, name)?, &patch)
            .await
    }

    /// Applies a JSON merge patch to the spec of a resource, and returns what changed.
    pub async fn patch_spec(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
        patch: &Value,
    ) -> Result<Difference, ClientError> {
        let before = self.get(resource, Some(namespace), Some(name)).await?;
        let after = self
            .merge(
                &object_path(resource, namespace, name)?,
                &json!({ "spec": patch }),
            )
            .await?;
        Ok(Difference::between(resource, &before, &after))
    }

    /// Applies a JSON merge patch to the spec or the annotations of `object`, and returns the
    /// result. It fails with 409 if the object was written after it was read.
    pub async fn patch_unchanged(
        &self,
        resource: &ResourceType,
        object: &Value,
        mut patch: Value,
    ) -> Result<Value, ClientError> {
        patch["metadata"]["resourceVersion"] = json!(metadata(object, "resourceVersion"));
        let (namespace, name) = (metadata(object, "namespace"), metadata(object, "name"));
        self.merge(&object_path(resource, namespace, name)?, &patch)
            .await
    }

    /// Starts the deletion of an object.
    pub async fn delete(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
    ) -> Result<(), ClientError> {
        let path = object_path(resource, namespace, name)?;
        self.request(Method::DELETE, &path, None).await.map(drop)
    }

    /// Warns if a deployment tool manages an object that was changed.
    pub fn warn_if_managed(&self, object: &Value, change: &Difference) {
        let tool = DEPLOYMENT_TOOLS
            .iter()
            .find(|(_, part, key)| object["metadata"][part][key].is_string());
        if let Some((tool, ..)) = tool.filter(|_| self.kube().is_some() && !change.is_empty()) {
            self.warn(&format!(
                "{tool} manages {}, and may revert this change or report a conflict; make the change there too",
                metadata(object, "name")
            ));
        }
    }

    async fn merge(&self, path: &str, patch: &Value) -> Result<Value, ClientError> {
        // The operator takes a field of the apply's manager that the manifest omits for a default.
        self.request(
            Method::PATCH,
            &format!("{path}?{STRICT}&fieldManager=quorate-patch"),
            Some((MERGE_PATCH, patch)),
        )
        .await
    }
}

/// The patch of a spec that starts a rolling restart.
pub fn restart_patch() -> Value {
    let annotations = json!({ RESTARTED_AT: jiff::Timestamp::now().to_string() });
    json!({ "podOverrides": { "metadata": { "annotations": annotations } } })
}
