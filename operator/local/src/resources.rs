//! The API resource types that `quorate up` stores: Quorate's custom resources, and the built-in types that they use.

use std::sync::LazyLock;

use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use k8s_openapi::api::core::v1::{
    ConfigMap, Event, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount,
};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::JSONSchemaProps;
use quorate_plan::{AnyKind, Registry, Rejected, kinds};
use serde_json::Value;

use crate::env::env;

pub struct ResourceType {
    /// As `apps/v1`.
    pub api_version: String,
    /// As `StatefulSet`.
    pub kind: String,
    /// As `statefulsets`.
    pub plural: String,
    /// As `statefulset`.
    pub singular: String,
    /// As `sts`.
    pub short: Vec<String>,
    /// Who may write it.
    pub writers: Writers,
    built_in_columns: Vec<Column>,
    /// The kind, for a custom resource.
    pub custom: Option<&'static dyn AnyKind>,
}

/// Who may write objects of a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writers {
    /// Users create, change and delete them.
    Users,
    /// The controllers in `quorate up` create them. Users may delete them, and the controllers recreate those that are needed.
    ControllersWithUserDelete,
    /// Only the controllers in `quorate up`. Users can read them.
    Controllers,
}

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its heading.
    pub name: String,
    /// Where its value is, as the JSONPath of a CRD's printer column (without braces).
    pub path: String,
    /// Whether the value is a time, shown as an age.
    pub age: bool,
    /// Shown only in the wide table.
    pub wide: bool,
}

impl std::fmt::Debug for ResourceType {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.api_version, self.plural)
    }
}

impl ResourceType {
    /// The spec field whose `name` may refer to another resource, and the type of that resource.
    #[must_use]
    pub fn dependency(&self) -> Option<(&'static str, &'static ResourceType)> {
        let reference = self.custom?.reference()?;
        Some((reference.field, resource_types().named(reference.plural)?))
    }

    /// Whether an object has this type's `apiVersion` and `kind`.
    pub(crate) fn matches(&self, object: &Value) -> bool {
        object["apiVersion"] == self.api_version.as_str() && object["kind"] == self.kind.as_str()
    }

    /// The table columns after the name.
    #[must_use]
    pub fn columns(&self) -> Vec<Column> {
        let Some(kind) = self.custom else {
            return self.built_in_columns.clone();
        };
        let versions = kind.crd().spec.versions.into_iter();
        versions
            .filter(|version| version.storage)
            .flat_map(|version| version.additional_printer_columns.unwrap_or_default())
            .map(|column| Column {
                age: column.type_ == "date",
                wide: column.priority.unwrap_or(0) > 0,
                name: column.name,
                path: column.json_path,
            })
            .collect()
    }

    /// The URL path of all its objects, or of those in one namespace.
    #[must_use]
    pub fn path(&self, namespace: Option<&str>) -> String {
        let base = if self.api_version.contains('/') {
            "apis"
        } else {
            "api"
        };
        match namespace {
            Some(namespace) => format!(
                "/{base}/{}/namespaces/{namespace}/{}",
                self.api_version, self.plural
            ),
            None => format!("/{base}/{}/{}", self.api_version, self.plural),
        }
    }

    /// The field path of the replica count, from the `scale` subresource.
    #[must_use]
    pub fn replicas_path(&self) -> Option<Vec<String>> {
        let crd = self.custom?.crd();
        let scale = crd
            .spec
            .versions
            .into_iter()
            .find_map(|version| version.subresources?.scale)?;
        Some(
            scale
                .spec_replicas_path
                .trim_start_matches('.')
                .split('.')
                .map(str::to_owned)
                .collect(),
        )
    }

    /// Example commands for using a ready resource at one of its client endpoints.
    #[must_use]
    pub fn example_commands(&self, resource: &Value, endpoint: &str) -> Vec<String> {
        self.custom
            .map(|kind| kind.example_commands(resource, endpoint))
            .unwrap_or_default()
    }

    /// The Secret that a custom resource names for the certificates of its members.
    #[must_use]
    pub fn certificates(&self, resource: &Value) -> Option<String> {
        self.custom?.tls_state(resource).secret().map(Into::into)
    }

