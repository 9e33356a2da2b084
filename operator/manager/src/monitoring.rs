//! The Prometheus alerts and the Grafana dashboard for the operator itself.

use quorate_plan::slo::{
    ALL_RESOURCES, AlertCondition, AlertSpec, Dashboard, Panel, Section, Series, Severity, Slo,
    status_section,
};

use crate::manifests::{NAME, NAMESPACE};

/// Its own alerts, and those on the status of resources whose rules cannot raise them.
pub fn slo() -> Slo {
    // Resources keep serving without the operator, so these alerts do not page.
    let alert_spec = |name, series, when, minutes, summary: &str| AlertSpec {
        name,
        severity: Severity::Ticket,
        series,
        by: &[],
        when,
        minutes,
        summary: summary.into(),
    };
    let rounds = Series::of("quorate_operator_reconcile_duration_seconds_count");
    let alert_specs = vec![
        alert_spec(
            "QuorateOperatorGone",
            Series::of("quorate_operator_is_leader"),
            AlertCondition::NoneAbove(0),
            5,
            "no operator holds the leader lease. Resources keep serving but are not repaired, scaled or upgraded",
        ),
        alert_spec(
            "QuorateOperatorFails",
            rounds.with("result", &["denied", "foreign", "refused", "unavailable"]),
            AlertCondition::Increases,
            15,
            "reconciles have been failing for 15 minutes. Check the operator's log and the resources' conditions",
        ),
    ];
    Slo::of_operator(NAMESPACE, NAME, alert_specs)
}

/// The operator's dashboard.
pub fn dashboard(description: &str) -> Dashboard {
    let rate = |labels: &str, counter: &str| {
        format!("sum by ({labels}) (rate({counter}[$__rate_interval]))")
    };
    let recent =
        |labels: &str, counter: &str| format!("sum by ({labels}) (increase({counter}[5m]))");
    let durations = rate(
        "le, kind",
        "quorate_operator_reconcile_duration_seconds_bucket",
    );
    let reconciles = vec![
        Panel::stat(
            "Leader",
            "short",
            "The operator that holds the leader election lease.",
        )
        .query("max by (pod) (quorate_operator_is_leader) > 0", "{{pod}}")
        .showing_name()
        .alerts(&["QuorateOperatorGone"]),
        Panel::stat(
            "Rollouts awaiting a decision",
            "short",
            "Rollouts that are paused, inconclusive or rolled back.",
        )
        .query("count(quorate_operator_rollout_asks > 0) or vector(0)", "")
        .bad_from(1.0, 10.0),
        Panel::chart("Reconcile rate", "ops", "Reconciles per second, by result.")
            .query(
                rate(
                    "result",
                    "quorate_operator_reconcile_duration_seconds_count",
                ),
                "{{result}}",
            )
            .alerts(&["QuorateOperatorFails"]),
        Panel::chart(
            "Reconcile latency (p99)",
            "s",
            "Duration of one reconcile, by kind.",
        )
        .query(format!("histogram_quantile(0.99, {durations})"), "{{kind}}"),
        Panel::chart(
            "API server requests",
            "reqps",
            "Requests to the Kubernetes API server.",
        )
        .query(
            rate("verb, resource", "quorate_operator_api_requests_total"),
            "{{verb}} {{resource}}",
        )
        .alerts(&["QuorateOperatorFails"]),
    ];
    let changes = vec![
        Panel::chart(
            "Actions (5m)",
            "short",
            "Actions that the operator carried out.",
        )
        .query(
            recent("kind, action", "quorate_operator_actions_total"),
            "{{kind}} {{action}}",
        )
        .when_empty("No actions"),
        Panel::chart(
            "Postponed by safety checks (5m)",
            "short",
            "Disruptive actions, such as pod restarts, that a safety check postponed, by reason.",
        )
        .query(
            recent("kind, refusal", "quorate_operator_refusals_total"),
            "{{kind}} {{refusal}}",
        )
        .when_empty("Nothing postponed"),
        Panel::chart(
            "Drift corrections (5m)",
            "short",
            "Owned objects that were restored after an outside edit or deletion.",
        )
        .query(
            recent("object, drift", "quorate_operator_drift_total"),
            "{{object}} {{drift}}",
        )
        .when_empty("No drift"),
        Panel::chart(
            "Rollouts awaiting a decision",
            "short",
            "1 while the resource's rollout needs a decision.",
        )
        .query("quorate_operator_rollout_asks", "{{resource}}")
        .when_empty("None")
        .alerts(&["QuorateRolloutAsks"]),
    ];
    let sections = vec![
        Section::new("Reconciles", reconciles),
        Section::new("Changes", changes),
        status_section(ALL_RESOURCES),
    ];
    Dashboard::new("operator", "operator", description, sections)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::metrics::Metrics;
    use crate::resource_metrics::tests::state;

    #[test]
    fn every_queried_metric_is_exported() {
        let metrics = Metrics::new().unwrap();
        metrics.observe_reconcile("Cache", "unavailable", Duration::from_millis(1));
        metrics.refused("Cache", "a");
        metrics.acted("Cache", "b");
        metrics.drifted("Service", "Edited");
        metrics.requested("get", "pods", "200");
        let key = quorate_engine::Key {
            namespace: "n".into(),
            name: "a".into(),
        };
        metrics.set_state("Cache", &key, state("RolledBack"));
        let counted = metrics.text().unwrap();
        let documents = [
            serde_json::to_string(&dashboard("")).unwrap(),
            serde_json::to_string(&slo().rules()).unwrap(),
        ];
        let is_name_char = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        for text in documents {
            let mut names = text.split(|letter| !is_name_char(letter));
            let mut found = 0;
            while let Some(name) = names.find(|name| name.starts_with("quorate_operator_")) {
                found += 1;
                assert!(
                    counted.contains(&format!("\n{name}")),
                    "{name} is not counted"
                );
            }
            assert!(found > 0, "{text}");
        }
    }
}
