//! The metrics of each resource's state: its conditions, its pods, and whether it serves.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prometheus::{IntGaugeVec, Opts};
use quorate_plan::slo::ResourceState;
use quorate_telemetry::metrics::Registry;

/// The gauges are rebuilt for each scrape, so a reason that has changed leaves no series behind.
#[derive(Clone, Debug)]
pub(crate) struct ResourceMetrics {
    /// By the value of the label `resource`.
    resources: Arc<Mutex<BTreeMap<String, ResourceState>>>,
    /// By the metric's name.
    gauges: BTreeMap<&'static str, IntGaugeVec>,
}

impl ResourceMetrics {
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = |name: &'static str, help: &str, labels: &[&str]| {
            let gauge = IntGaugeVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(gauge.clone()))?;
            Ok::<_, prometheus::Error>((name, gauge))
        };
        let gauges = [
            gauge(
                "quorate_operator_resource_condition",
                "1 for each condition in a resource's status.",
                &["resource", "type", "status", "reason"],
            )?,
            gauge(
                "quorate_operator_resource_availability",
                "1 for a resource's state (Serving, Down, Starting, Restarting or Stopped), with the reason of Ready.",
                &["resource", "state", "reason"],
            )?,
            gauge(
                "quorate_operator_resource_ready_pods",
                "A resource's ready pods.",
                &["resource"],
            )?,
            gauge(
                "quorate_operator_resource_wanted_pods",
                "The pods that a resource's spec asks for.",
                &["resource"],
            )?,
            gauge(
                "quorate_operator_resource_data_reset",
                "1 for a resource that has lost stored data, until it is restored or the loss is accepted.",
                &["resource"],
            )?,
            gauge(
                "quorate_operator_rollout_asks",
                "1 for a resource whose rollout awaits a decision.",
                &["resource"],
            )?,
        ];
        Ok(Self {
            resources: Arc::default(),
            gauges: gauges.into(),
        })
    }

    pub fn set(&self, resource: String, state: ResourceState) {
        self.lock().insert(resource, state);
    }

    pub fn remove(&self, resource: &str) {
        self.lock().remove(resource);
    }

    pub fn clear(&self) {
        self.lock().clear();
    }

    /// Fills the gauges and runs `gather`. The lock keeps a concurrent scrape from emptying them.
    pub fn while_current<T>(&self, gather: impl FnOnce() -> T) -> T {
        let resources = self.lock();
        for gauge in self.gauges.values() {
            gauge.reset();
        }
        for (resource, state) in &*resources {
            for sample in state.samples(resource) {
                let values: Vec<_> = sample.labels.iter().map(|(_, value)| *value).collect();
                let gauge = self.gauges[sample.metric].with_label_values(&values);
                gauge.set(sample.value.into());
            }
        }
        gather()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, ResourceState>> {
        self.resources
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use jiff::Timestamp;
    use quorate_engine::Key;
    use quorate_plan::Observed;
    use quorate_plan::slo::PodCounts;
    use serde_json::{Value, json};

    use super::*;
    use crate::metrics::Metrics;

    /// A resource that has lost data, and is not Ready for this reason.
    pub(crate) fn state(reason: &str) -> ResourceState {
        let ready = json!({
            "type": "Ready", "status": "False", "reason": reason, "message": "", "lastTransitionTime": "2027-01-01T00:00:00Z",
        });
        let status = json!({ "conditions": [ready], "data": { "groupLost": true } });
        let pods = PodCounts::of(&Observed::default(), None, Timestamp::UNIX_EPOCH);
        ResourceState::of(&Value::Null, &status, pods)
    }

    #[test]
    fn series_end_with_their_reason_their_resource_and_the_lease() {
        let metrics = Metrics::new().unwrap();
        let key = |name: &str| Key {
            namespace: "n".into(),
            name: name.into(),
        };
        let exports = |text: &str| metrics.text().unwrap().contains(text);
        metrics.set_state("Cache", &key("a"), state("RolledBack"));
        metrics.set_state("Cache", &key("b"), state("Forming"));
        assert!(exports(
            r#"quorate_operator_resource_condition{reason="RolledBack",resource="Cache n/a",status="False",type="Ready"} 1"#
        ));
        assert!(exports(r#"rollout_asks{resource="Cache n/a"} 1"#));

        metrics.set_state("Cache", &key("a"), state("NoLeader"));
        assert!(exports("NoLeader") && !exports("RolledBack") && !exports("rollout_asks{"));
        metrics.forget("Cache", &key("a"));
        assert!(!exports("n/a") && exports("n/b"));
        metrics.forget_all();
        assert!(!exports("n/b"));
    }
}
