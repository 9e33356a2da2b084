//! The container settings of a WebApp. Most are Kubernetes' own types. Their schemas are written
//! here, because the generated ones are large and unbounded.

use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::rules::{Rule, attach};

const VOLUME_RULES: [Rule; 1] = [(
    "self.mountPath.startsWith('/') && !(has(self.secretName) && has(self.configMapName))",
    "volumes need an absolute mountPath, and at most one of secretName and configMapName",
)];

/// A folder in the container. Without a source, it is empty and writable.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = |schema: &mut Schema| attach(schema, &VOLUME_RULES))]
pub struct Volume {
    /// The path in the container.
    #[schemars(length(min = 1, max = 1024))]
    pub mount_path: String,
    /// A Secret whose keys become files.
    #[schemars(length(min = 1, max = 253))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
    /// A ConfigMap whose keys become files.
    #[schemars(length(min = 1, max = 253))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_name: Option<String>,
}

/// The part of the pod template that has no field of its own.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PodOverrides {
    /// The pods' metadata.
    pub metadata: PodMetadata,
}

/// The user's labels and annotations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PodMetadata {
    /// Labels, except those that the operator sets.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub labels: BTreeMap<String, String>,
    /// Annotations.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
}

fn object(required: &[&str], properties: Value) -> Value {
    let mut schema = json!({ "type": "object", "properties": properties });
    if !required.is_empty() {
        schema["required"] = json!(required);
    }
    schema
}

fn list(item: Value) -> Schema {
    json_schema!({ "type": "array", "maxItems": 1024, "items": item })
}

pub(super) fn env(_: &mut SchemaGenerator) -> Schema {
    let text = json!({ "type": "string" });
    let key = json!({ "name": text, "key": text, "optional": { "type": "boolean" } });
    let key = object(&["name", "key"], key);
    let source = json!({
        "secretKeyRef": key,
        "configMapKeyRef": key,
        "fieldRef": object(&["fieldPath"], json!({ "fieldPath": text })),
        "resourceFieldRef": object(&["resource"], json!({ "resource": text, "divisor": text })),
    });
    let variable = json!({ "name": text, "value": text, "valueFrom": object(&[], source) });
    list(object(&["name"], variable))
}

pub(super) fn env_from(_: &mut SchemaGenerator) -> Schema {
    let text = json!({ "type": "string" });
    let named = object(
        &["name"],
        json!({ "name": text, "optional": { "type": "boolean" } }),
    );
    list(object(
        &[],
        json!({ "prefix": text, "secretRef": named, "configMapRef": named }),
    ))
}

pub(super) fn probe(_: &mut SchemaGenerator) -> Schema {
    let (text, number) = (json!({ "type": "string" }), json!({ "type": "integer" }));
    let port = json!({ "x-kubernetes-int-or-string": true, "default": "http" });
    let header = object(&["name", "value"], json!({ "name": text, "value": text }));
    let http = json!({ "path": text, "port": port, "scheme": text, "httpHeaders": list(header) });
    json_schema!({ "type": "object", "properties": {
        "httpGet": object(&[], http),
        "tcpSocket": object(&[], json!({ "port": port })),
        "grpc": object(&["port"], json!({ "port": number, "service": text })),
        "exec": object(&["command"], json!({ "command": list(text.clone()) })),
        "initialDelaySeconds": number,
        "periodSeconds": number,
        "timeoutSeconds": number,
        "successThreshold": number,
        "failureThreshold": number,
    }})
}
