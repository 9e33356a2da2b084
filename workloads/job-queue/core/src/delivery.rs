//! Webhook calls, as the leader stores them and as its host makes them.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::scheduler::Millis;

/// A call that has not succeeded yet. Its key is `TENANT/WEBHOOK/SEQUENCE`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Delivery {
    /// The destination's name.
    pub webhook: String,
    /// The same in each retry, so that the receiver can drop duplicates.
    pub id: String,
    /// The request's body.
    pub body: Value,
    pub(crate) tenant: String,
    /// The job or workflow, as in the audit log.
    pub(crate) object: String,
    pub(crate) sequence: u64,
    pub(crate) created_at: Millis,
    pub(crate) due_at: Millis,
}

/// The result of one call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryResult {
    /// The key of the [`Delivery`].
    pub key: String,
    /// Its ID. A key is reused once its queue is empty.
    pub id: String,
    /// The HTTP status, if there was a response.
    pub status: Option<u16>,
}
