//! `spec.autoscaling` and `spec.rollout` of a WebApp.

use k8s_openapi::api::autoscaling::v2::MetricSpec;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

const AUTOSCALING_RULES: [Rule; 1] = [(
    "self.minReplicas <= self.maxReplicas",
    "autoscaling.minReplicas must not exceed maxReplicas",
)];
const ROLLOUT_RULES: [Rule; 1] = [(
    "!has(self.steps) || self.strategy == 'Canary' && self.steps.map(step, step.weight).isSorted()",
    "rollout.steps needs the strategy Canary, and weights that go up",
)];

/// The settings of the HorizontalPodAutoscaler.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = |schema: &mut Schema| attach(schema, &AUTOSCALING_RULES))]
pub struct Autoscaling {
    /// If false, `replicas` sets the number of pods.
    pub enabled: bool,
    /// The lowest number of pods.
    #[schemars(range(min = 1, max = 10_000))]
    pub min_replicas: i32,
    /// The highest number of pods.
    #[schemars(range(min = 1, max = 10_000))]
    pub max_replicas: i32,
    /// The average CPU use, in percent of the request. Defaults to 70 if there are no `metrics`.
    #[serde(rename = "targetCPUUtilization")]
    #[schemars(range(min = 1, max = 10_000))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_cpu_utilization: Option<i32>,
    /// Further metrics, as in a HorizontalPodAutoscaler of `autoscaling/v2`.
    #[schemars(schema_with = "metrics")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricSpec>,
}

impl Default for Autoscaling {
    fn default() -> Self {
        Self {
            enabled: true,
            min_replicas: 2,
            max_replicas: 10,
            target_cpu_utilization: None,
            metrics: Vec::new(),
        }
    }
}

fn metrics(_: &mut SchemaGenerator) -> Schema {
    let metric = json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    json_schema!({ "type": "array", "maxItems": 16, "items": metric })
}

/// The settings of the Argo Rollout.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = |schema: &mut Schema| attach(schema, &ROLLOUT_RULES))]
pub struct Rollout {
    /// How traffic moves to a new revision: `Canary` or `BlueGreen`.
    pub strategy: Strategy,
    /// The canary's steps. Defaults to one with the weight 25.
    #[schemars(length(max = 16))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<CanaryStep>,
    /// How long each analysis compares the new pods with `slo`. At least three scrape intervals.
    #[schemars(range(min = 10, max = 86_400))]
    pub analyse_seconds: i32,
    /// With fewer requests to the new pods, a canary pauses, and a blue-green rollout is rolled back.
    #[schemars(range(min = 0, max = 1_000_000))]
    pub min_requests: i32,
}

impl Default for Rollout {
    fn default() -> Self {
        Self {
            strategy: Strategy::default(),
            steps: Vec::new(),
            analyse_seconds: 120,
            min_requests: 200,
        }
    }
}

/// A strategy of Argo Rollouts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Strategy {
    /// Replaces the pods in steps, with an analysis after each.
    #[default]
    Canary,
    /// Switches all traffic at once, and switches back if the analysis fails.
    BlueGreen,
}

/// One canary step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CanaryStep {
    /// The percentage of pods that run the new revision.
    #[schemars(range(min = 1, max = 100))]
    pub weight: i32,
    /// Whether the rollout pauses after the analysis until it is promoted.
    #[serde(default)]
    pub pause: bool,
}
