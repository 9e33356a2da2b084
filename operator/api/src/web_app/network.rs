//! How a WebApp is exposed and confined: `spec.ingress`, `spec.httpRoute` and `spec.security`.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{NetworkPolicyEgressRule, NetworkPolicyPeer};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::common::network_policy::{egress_rules, peers};
use crate::rules::{Rule, attach};

const SECURITY_RULES: [Rule; 2] = [
    (
        "!has(self.egress) || self.networkPolicy == 'strict'",
        "security.egress needs networkPolicy: strict",
    ),
    (
        "!has(self.clients) || self.networkPolicy != 'none'",
        "security.clients needs networkPolicy: ingress or strict",
    ),
];

/// The settings of the Ingress.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Ingress {
    /// The host name.
    #[schemars(length(min = 1, max = 253))]
    pub host: String,
    /// The path prefix. Defaults to `/`.
    #[schemars(length(min = 1, max = 1024))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The IngressClass. Defaults to the cluster's.
    #[schemars(length(min = 1, max = 253))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class_name: Option<String>,
    /// The Secret with the host's certificate.
    #[schemars(length(min = 1, max = 253))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_secret_name: Option<String>,
    /// Annotations of the Ingress.
    #[schemars(extend("maxProperties" = 64))]
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

/// The settings of the HTTPRoute.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HttpRoute {
    /// The Gateways to attach to.
    #[schemars(length(min = 1, max = 32))]
    pub parent_refs: Vec<ParentRef>,
    /// The host names. Defaults to those of the Gateway.
    #[schemars(length(max = 16), inner(length(max = 253)))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hostnames: Vec<String>,
    /// The path prefix. Defaults to `/`.
    #[schemars(length(min = 1, max = 1024))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
}

/// A Gateway.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ParentRef {
    /// Its name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Its namespace. Defaults to the WebApp's.
    #[schemars(length(min = 1, max = 63))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The name of one of its listeners. Defaults to all.
    #[schemars(length(min = 1, max = 253))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,
}

/// The NetworkPolicy and the security context.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = |schema: &mut Schema| attach(schema, &SECURITY_RULES))]
pub struct Security {
    /// `ingress` closes all ports but the application's. `strict` also limits egress to DNS,
    /// `uses`, the trace collector and `egress`. `none` restricts nothing.
    pub network_policy: Isolation,
    /// The NetworkPolicy peers that may reach `port`. Absent admits all unless another policy isolates the pods, and an empty list admits none.
    #[schemars(schema_with = "peers")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<Vec<NetworkPolicyPeer>>,
    /// Further NetworkPolicy egress rules.
    #[schemars(schema_with = "egress_rules")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress: Option<Vec<NetworkPolicyEgressRule>>,
    /// The Pod Security Standard that the pods meet. An image that runs as root needs `baseline`.
    pub pod_security_standard: PodSecurityStandard,
    /// The user ID. Defaults to the image's.
    #[schemars(range(min = 1, max = 2_147_483_647))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_as_user: Option<i64>,
}

/// The directions that the NetworkPolicy restricts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Isolation {
    /// Neither.
    None,
    /// Ingress.
    #[default]
    Ingress,
    /// Ingress and egress.
    Strict,
}

/// A level of the Pod Security Standards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PodSecurityStandard {
    /// Allows root and the runtime's default capabilities.
    Baseline,
    /// No root, capabilities or privilege escalation.
    #[default]
    Restricted,
}
