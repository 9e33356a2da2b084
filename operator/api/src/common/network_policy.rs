//! `spec.networkPolicy` of the custom resources.
//!
//! Peers and rules are Kubernetes' own types. Their schemas are written here, because the generated ones are large and unbounded.

use k8s_openapi::api::networking::v1::{NetworkPolicyEgressRule, NetworkPolicyPeer};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

const SETTINGS_ARE_USED: Rule = (
    "!has(self.enabled) || self.enabled || !has(self.clients) && !has(self.monitoring) && !has(self.egress)",
    "networkPolicy: clients, monitoring and egress need enabled: true",
);

/// The settings of the generated NetworkPolicy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(transform = rules)]
pub struct NetworkPolicy {
    /// If false, the operator creates no NetworkPolicy and deletes its own.
    pub enabled: bool,
    /// The NetworkPolicy peers that may reach the client and health ports. Absent admits all to the client ports unless another policy isolates the pods, and an empty list admits none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "peers")]
    pub clients: Option<Vec<NetworkPolicyPeer>>,
    /// Further NetworkPolicy peers that may reach the health port, whose metrics and status show names such as those of topics and queues. Absent admits the usual namespaces of Prometheus, unless `clients` is set or another policy isolates the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "peers")]
    pub monitoring: Option<Vec<NetworkPolicyPeer>>,
    /// NetworkPolicy egress rules. If set, even empty, the pods reach only each other, DNS, the servers that the spec names by address or Service, and these destinations.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "egress_rules")]
    pub egress: Option<Vec<NetworkPolicyEgressRule>>,
}

impl Default for NetworkPolicy {
    fn default() -> Self {
        Self {
            enabled: true,
            clients: None,
            monitoring: None,
            egress: None,
        }
    }
}

fn rules(schema: &mut Schema) {
    attach(schema, &[SETTINGS_ARE_USED]);
}

fn list(items: Schema) -> Schema {
    json_schema!({ "type": "array", "maxItems": 64, "items": items })
}

fn string(max_length: usize) -> Schema {
    json_schema!({ "type": "string", "maxLength": max_length })
}

fn selector() -> Schema {
    let expression = json_schema!({ "type": "object", "required": ["key", "operator"], "properties": {
        "key": string(317),
        "operator": { "type": "string", "enum": ["In", "NotIn", "Exists", "DoesNotExist"] },
        "values": list(string(63)),
    }});
    json_schema!({ "type": "object", "properties": {
        "matchLabels": { "type": "object", "maxProperties": 64, "additionalProperties": { "type": "string" } },
        "matchExpressions": list(expression),
    }})
}

pub(crate) fn peers(_: &mut SchemaGenerator) -> Schema {
    list(json_schema!({ "type": "object", "properties": {
        "podSelector": selector(),
        "namespaceSelector": selector(),
        "ipBlock": { "type": "object", "required": ["cidr"], "properties": { "cidr": string(49), "except": list(string(49)) } },
    }}))
}

pub(crate) fn egress_rules(generator: &mut SchemaGenerator) -> Schema {
    let number = json_schema!({ "type": "integer", "minimum": 1, "maximum": 65535 });
    let port = json_schema!({ "type": "object", "properties": {
        "port": number,
        "endPort": number,
        "protocol": { "type": "string", "enum": ["TCP", "UDP", "SCTP"] },
    }});
    list(
        json_schema!({ "type": "object", "properties": { "to": peers(generator), "ports": list(port) } }),
    )
}
