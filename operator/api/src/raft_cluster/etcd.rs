//! The settings of a RaftCluster's etcd listener and of its revision history.

use quorate_wire::raft_cluster as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach, attach_bounds};

/// A client certificate from the members' own CA could open their internal ports.
pub(super) const CLIENT_CA: Rule = (
    "!has(self.etcd) || !has(self.etcd.clientCaSecretName) || !has(self.tls) || self.tls.clients == 'Tls' && \
     (!has(self.tls.secretName) || self.tls.secretName != self.etcd.clientCaSecretName)",
    "etcd.clientCaSecretName needs tls.clients: Tls, and must name another Secret than tls.secretName",
);

/// Both APIs serve the same keys.
pub(super) const CLIENT_CA_NEEDS_AUTH: Rule = (
    "!has(self.etcd) || !has(self.etcd.clientCaSecretName) || !(has(self.auth) && has(self.auth.anonymous) && self.auth.anonymous)",
    "etcd.clientCaSecretName needs a password: with auth.anonymous, /kv would serve the same keys to any client",
);

/// `/kv` cannot compact.
pub(super) const HISTORY_IS_COMPACTED: Rule = (
    "!has(self.history) || self.history.retentionMs != 0 || self.history.maxBytes != 0 || has(self.etcd)",
    "history.retentionMs and history.maxBytes can both be 0 only with etcd: otherwise no client could compact the history",
);

const CLIENT_CA_NAME: Rule = (
    "!has(self.clientCaSecretName) || self.clientCaSecretName.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')",
    "etcd.clientCaSecretName must be the name of a Secret in the same namespace",
);

/// The listener for etcd's v3 API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = etcd_rules)]
pub struct RaftClusterEtcd {
    /// How often an idle watch with `progress_notify` gets the current revision, in milliseconds.
    pub progress_notify_interval_ms: i64,
    /// How long a token from `Authenticate` is valid, in milliseconds.
    pub auth_token_ttl_ms: i64,
    /// A Secret whose `ca.crt` signs client certificates. A certificate's common name is the etcd
    /// user. It needs TLS and a password.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub client_ca_secret_name: Option<String>,
}

/// Automatic compaction of past revisions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = history_rules)]
pub struct RaftClusterHistory {
    /// How long a past revision can be read and watched, in milliseconds. 0 means no limit.
    pub retention_ms: i64,
    /// The size of the history above which it is compacted early, in bytes. 0 means no limit.
    pub max_bytes: i64,
}

impl Default for RaftClusterEtcd {
    fn default() -> Self {
        Self {
            progress_notify_interval_ms: limits::PROGRESS_NOTIFY_INTERVAL_MS.default,
            auth_token_ttl_ms: limits::AUTH_TOKEN_TTL_MS.default,
            client_ca_secret_name: None,
        }
    }
}

impl Default for RaftClusterHistory {
    fn default() -> Self {
        Self {
            retention_ms: limits::HISTORY_RETENTION_MS.default,
            max_bytes: limits::HISTORY_MAX_BYTES.default,
        }
    }
}

fn etcd_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "etcd", &limits::OPTIONAL_LIMITS);
    attach(schema, &[CLIENT_CA_NAME]);
}

fn history_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "history", &limits::OPTIONAL_LIMITS);
}
