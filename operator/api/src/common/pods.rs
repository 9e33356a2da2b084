//! Pod settings of the custom resources: `spec.pods` for the most common fields, and `spec.podOverrides` for the rest.
//!
//! A whole PodTemplateSpec would be 334 KB per CRD, more than kubectl's last-applied annotation can hold.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

/// Rejects at admission a toleration that the API server would otherwise reject only when pods are created.
pub const TOLERATION: Rule = (
    "!has(self.operator) || self.operator != 'Exists' || !has(self.value) || self.value == ''",
    "pods.tolerations: operator Exists takes no value; leave value out or use operator Equal",
);

/// The name of a Secret is a DNS subdomain.
pub const IMAGE_PULL_SECRET: Rule = (
    "!has(self.imagePullSecrets) || self.imagePullSecrets.all(name, name.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$'))",
    "pods.imagePullSecrets must be names of Secrets in the same namespace",
);

/// Where and how members' pods run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = rules)]
pub struct Pods {
    /// Node labels that a node must have to run the pods.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub node_selector: BTreeMap<String, String>,
    /// Tolerations of the pods.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// Pod anti-affinity across nodes. `Preferred` lets members share a node when there are too few; `Required` leaves a pod
    /// pending instead. Members that already share a node keep running, and the resource reports `SpreadViolated`. Spreading
    /// across zones is always preferred, never required.
    pub spread: Spread,
    /// The PriorityClass.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub priority_class_name: Option<String>,
    /// Secrets with which to pull the image.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 253)))]
    pub image_pull_secrets: Vec<String>,
    /// Time for a member to transfer leadership and exit, in seconds. On Kubernetes the pod gets 3 s more, in which the member
    /// keeps serving while its Service endpoint is withdrawn.
    #[schemars(range(min = 1, max = 3600))]
    pub termination_grace_period_seconds: i64,
}

/// Whether members may share a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Spread {
    /// Members share a node only when there are too few nodes.
    #[default]
    Preferred,
    /// Members never share a node.
    Required,
}

/// A pod toleration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = toleration_rules)]
pub struct Toleration {
    /// The taint's key; every key when absent, with operator `Exists`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 316))]
    pub key: Option<String>,
    /// `Equal` (by default) or `Exists`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["Equal", "Exists"]))]
    pub operator: Option<String>,
    /// The taint's value, with operator `Equal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub value: Option<String>,
    /// `NoSchedule`, `PreferNoSchedule` or `NoExecute`; every effect when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["NoSchedule", "PreferNoSchedule", "NoExecute"]))]
    pub effect: Option<String>,
    /// How long a `NoExecute` taint is tolerated, in seconds; forever when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub toleration_seconds: Option<i64>,
}

/// Resource requests and limits of each member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Resources {
    /// Resource requests (`cpu`, `memory`). A member sizes its caches and buffers from the memory request.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "crate::quantity::map_schema")]
    pub requests: BTreeMap<String, Quantity>,
    /// Resource limits. None by default: a CPU limit slows elections, and a member's own limits bound its memory.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "crate::quantity::map_schema")]
    pub limits: BTreeMap<String, Quantity>,
}

/// A partial PodTemplateSpec, merged over the operator's own as `kubectl apply` would (lists with a key by that key).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PodOverrides(pub serde_json::Map<String, serde_json::Value>);

impl JsonSchema for PodOverrides {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        "PodOverrides".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
    }
}

impl Default for Pods {
    fn default() -> Self {
        Self {
            node_selector: BTreeMap::new(),
            tolerations: Vec::new(),
            spread: Spread::default(),
            priority_class_name: None,
            image_pull_secrets: Vec::new(),
            termination_grace_period_seconds: 30,
        }
    }
}

impl Default for Resources {
    fn default() -> Self {
        let quantity = |name: &str, amount: &str| (name.to_owned(), Quantity(amount.into()));
        Self {
            requests: [quantity("cpu", "200m"), quantity("memory", "256Mi")].into(),
            limits: BTreeMap::new(),
        }
    }
}

fn rules(schema: &mut Schema) {
    attach(schema, &[IMAGE_PULL_SECRET]);
}

fn toleration_rules(schema: &mut Schema) {
    attach(schema, &[TOLERATION]);
}
