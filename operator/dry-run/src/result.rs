//! The result of a dry run.

use serde::{Deserialize, Serialize};

use crate::changes::ObjectDiff;
use crate::planned_action::PlannedAction;

/// The predicted result of applying a resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DryRunResult {
    /// The changed fields of an existing resource, one line each. The host fills it in.
    #[serde(default)]
    pub fields: Vec<String>,
    /// The members and data that the edit removes. The host fills it in.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The objects that are created or changed, in apply order.
    pub objects: Vec<ObjectDiff>,
    /// The actions, in order.
    #[serde(rename = "acts")]
    pub actions: Vec<PlannedAction>,
    /// The steady state at the end.
    #[serde(rename = "ending")]
    pub final_state: FinalState,
}

/// The state of the resource at the end of a dry run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FinalState {
    /// Whether it is Ready, and neither progressing nor degraded.
    pub is_ready: bool,
    /// The message of the most relevant condition.
    pub message: String,
}
