//! `spec.auth` of a CommitLog: how clients authenticate, and whom ACLs do not restrict.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

const RULES: [Rule; 3] = [
    (
        "has(self.usersSecretName) || has(self.clientCaSecretName)",
        "auth needs usersSecretName, clientCaSecretName or both",
    ),
    (
        "(!has(self.usersSecretName) || self.usersSecretName.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')) && \
         (!has(self.clientCaSecretName) || self.clientCaSecretName.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$'))",
        "auth.usersSecretName and auth.clientCaSecretName must be names of Secrets in the same namespace",
    ),
    (
        "size(self.superUsers) > 0 && self.superUsers.all(name, name.matches('^User:[^;]+$'))",
        "auth.superUsers needs at least one principal, each like User:admin and without a semicolon",
    ),
];

/// Authentication and authorization of clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct CommitLogAuth {
    /// A Secret whose keys are user names and whose values are passwords, for SASL and HTTP. Changes need no restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub users_secret_name: Option<String>,
    /// A Secret whose `ca.crt` signs client certificates. Their subject is the user name. It must not be the CA of `tls`, whose
    /// certificates give access to the brokers' internal ports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub client_ca_secret_name: Option<String>,
    /// Principals that ACLs do not restrict, such as `User:admin` or `User:CN=admin`.
    #[schemars(length(max = 64), inner(length(max = 1024)))]
    pub super_users: Vec<String>,
    /// Whether every authenticated user may use a resource that has no ACL, including the cluster itself.
    #[serde(default)]
    pub allow_everyone_if_no_acl_found: bool,
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &RULES);
}
