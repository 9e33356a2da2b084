//! `spec.rollout` and `status.rollout` of the custom resources: canary steps, rollback policy and progress.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

/// A step never reduces the number of updated members.
pub const STEPS_ASCEND: Rule = (
    "!has(self.steps) || self.steps.map(step, step.members).isSorted()",
    "rollout.steps must go up: each step must update at least as many members as the previous one",
);

/// Rollout strategy. By default, members are updated one at a time, and a revision that does not become ready is rolled back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = rules)]
pub struct RolloutSpec {
    /// What happens when an updated member does not become ready or violates `slo`.
    pub rollback: Rollback,
    /// Canary steps. After the last step the remaining members are updated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub steps: Vec<RolloutStep>,
}

/// The rollback policy for a failed revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Rollback {
    /// Restore the previous revision until the spec changes or the user retries.
    #[default]
    Automatic,
    /// Pause the rollout and wait for the user.
    Never,
}

/// One canary step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RolloutStep {
    /// Number of members in each pool that must be updated and caught up.
    #[schemars(range(min = 1, max = 1000))]
    pub members: i32,
    /// Duration of the analysis, in seconds. It compares the updated members' requests with `slo` and with the other members. If
    /// the cluster has one leader, the analysis is repeated with an updated member as leader. With fewer than 200 requests it is
    /// inconclusive, and the rollout pauses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 86_400))]
    pub analyse_seconds: Option<i64>,
    /// Whether the rollout then pauses until `quorate rollout promote` or the annotation `quorate.dev/rollout`.
    #[serde(default)]
    pub pause: bool,
}

/// The image and version of a revision, recorded for rollback.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Release {
    /// The image.
    pub image: String,
    /// The version that its binary should report, where the resource names one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// An upgrade, or another change of the pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rollout {
    /// The release being rolled out.
    pub target: Release,
    /// How many members run it and have become Ready and caught up.
    #[serde(default)]
    pub updated: i32,
    /// The phase and the canary step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
}

/// Progress of a canary rollout. It persists across operator restarts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// The current phase.
    pub phase: RolloutPhase,
    /// When the rollout started.
    pub started_at: Time,
    /// When the phase began. A decision quotes this time: `quorate.dev/rollout: promote TIME`.
    pub since: Time,
    /// Number of completed steps.
    #[serde(default)]
    pub step: i32,
    /// Human-readable explanation of the phase.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// Digest of the pod templates, which identifies the revision.
    pub template: String,
    /// The generation of the spec that requested the revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    /// Since when a member with the new revision has been unhealthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unhealthy_since: Option<Time>,
    /// Whether an updated member must be the leader during the analysis.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leads: bool,
    /// Name of the AnalysisRun, if Argo Rollouts does the analysis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analysis_run: Option<String>,
    /// Each member's request counters at the start of the analysis.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub baseline: Vec<Counted>,
}

/// The phase of a canary rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RolloutPhase {
    /// Waiting for updated members to become ready.
    Updating,
    /// Waiting for an analysis to finish.
    Analysing,
    /// Waiting for the user to promote or abort.
    Paused,
    /// The revision was rolled back and is not retried automatically.
    RolledBack,
}

impl RolloutPhase {
    /// Whether the rollout waits for a user's decision or a spec change.
    #[must_use]
    pub fn needs_user_action(self) -> bool {
        matches!(self, RolloutPhase::Paused | RolloutPhase::RolledBack)
    }
}

/// A snapshot of one member's request counters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Counted {
    /// The pod name.
    pub member: String,
    /// For each objective, the total requests and those that missed it.
    pub requests: Vec<i64>,
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &[STEPS_ASCEND]);
}
