//! `quorate chaos run`: the resource that an experiment targets.

use anyhow::{Context, ensure};
use quorate_local::{ResourceType, resource_types};
use serde_json::Value;

/// The resource that owns the victims.
pub(super) struct Target<'p> {
    pub resource_type: &'static ResourceType,
    pub namespace: &'p str,
    pub name: &'p str,
}

impl<'p> Target<'p> {
    /// The single resource that owns all of these pods.
    pub fn of(pods: &[&'p Value]) -> anyhow::Result<Self> {
        let mut owners = pods.iter().map(|pod| {
            let labels = &pod["metadata"]["labels"];
            let app = &labels["app.kubernetes.io/name"];
            let mut kinds = resource_types().iter();
            let found = Self {
                resource_type: kinds.find(|resource_type| {
                    resource_type
                        .custom
                        .is_some_and(|kind| *app == kind.kind_names().app)
                })?,
                namespace: pod["metadata"]["namespace"].as_str()?,
                name: labels["app.kubernetes.io/instance"].as_str()?,
            };
            Some(found)
        });
        let first = owners.next().flatten();
        let first = first.context("the selected pods are not members of a Quorate resource")?;
        let (label, namespace) = (first.label(), first.namespace);
        let is_only = owners.all(|other| {
            other.is_some_and(|other| other.label() == label && other.namespace == namespace)
        });
        ensure!(
            is_only,
            "the selector matches pods outside {label}: select one resource with the labels app.kubernetes.io/name and instance"
        );
        Ok(first)
    }

    pub fn label(&self) -> String {
        format!("{}/{}", self.resource_type.singular, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_experiment_targets_exactly_one_resource() {
        let resource_type = resource_types()
            .iter()
            .find(|resource_type| resource_type.custom.is_some())
            .unwrap();
        let app = resource_type.custom.unwrap().kind_names().app;
        let pod = |app: &str, name: &str, namespace: &str| {
            let labels =
                json!({ "app.kubernetes.io/name": app, "app.kubernetes.io/instance": name });
            json!({ "metadata": { "namespace": namespace, "labels": labels } })
        };
        let ours = pod(app, "a", "n");
        let target = Target::of(&[&ours, &ours]).unwrap();
        assert_eq!(target.label(), format!("{}/a", resource_type.singular));
        for other in [pod(app, "b", "n"), pod(app, "a", "m"), pod("web", "a", "n")] {
            assert!(Target::of(&[&ours, &other]).is_err());
        }
        assert!(Target::of(&[&pod("web", "a", "n")]).is_err());
    }
}
