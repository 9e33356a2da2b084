//! The webhook destinations of a JobQueue.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

const NAME: Rule = (
    "self.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
    "webhooks: a name must be a DNS label, such as on-call",
);
const ONE_URL: Rule = (
    "has(self.url) != has(self.urlSecret)",
    "webhooks: each needs exactly one of url and urlSecret",
);

/// A destination that jobs and workflows may notify when they finish.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct JobQueueWebhook {
    /// The name by which jobs and workflows refer to it.
    #[schemars(length(max = 63))]
    pub name: String,
    /// An http or https URL without credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub url: Option<String>,
    /// A Secret with the key `url`, for a confidential URL. Naming another Secret restarts the
    /// schedulers one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub url_secret: Option<String>,
    /// The tenants that may use it. If empty, all may.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 63)))]
    pub tenants: Vec<String>,
}

fn rules(schema: &mut Schema) {
    attach(schema, &[NAME, ONE_URL]);
}
