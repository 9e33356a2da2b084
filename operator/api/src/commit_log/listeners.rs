//! `spec.listeners` of a CommitLog: access for clients outside Kubernetes.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

const ADVERTISED_HOST: Rule = (
    "!has(self.advertisedHost) || self.advertisedHost.matches('^([-.a-zA-Z0-9]|[{]member[}])+$')",
    "listeners.external.advertisedHost must be a DNS name or an IPv4 address without a port, and may contain {member}",
);

const HOST_PER_BROKER: Rule = (
    "!has(self.advertisedHost) || self.type == 'NodePort' || self.advertisedHost.contains('{member}')",
    "listeners.external.advertisedHost must contain {member} for the type LoadBalancer, because all brokers use the same port",
);

/// Kafka listeners in addition to the one for clients inside Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CommitLogListeners {
    /// The listener for clients outside Kubernetes, on port 9094. Each broker gets a Service that is named after its pod.
    pub external: ExternalListener,
}

/// The listener for clients outside Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct ExternalListener {
    /// The type of the Services.
    #[serde(rename = "type")]
    pub type_: ExternalListenerType,
    /// Annotations of each Service. `{member}` in a value stands for the pod's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
    /// The host that brokers advertise instead of their node's or load balancer's address. `{member}` stands for the pod's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub advertised_host: Option<String>,
    /// Allows this listener with `auth.anonymous`. Every client that reaches it then has full access.
    #[serde(default)]
    pub allow_unauthenticated: bool,
}

/// The type of a broker's Service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ExternalListenerType {
    /// On a port of every node.
    NodePort,
    /// Through the cloud's load balancer.
    LoadBalancer,
}

/// Observed state of the external listener.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ExternalListenerStatus {
    /// The value of `bootstrap.servers` for clients outside Kubernetes.
    pub bootstrap_servers: String,
    /// The addresses of the brokers whose Service has one.
    pub addresses: Vec<ExternalAddress>,
}

/// The address of a broker's Service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ExternalAddress {
    /// The broker id.
    pub broker: i32,
    /// The host. If it is absent, the broker advertises the IP address of its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The port.
    pub port: i32,
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &[ADVERTISED_HOST, HOST_PER_BROKER]);
}
