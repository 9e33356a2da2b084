//! Applies manifests, and previews the result.

use http::Method;
use quorate_dry_run::DryRunResult;
use quorate_local::{
    Applied, Difference, ObjectKey, ResourceType, StoreError, desired_object, normalized,
    resource_types,
};
use serde_json::{Value, json};

use crate::client::ResourceClient;
use crate::error::ClientError;
use crate::last_applied::{merge_patch, recorded, without_record};
use crate::query::{Query, object_path};
use crate::transport::{JSON, MERGE_PATCH};
use crate::write::STRICT;

/// A document with its namespace filled in.
struct Manifest {
    resource: &'static ResourceType,
    key: ObjectKey,
    path: String,
    document: Value,
}

/// Validates a document as `quorate up` would on creation. It needs no host.
pub fn validate_new(document: &Value) -> Result<(), ClientError> {
    ObjectKey::of(&resource_types().writable_type(document)?.plural, document)?;
    desired_object(resource_types(), document, None)?;
    Ok(())
}

impl ResourceClient {
    /// The document, in the client's namespace unless it names one.
    ///
    /// # Errors
    /// If it names another namespace than the explicit one.
    pub fn with_default_namespace(&self, document: &Value) -> Result<Value, ClientError> {
        let stated = document["metadata"]["namespace"].as_str();
        if let (Some(stated), Some(explicit)) = (stated, self.explicit_namespace())
            && stated != explicit
        {
            return Err(ClientError::invalid(format!(
                "metadata.namespace is {stated}, but -n is {explicit}; remove one of them"
            )));
        }
        let mut document = document.clone();
        if let Some(Value::Object(metadata)) = document.get_mut("metadata") {
            metadata.insert(
                "namespace".to_owned(),
                json!(stated.unwrap_or(self.namespace())),
            );
        }
        Ok(document)
    }

    /// The type of a document, if manifests may have that type.
    pub fn writable_type(&self, document: &Value) -> Result<&'static ResourceType, ClientError> {
        resource_types().writable_type(document).map_err(|error| match self.kube() {
            None => error.into(),
            Some(_) if resource_types().suggestion(document).is_some() => error.into(),
            Some(_) => ClientError::invalid(format!(
                "apiVersion {}, kind {}: manifests may hold Quorate's kinds, ConfigMaps and Secrets; use kubectl for others",
                document["apiVersion"], document["kind"]
            )),
        })
    }

    /// Creates or updates an object as `kubectl apply` does, and returns what changed.
    pub async fn apply(&self, document: &Value) -> Result<(Applied, Difference), ClientError> {
        let manifest = self.manifest(document)?;
        let live = self.live(&manifest).await?;
        let stored = match self.kube() {
            Some(_) => {
                self.create_or_patch(&manifest, live.as_ref(), STRICT)
                    .await?
            }
            None => {
                self.request(
                    Method::PATCH,
                    &manifest.path,
                    Some((JSON, &manifest.document)),
                )
                .await?
            }
        };
        Ok(self.outcome(manifest.resource, live, stored))
    }

    /// What [`Self::apply`] would return. It changes nothing.
    pub async fn apply_dry_run(
        &self,
        document: &Value,
    ) -> Result<(Applied, Difference), ClientError> {
        let (live, stored) = self.preview(document).await?;
        Ok(self.outcome(self.writable_type(document)?, live, stored))
    }

    /// The live object, and the object as [`Self::apply`] would store it, both without kubectl's
    /// record of the manifest. On Kubernetes it needs the same permissions as the apply.
    pub async fn preview(&self, document: &Value) -> Result<(Option<Value>, Value), ClientError> {
        let manifest = self.manifest(document)?;
        let live = self.live(&manifest).await?;
        let stored = if self.kube().is_some() {
            self.create_or_patch(&manifest, live.as_ref(), &format!("{STRICT}&dryRun=All"))
                .await?
        } else {
            // `quorate up` would ignore `dryRun` and apply the document.
            let path = format!("{}/preview", manifest.path);
            let body = Some((JSON, &manifest.document));
            let stored = self.request(Method::PATCH, &path, body).await?;
            let differs = |field: &str| {
                live.as_ref()
                    .is_some_and(|live| live["metadata"][field] != stored["metadata"][field])
            };
            if differs("uid") || differs("resourceVersion") {
                return Err(StoreError::Conflict(manifest.key).into());
            }
            stored
        };
        Ok((live.map(without_record), without_record(stored)))
    }

    /// Asks `quorate up` what the operator would do with the document. Kubernetes cannot answer.
    pub async fn dry_run(&self, document: &Value) -> Result<DryRunResult, ClientError> {
        let Manifest { path, document, .. } = self.manifest(document)?;
        let result = self
            .request(
                Method::PATCH,
                &format!("{path}/forecast"),
                Some((JSON, &document)),
            )
            .await?;
        serde_json::from_value(result).map_err(|error| self.connection_error(error))
    }

    fn manifest(&self, document: &Value) -> Result<Manifest, ClientError> {
        let resource = self.writable_type(document)?;
        let document = self.with_default_namespace(document)?;
        let key = ObjectKey::of(&resource.plural, &document)?;
        let path = object_path(resource, &key.namespace, &key.name)?;
        Ok(Manifest {
            resource,
            key,
            path,
            document,
        })
    }

    async fn live(&self, manifest: &Manifest) -> Result<Option<Value>, ClientError> {
        self.find(
            manifest.resource,
            &manifest.key.namespace,
            &manifest.key.name,
        )
        .await
    }

    async fn create_or_patch(
        &self,
        manifest: &Manifest,
        live: Option<&Value>,
        parameters: &str,
    ) -> Result<Value, ClientError> {
        let Manifest {
            resource,
            key,
            path,
            document,
        } = manifest;
        let document = normalized(resource, document)?;
        let (method, path, content_type, body) = match live {
            Some(live) => {
                let patch = merge_patch(resource, &document, live);
                // The API server would accept it, and leave the refusal to the operator.
                if let Some(kind) = resource.custom {
                    let mut patched = live.clone();
                    quorate_local::merge_patch(&mut patched, &patch);
                    quorate_plan::check_consent(kind, live, &patched, &document)
                        .map_err(|rejected| ClientError::invalid(rejected.to_string()))?;
                }
                (Method::PATCH, path.clone(), MERGE_PATCH, patch)
            }
            None => {
                let path = Query::new(resource, Some(&key.namespace)).collection_path()?;
                (Method::POST, path, JSON, recorded(&document))
            }
        };
        self.request(
            method,
            &format!("{path}?{parameters}"),
            Some((content_type, &body)),
        )
        .await
    }

    fn outcome(
        &self,
        resource: &ResourceType,
        live: Option<Value>,
        stored: Value,
    ) -> (Applied, Difference) {
        let Some(live) = live.map(without_record) else {
            return (Applied::Created, Difference::default());
        };
        let difference = Difference::between(resource, &live, &without_record(stored));
        self.warn_if_managed(&live, &difference);
        let applied = if difference.is_empty() {
            Applied::Unchanged
        } else {
            Applied::Configured
        };
        (applied, difference)
    }
}
