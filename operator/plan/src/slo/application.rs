//! The SLOs of an application, and the Argo Rollouts analysis that checks a new revision against them.

use quorate_api as api;
use serde_json::{Value, json};

use super::burn_rate::decimal;
use super::objective::Failures;
use super::status_alert::Scope;
use super::{
    AlertSpec, KindPanels, MetricTarget, Objective, RequestClass, RuleOptions, Series, Slo,
};
use crate::Owner;

/// Queries that replace the series of a request class.
pub(crate) struct UserQueries {
    pub requests: Series,
    pub errors: Series,
    pub slow: Option<Series>,
}

impl Slo {
    /// Without a class, it has no objectives.
    pub(crate) fn of_application(
        owner: &Owner,
        spec: api::Slo,
        class: Option<RequestClass>,
        queries: Option<UserQueries>,
        alert_specs: Vec<AlertSpec>,
        panels: fn() -> KindPanels,
    ) -> Self {
        let target = MetricTarget::of_application(owner);
        let standard = class
            .iter()
            .flat_map(|class| Objective::of(class, &spec, &target));
        let objectives = match queries {
            None => standard.collect(),
            Some(UserQueries {
                requests,
                errors,
                slow,
            }) => standard
                .zip([errors].into_iter().chain(slow))
                .map(|(objective, failed)| Objective {
                    requests: requests.clone(),
                    failures: Failures::Counted(failed),
                    ..objective
                })
                .collect(),
        };
        Self {
            target,
            scope: Scope::Resource,
            spec,
            classes: Vec::from_iter(class),
            objectives,
            alert_specs,
            panels,
            has_members: false,
            metadata: owner.meta(owner.rules_name(), "rules"),
            options: RuleOptions::default(),
        }
    }

    /// The spec of an AnalysisTemplate. A run fails as soon as the new pods miss an objective and
    /// do twice as badly as the others. If the others do as badly, it ends inconclusive.
    pub(crate) fn analysis_template(
        &self,
        seconds: u32,
        min_requests: i32,
        prometheus: &str,
    ) -> Value {
        let new = self.target.with_hash_argument();
        let provider =
            |query: String| json!({ "prometheus": { "address": prometheus, "query": query } });
        let interval = (seconds / 10).clamp(5, 60);
        let mut metrics = Vec::new();
        for objective in &self.objectives {
            let counts = |target: &MetricTarget| {
                let increase = |series: &Series| series.increase(seconds, target);
                (
                    format!("({})", objective.failures_by(&increase)),
                    increase(&objective.requests),
                )
            };
            let ((failed, served), (all_failed, all_served)) = (counts(&new), counts(&self.target));
            let allowed = decimal(objective.allowed_failures.into(), 5);
            let missed = format!(
                "({failed} >= {}) / {served} > {allowed}",
                self.spec.min_failures
            );
            let others =
                format!("({all_failed} - {failed}) / ({all_served} - {served} > 1) or vector(0)");
            metrics.push(json!({
                "name": objective.name(),
                "initialDelay": format!("{interval}s"),
                "interval": format!("{interval}s"),
                "count": seconds.div_ceil(interval),
                "successCondition": "len(result) == 0",
                "provider": provider(format!("({missed}) > 2 * ({others})")),
            }));
            // A clear failure can first show in the last scrape, and must not end as inconclusive.
            let shared = format!("({missed}) <= 2 * ({others})");
            let name = objective.name() + "-baseline";
            metrics.push(final_check(
                &name,
                seconds,
                "len(result) == 0",
                provider(shared),
            ));
        }
        let served = self.objectives[0].requests.increase(seconds, &new) + " or vector(0)";
        let enough = format!("result[0] >= {min_requests}");
        metrics.push(final_check("requests", seconds, &enough, provider(served)));
        json!({ "args": [{ "name": "hash" }], "metrics": metrics })
    }
}

/// A metric that is measured once, at the end, and is inconclusive unless it succeeds.
fn final_check(name: &str, seconds: u32, success: &str, provider: Value) -> Value {
    json!({
        "name": name,
        "initialDelay": format!("{seconds}s"),
        "successCondition": success,
        "failureCondition": "false",
        "provider": provider,
    })
}
