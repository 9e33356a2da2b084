//! The series that the operator exports about each resource, on Kubernetes and under `quorate up`.

use super::resource_state::ResourceState;

pub(super) const AVAILABILITY: &str = "quorate_operator_resource_availability";
pub(super) const CONDITION: &str = "quorate_operator_resource_condition";
const READY_PODS: &str = "quorate_operator_resource_ready_pods";
const WANTED_PODS: &str = "quorate_operator_resource_wanted_pods";
pub(super) const DATA_RESET: &str = "quorate_operator_resource_data_reset";
pub(super) const ROLLOUT_ASKS: &str = "quorate_operator_rollout_asks";

/// The current value of one series.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusSample<'a> {
    pub metric: &'static str,
    /// Names and values, beginning with `resource`.
    pub labels: Vec<(&'static str, &'a str)>,
    pub value: i32,
}

impl ResourceState {
    /// Its series. `resource` is its display name, such as `RaftCluster default/demo`.
    pub fn samples<'a>(&'a self, resource: &'a str) -> Vec<StatusSample<'a>> {
        let sample = |metric, labels: &[(&'static str, &'a str)], value| StatusSample {
            metric,
            labels: [&[("resource", resource)][..], labels].concat(),
            value,
        };
        let state = [
            ("state", self.availability.as_ref()),
            ("reason", self.cause()),
        ];
        let mut samples = vec![
            sample(AVAILABILITY, &state, 1),
            sample(READY_PODS, &[], self.pods.ready),
            sample(WANTED_PODS, &[], self.pods.wanted),
        ];
        for condition in &self.conditions {
            let labels = [
                ("type", condition.type_.as_str()),
                ("status", condition.status.as_str()),
                ("reason", condition.reason.as_str()),
            ];
            samples.push(sample(CONDITION, &labels, 1));
        }
        samples.extend(self.is_data_reset.then(|| sample(DATA_RESET, &[], 1)));
        samples.extend(self.awaits_decision.then(|| sample(ROLLOUT_ASKS, &[], 1)));
        samples
    }
}
