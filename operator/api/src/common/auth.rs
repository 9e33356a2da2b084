//! `spec.auth` of the custom resources: the password that clients must send.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

/// The name of a Secret is a DNS subdomain.
pub const PASSWORD_SECRET_NAME: Rule = (
    "!has(self.secretName) || self.secretName.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')",
    "auth.secretName must be the name of a Secret in the same namespace, with the key password",
);
const ANONYMOUS_HAS_NO_SECRET: Rule = (
    "!has(self.secretName) || !has(self.anonymous) || !self.anonymous",
    "auth.anonymous cannot be combined with auth.secretName; remove one",
);

/// The client password. By default the operator generates it, in the Secret `NAME-TAG-auth`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct Auth {
    /// Your own Secret with the key `password`, instead of the generated `NAME-TAG-auth`. Members reload it when it changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,
    /// If true, there is no password, and every client that reaches a member has full access.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub anonymous: bool,
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &[PASSWORD_SECRET_NAME, ANONYMOUS_HAS_NO_SECRET]);
}
