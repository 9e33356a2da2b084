//! The operator actions that `quorate plan` predicts, such as starting or restarting a pod.

use serde::{Deserialize, Serialize};

/// A predicted action or wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlannedAction {
    /// What happens.
    #[serde(rename = "doing")]
    pub kind: ActionKind,
    /// The affected pod or claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "to")]
    pub target: Option<String>,
    /// The operator's message.
    #[serde(rename = "why")]
    pub reason: String,
}

/// The type of a predicted action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ActionKind {
    /// A new member starts.
    Start,
    /// A member restarts.
    Restart,
    /// A member is removed.
    Leave,
    /// The operator executes the action with this name, such as a member request.
    #[serde(rename = "act")]
    Action(String),
    /// A safety check refuses, with this refusal name.
    Refuse(String),
    /// The rollout pauses for approval. The dry run continues as if it were promoted.
    #[serde(rename = "ask")]
    AwaitApproval,
}
