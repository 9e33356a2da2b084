//! How members come to another revision, and how far they have come.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

/// A step takes the new revision from nobody.
pub const STEPS_GO_UP: Rule = (
    "!has(self.steps) || self.steps.map(step, step.members).isSorted()",
    "rollout.steps must go up: each gives the new revision to as many members as the one before it, or to more",
);

/// How members come to another revision. Without it they get it one after another, and one that does not come up stops it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = rules)]
pub struct RolloutSpec {
    /// What becomes of a revision with which a member does not come up, or that serves clients worse than `slo` says.
    pub rollback: Rollback,
    /// Where it stops on its way. After the last step the members that are left get it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub steps: Vec<RolloutStep>,
}

/// What becomes of a revision that does not do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Rollback {
    /// What ran before takes its place, until the spec asks for something else or somebody says to try again.
    #[default]
    Automatic,
    /// It stays where it is, and waits for a person.
    Never,
}

/// A place at which a new revision stops on its way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RolloutStep {
    /// So many members of each pool have it by then, and are caught up.
    #[schemars(range(min = 1, max = 1000))]
    pub members: i32,
    /// For how many seconds what they answer is then held against `slo`, and against what the others answer. Where one member
    /// leads, once more with the leader among them. Fewer than 200 requests tell nothing, and a person is asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 86_400))]
    pub analyse_seconds: Option<i64>,
    /// Whether a person is then waited for: `quorate rollout promote`, or the annotation `quorate.dev/rollout`.
    #[serde(default)]
    pub pause: bool,
}

/// What runs in the pods: enough to go back to it.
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
    /// What every member shall run.
    pub target: Release,
    /// How many members run it, Ready and caught up.
    #[serde(default)]
    pub updated: i32,
    /// Where it stands, if `spec.rollout` says how it goes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
}

/// Where a revision stands on its way. It outlives the operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// What is waited for.
    pub phase: RolloutPhase,
    /// When the rollout started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// Older name of `startedAt`, with the same value.
    pub begun: Time,
    /// Since when. Whoever answers names this time: `quorate.dev/rollout: promote TIME`.
    pub since: Time,
    /// How many steps are over.
    #[serde(default)]
    pub step: i32,
    /// Why, in words.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// What tells the revision from others: a digest of the pods' templates.
    pub template: String,
    /// The generation of the spec that asks for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    /// Since when a member with the new revision has been unhealthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unhealthy_since: Option<Time>,
    /// Older name of `unhealthySince`, with the same value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ails: Option<Time>,
    /// Whether one of those that have it is to lead while it is analysed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leads: bool,
    /// The AnalysisRun that judges it, where Argo Rollouts does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analysis_run: Option<String>,
    /// Each member's request counters at the start of the analysis.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub baseline: Vec<Counted>,
    /// Older name of `baseline`, with the same value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub counted: Vec<Counted>,
}

impl Progress {
    /// Copies each field that has two names to its newer name. The operator reads only the older names, because every release
    /// writes them.
    pub fn fill_aliases(&mut self) {
        self.started_at = Some(self.begun.clone());
        self.unhealthy_since.clone_from(&self.ails);
        self.baseline.clone_from(&self.counted);
    }
}

/// What a new revision waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RolloutPhase {
    /// Members to come up with it.
    Updating,
    /// The end of an analysis.
    Analysing,
    /// A person.
    Paused,
    /// Another spec: it was taken back, and is not tried again.
    RolledBack,
}

impl RolloutPhase {
    /// Whether it goes no further before a person says something, or asks for something else.
    #[must_use]
    pub fn asks(self) -> bool {
        matches!(self, RolloutPhase::Paused | RolloutPhase::RolledBack)
    }
}

/// What a member had counted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Counted {
    /// Its name (the pod's).
    pub member: String,
    /// Of each objective the requests, and those among them that missed it.
    pub requests: Vec<i64>,
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &[STEPS_GO_UP]);
}
