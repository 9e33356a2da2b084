//! The generic form of the operator's admin requests to a cluster member, and the error body (RFC 9457) of a refused one.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// `POST /admin/{path}` with a JSON body: a [`crate::GroupRequest`] or a kind-specific request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MemberRequest {
    /// A stable name, for events, metric labels and counters.
    pub name: &'static str,
    /// What follows `/admin/`.
    pub path: String,
    pub body: Value,
}

impl MemberRequest {
    /// A request; a body that is no JSON (a map with keys that are no strings) becomes `null`, which every listener refuses.
    pub fn new(name: &'static str, path: &str, body: &impl Serialize) -> Self {
        Self {
            name,
            path: path.to_owned(),
            body: serde_json::to_value(body).unwrap_or(Value::Null),
        }
    }
}

/// Problem details (RFC 9457), the body of every error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// A stable name, such as `https://quorate.dev/problems/outcome-unknown`.
    #[serde(rename = "type")]
    pub kind: String,
    /// A short summary.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What happened and what to do next.
    pub detail: String,
    /// The field, parameter or header that is wrong, of a 400.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// The leader's client URL, if known, of a 503.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
}

/// The prefix of every [`Problem::kind`].
pub const PROBLEM_BASE: &str = "https://quorate.dev/problems/";
