//! `spec.auth` of the custom resources: the password that clients must send.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

/// The name of a Secret is a DNS subdomain.
pub const PASSWORD_SECRET_NAME: Rule = (
    "self.secretName.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')",
    "auth.secretName must be the name of a Secret in the same namespace, with the key password",
);

/// The Secret that holds the client password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct Auth {
    /// A Secret with the key `password`. Members reload it when it changes.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &[PASSWORD_SECRET_NAME]);
}
