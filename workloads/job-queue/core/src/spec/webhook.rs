//! The request for a webhook call when a job or workflow finishes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One of the administrator's webhooks, and the results for which it is called.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WebhookSpec {
    /// A name in the JobQueue's `spec.webhooks`.
    pub name: String,
    /// The default is `always`.
    #[serde(default)]
    #[schema(inline)]
    pub when: WebhookCondition,
}

/// The results for which a webhook is called.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum WebhookCondition {
    /// Any result, also a cancellation.
    #[default]
    Always,
    /// A success.
    Succeeded,
    /// A failure, but not a cancellation.
    Failed,
}