    /// The JSON merge patch of a custom resource's spec that rolls back to the previous revision, if one is recorded.
    ///
    /// # Errors
    /// When the resource is not valid.
    pub fn undo_patch(&self, resource: &Value) -> Result<Option<Value>, Rejected> {
        let desired = self.custom.map(|kind| kind.validate(resource, &env()));
        Ok(desired
            .transpose()?
            .and_then(|desired| desired.undo_patch()))
    }

    /// A custom resource's status without the fields that come from observation.
    pub(crate) fn without_observations(&self, status: &Value) -> Value {
        self.custom
            .map_or_else(|| status.clone(), |kind| kind.without_observed(status))
    }

    /// Fills in the defaults of a custom resource's schema, as an API server does.
    pub(crate) fn fill_defaults(&self, object: &mut Value) {
        if let Some(schema) = self.schema() {
            fill(&schema, object);
        }
    }

    /// Whether a custom resource's spec may have this field.
    #[must_use]
    pub fn has_spec_field(&self, name: &str) -> bool {
        let spec = self.schema().and_then(|it| it.properties?.remove("spec"));
        spec.and_then(|it| it.properties)
            .is_some_and(|fields| fields.contains_key(name))
    }

    fn schema(&self) -> Option<JSONSchemaProps> {
        let mut versions = self.custom?.crd().spec.versions.into_iter();
        versions.find(|it| it.storage)?.schema?.open_api_v3_schema
    }
}

fn fill(schema: &JSONSchemaProps, value: &mut Value) {
    if let Value::Object(fields) = value {
        for (name, property) in schema.properties.iter().flatten() {
            match fields.get_mut(name) {
                Some(field) => fill(property, field),
                None => {
                    if let Some(default) = &property.default {
                        let mut default = default.0.clone();
                        fill(property, &mut default);
                        fields.insert(name.clone(), default);
                    }
                }
            }
        }
    }
}

fn built_in<K: k8s_openapi::Resource>(
    short: &[&str],
    writers: Writers,
    columns: &[(&str, &str)],
    wide: &[(&str, &str)],
) -> ResourceType {
    let age = ("Age", ".metadata.creationTimestamp");
    let column = |(name, path): &(&str, &str), wide| Column {
        name: (*name).to_owned(),
        path: (*path).to_owned(),
        age: *name == "Age",
        wide,
    };
    ResourceType {
        api_version: K::API_VERSION.to_owned(),
        kind: K::KIND.to_owned(),
        plural: K::URL_PATH_SEGMENT.to_owned(),
        singular: K::KIND.to_ascii_lowercase(),
        short: short.iter().map(|name| (*name).to_owned()).collect(),
        writers,
        built_in_columns: columns
            .iter()
            .chain([&age])
            .map(|c| column(c, false))
            .chain(wide.iter().map(|c| column(c, true)))
            .collect(),
        custom: None,
    }
}

/// The built-in Kubernetes types that `quorate up` supports.
fn built_in_types() -> [ResourceType; 11] {
    use Writers::{Controllers, ControllersWithUserDelete, Users};
    [
        built_in::<Pod>(
            &["po"],
            ControllersWithUserDelete,
            &[
                ("Ready", ".status.containerStatuses[0].ready"),
                ("Status", ".status.reason"),
                ("Restarts", ".status.containerStatuses[0].restartCount"),
            ],
            &[
                ("IP", ".status.podIP"),
                ("PID", ".metadata.annotations['quorate.dev/pid']"),
                ("Image", ".spec.containers[0].image"),
            ],
        ),
        built_in::<StatefulSet>(
            &["sts"],
            Controllers,
            &[
                ("Replicas", ".spec.replicas"),
                ("Ready", ".status.readyReplicas"),
            ],
            &[("Image", ".spec.template.spec.containers[0].image")],
        ),
        built_in::<ControllerRevision>(&[], Controllers, &[("Revision", ".revision")], &[]),
        built_in::<PersistentVolumeClaim>(
            &["pvc"],
            ControllersWithUserDelete,
            &[
                ("Status", ".status.phase"),
                ("Capacity", ".spec.resources.requests.storage"),
            ],
            &[("Folder", ".metadata.annotations['quorate.dev/folder']")],
        ),
        built_in::<Service>(
            &["svc"],
            Controllers,
            &[("Type", ".spec.type"), ("ClusterIP", ".spec.clusterIP")],
            &[],
        ),
        built_in::<ConfigMap>(&["cm"], Users, &[], &[]),
        built_in::<Secret>(&[], Users, &[("Type", ".type")], &[]),
        built_in::<ServiceAccount>(&["sa"], Controllers, &[], &[]),
        built_in::<NetworkPolicy>(&["netpol"], Controllers, &[], &[]),
        built_in::<PodDisruptionBudget>(
            &["pdb"],
            Controllers,
            &[("Max Unavailable", ".spec.maxUnavailable")],
            &[],
        ),
        built_in::<Event>(
            &["ev"],
            Controllers,
            &[
                ("Type", ".type"),
                ("Reason", ".reason"),
                ("Object", ".involvedObject.name"),
                ("Count", ".count"),
                ("Message", ".message"),
            ],
            &[],
        ),
    ]
}

