//! The resource that a plan's target describes.

use anyhow::{Context, Result};
use quorate_local::{ResourceType, desired_object, resource_types};
use serde_json::{Value, json};

/// The name of the resource on the private local host. Kubernetes gets a unique suffix.
pub(super) const NAME: &str = "lab";

pub(super) struct Manifest {
    pub resource_type: &'static ResourceType,
    pub document: Value,
}

impl Manifest {
    pub fn new(kind: &str, spec: &Value) -> Result<Self> {
        let kinds = || resource_types().iter().filter(|it| it.custom.is_some());
        let resource_type = kinds().find(|it| it.kind == kind).with_context(|| {
            let names: Vec<_> = kinds().map(|it| it.kind.as_str()).collect();
            format!(
                "target.kind: unknown kind `{kind}`, expected one of {}",
                names.join(", ")
            )
        })?;
        let document = json!({
            "apiVersion": resource_type.api_version,
            "kind": kind,
            "metadata": { "name": NAME, "namespace": "default" },
            "spec": spec,
        });
        Ok(Self {
            resource_type,
            document,
        })
    }

    /// Validates the spec as the API server would, and fills in its defaults.
    pub fn admitted_spec(&self) -> Result<Value> {
        let mut object =
            desired_object(resource_types(), &self.document, None).context("target")?;
        Ok(object["spec"].take())
    }
}
