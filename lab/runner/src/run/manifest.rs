//! The resource that a plan's target describes.

use anyhow::{Context, Result, ensure};
use quorate_local::{ResourceType, Schemas, desired_object, resource_types};
use serde_json::{Value, json};

/// The name of the resource on the private local host. Kubernetes gets a unique suffix.
pub(super) const NAME: &str = "lab";

pub(super) struct Manifest {
    pub resource_type: &'static ResourceType,
    pub document: Value,
    /// The resource that it refers to. Both have the same name.
    pub dependency: Option<Box<Manifest>>,
}

impl Manifest {
    pub fn new(kind: &str, spec: &Value, dependency: Option<&Value>) -> Result<Self> {
        let kinds = || {
            resource_types()
                .iter()
                .filter(|it| it.custom.is_some_and(|kind| kind.has_members()))
        };
        let resource_type = kinds().find(|it| it.kind == kind).with_context(|| {
            let names: Vec<_> = kinds().map(|it| it.kind.as_str()).collect();
            format!(
                "target.kind: unknown kind `{kind}`, expected one of {}",
                names.join(", ")
            )
        })?;
        let mut spec = spec.clone();
        quorate_lab_workloads::complete_spec(kind, &mut spec);
        let dependency = if let Some((field, other)) = resource_type.dependency() {
            ensure!(
                spec[field].is_null(),
                "the lab sets target.spec.{field}; put the spec of the {} in target.dependency",
                other.kind
            );
            spec[field] = json!({ "name": NAME });
            Some(Box::new(Self::new(
                &other.kind,
                dependency.unwrap_or(&json!({})),
                None,
            )?))
        } else {
            ensure!(
                dependency.is_none(),
                "target.dependency: a {kind} needs no other resource"
            );
            None
        };
        let document = json!({
            "apiVersion": resource_type.api_version,
            "kind": kind,
            "metadata": { "name": NAME, "namespace": "default" },
            "spec": spec,
        });
        Ok(Self {
            resource_type,
            document,
            dependency,
        })
    }

    /// The dependency's document, and then the target's.
    pub fn documents(&self) -> Vec<Value> {
        self.dependency
            .as_deref()
            .into_iter()
            .chain([self])
            .map(|it| it.document.clone())
            .collect()
    }

    /// The unknown fields and wrong types, with the plan's `field` in place of `spec`.
    fn field_errors(&self, field: &str) -> Vec<String> {
        let errors = Schemas::default().errors(&self.document);
        errors
            .iter()
            .map(|error| error.replacen("spec", field, 1))
            .collect()
    }

    /// Validates the spec as the API server would, and fills in its defaults.
    pub fn admitted_spec(&self) -> Result<Value> {
        let mut errors = self.field_errors("target.spec");
        errors.extend(
            self.dependency
                .iter()
                .flat_map(|it| it.field_errors("target.dependency")),
        );
        ensure!(errors.is_empty(), "{}", errors.join("\n"));
        if let Some(dependency) = &self.dependency {
            desired_object(resource_types(), &dependency.document, None)
                .context("target.dependency")?;
        }
        let object = desired_object(resource_types(), &self.document, None).context("target")?;
        Ok(quorate_local::with_defaults(&object)["spec"].take())
    }
}
