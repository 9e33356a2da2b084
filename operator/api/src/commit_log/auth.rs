//! `spec.auth` of a CommitLog: how clients authenticate, and whom ACLs do not restrict.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

const RULES: [Rule; 3] = [
    (
        "!has(self.anonymous) || !self.anonymous || !has(self.usersSecretName) && !has(self.clientCaSecretName) && \
         !has(self.oauth) && !has(self.superUsers) && !self.allowEveryoneIfNoAclFound",
        "auth.anonymous cannot be combined with other fields of auth",
    ),
    (
        "(!has(self.usersSecretName) || self.usersSecretName.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')) && \
         (!has(self.clientCaSecretName) || self.clientCaSecretName.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$'))",
        "auth.usersSecretName and auth.clientCaSecretName must be names of Secrets in the same namespace",
    ),
    (
        "has(self.superUsers) ? size(self.superUsers) > 0 && self.superUsers.all(name, name.matches('^User:[^;]+$')) : \
         !has(self.usersSecretName) && !has(self.clientCaSecretName)",
        "auth.superUsers needs at least one principal if you name a Secret, each like User:admin and without a semicolon",
    ),
];

/// Authentication and authorization of clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct CommitLogAuth {
    /// If true, clients do not log in, and every client that reaches a broker has full access.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub anonymous: bool,
    /// A Secret whose keys are user names and whose values are passwords, for SASL and HTTP. Changes need no restart. Without it
    /// and `clientCaSecretName`, the operator generates the Secret `NAME-clg-auth` with the users `admin` and `app`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub users_secret_name: Option<String>,
    /// A Secret whose `ca.crt` signs client certificates. Their subject is the user name. It must not be the CA of `tls`, whose
    /// certificates give access to the brokers' internal ports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub client_ca_secret_name: Option<String>,
    /// If set, Kafka clients may also log in with an issuer's tokens, through SASL OAUTHBEARER. Needs TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<CommitLogOauth>,
    /// Principals that ACLs do not restrict, such as `User:admin` or `User:CN=admin`. The generated `admin` is always one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 1024)))]
    pub super_users: Vec<String>,
    /// Whether every authenticated user may use a resource that has no ACL, including the cluster itself.
    #[serde(default)]
    pub allow_everyone_if_no_acl_found: bool,
}

/// The issuer of the JSON Web Tokens that brokers accept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CommitLogOauth {
    /// The exact value of a token's `iss` claim.
    #[schemars(length(min = 1, max = 1024))]
    pub issuer: String,
    /// The URL of the issuer's JSON Web Key Set. It is `https`, or `http` on loopback.
    #[schemars(length(min = 1, max = 2048))]
    pub jwks_url: String,
    /// A value that a token's `aud` claim must have.
    #[schemars(length(min = 1, max = 1024))]
    pub audience: String,
    /// The top-level claim whose value follows `User:` in the principal. `sub` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub principal_claim: Option<String>,
    /// A Secret whose `ca.crt` verifies the server of `jwksUrl`, instead of the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub ca_secret_name: Option<String>,
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &RULES);
}