fn custom(kind: &'static dyn AnyKind) -> ResourceType {
    let names = kind.names();
    ResourceType {
        built_in_columns: Vec::new(),
        api_version: names.api_version.clone(),
        kind: names.kind.clone(),
        plural: names.plural.clone(),
        singular: names.singular.clone(),
        short: names.short.clone(),
        writers: Writers::Users,
        custom: Some(kind),
    }
}

/// All resource types of a host.
#[derive(Debug)]
pub struct ResourceTypes(Vec<ResourceType>);

impl ResourceTypes {
    /// The types of a host that runs these kinds.
    #[must_use]
    pub fn of(kinds: Registry) -> Self {
        let custom = kinds.iter().map(|kind| custom(*kind));
        Self(custom.chain(built_in_types()).collect())
    }

    /// All types, custom kinds first.
    pub fn iter(&self) -> std::slice::Iter<'_, ResourceType> {
        self.0.iter()
    }

    /// Finds a type by its kind, plural, singular or short name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&ResourceType> {
        let lowercase = name.to_ascii_lowercase();
        self.iter().find(|resource| {
            resource.plural == lowercase
                || resource.singular == lowercase
                || resource.kind.to_ascii_lowercase() == lowercase
                || resource.short.contains(&lowercase)
        })
    }

    /// Finds an object's type by its `apiVersion` and `kind`.
    #[must_use]
    pub fn of_object(&self, object: &Value) -> Option<&ResourceType> {
        self.iter().find(|resource| resource.matches(object))
    }
}

/// The resource types for the shipped kinds.
#[must_use]
pub fn resource_types() -> &'static ResourceTypes {
    static TYPES: LazyLock<ResourceTypes> = LazyLock::new(|| ResourceTypes::of(kinds()));
    &TYPES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_kubectl_and_are_unique() {
        for name in ["po", "pod", "pods", "Pod", "PODS"] {
            assert_eq!(resource_types().named(name).unwrap().kind, "Pod");
        }
        assert!(resource_types().named("nodes").is_none());
        let mut names: Vec<&String> = resource_types()
            .iter()
            .flat_map(|r| r.short.iter().chain([&r.plural, &r.singular]))
            .collect();
        let count = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), count);
    }

    #[test]
    fn paths_match_the_kubernetes_api() {
        assert_eq!(
            resource_types().named("sts").unwrap().path(Some("a")),
            "/apis/apps/v1/namespaces/a/statefulsets"
        );
        assert_eq!(
            resource_types().named("po").unwrap().path(None),
            "/api/v1/pods"
        );
    }

    #[test]
    fn defaults_are_filled_in_at_every_depth() {
        let schema: JSONSchemaProps = serde_json::from_value(serde_json::json!({
            "properties": {
                "a": { "default": { "b": 1 }, "properties": { "b": { "default": 7 }, "c": { "default": 2 } } },
                "d": { "properties": { "e": { "default": 3 } } },
            }
        }))
        .unwrap();
        let filled = |mut value: Value| {
            fill(&schema, &mut value);
            value
        };
        assert_eq!(
            filled(serde_json::json!({})),
            serde_json::json!({ "a": { "b": 1, "c": 2 } })
        );
        assert_eq!(
            filled(serde_json::json!({ "a": { "b": 5 }, "d": {} })),
            serde_json::json!({ "a": { "b": 5, "c": 2 }, "d": { "e": 3 } })
        );
    }
}
