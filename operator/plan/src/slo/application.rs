//! The SLOs of an application, and the Argo Rollouts analysis that checks a new revision against them.

use quorate_api as api;
use serde_json::{Value, json};

use super::burn_rate::decimal;
use super::objective::Failures;
use super::scrape_check::{SCRAPED, ScrapeCheck};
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

/// The shortest time in which every scrape must fail before a revision is rolled back.
const MIN_SCRAPE_WINDOW_SECONDS: u32 = 10;

const IS_EMPTY: &str = "len(result) == 0";

/// The parameters of an AnalysisTemplate.
pub(crate) struct AnalysisSettings<'a> {
    pub seconds: u32,
    pub scrape_seconds: u32,
    pub min_requests: i32,
    /// Whether the new pods have all traffic. Too few requests then fail the run, because they may
    /// be all that a broken revision has counted.
    pub has_all_traffic: bool,
    /// The URL of Prometheus.
    pub prometheus: &'a str,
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
    /// do twice as badly as the others, or cannot be scraped while the others can. If the others do
    /// as badly, it ends inconclusive.
    pub(crate) fn analysis_template(&self, settings: &AnalysisSettings<'_>) -> Value {
        let AnalysisSettings {
            seconds,
            scrape_seconds,
            min_requests,
            has_all_traffic,
            prometheus,
        } = *settings;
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
            let worse = provider(format!("({missed}) > 2 * ({others})"));
            let count = seconds.div_ceil(interval);
            metrics.push(repeated_check(
                &objective.name(),
                interval,
                interval,
                count,
                worse,
            ));
            // A clear failure can first show in the last scrape, and must not end as inconclusive.
            let shared = provider(format!("({missed}) <= 2 * ({others})"));
            let name = objective.name() + "-baseline";
            metrics.push(or_inconclusive(final_check(
                &name, seconds, IS_EMPTY, shared,
            )));
        }
        // The first window begins with the run, because scrapes fail until a pod has started.
        let window = (2 * scrape_seconds).max(MIN_SCRAPE_WINDOW_SECONDS);
        let scrapes = ScrapeCheck::new(&self.target, &new, &format!("[{window}s]"));
        let count = seconds.saturating_sub(window) / interval + 1;
        let served = self.objectives[0].requests.increase(seconds, &new) + " or vector(0)";
        let enough = format!("result[0] >= {min_requests}");
        let enough = final_check("minRequests", seconds, &enough, provider(served));
        // Argo Rollouts reports the first of the metrics that fail together.
        metrics.extend([
            repeated_check(
                SCRAPED,
                window,
                interval,
                count,
                provider(scrapes.failing()),
            ),
            final_check(
                "new-pods-discovered",
                seconds,
                IS_EMPTY,
                provider(scrapes.undiscovered()),
            ),
            if has_all_traffic {
                enough
            } else {
                or_inconclusive(enough)
            },
        ]);
        json!({ "args": [{ "name": "hash" }], "metrics": metrics })
    }
}

/// A metric that fails at the first result of its query. The times are in seconds.
fn repeated_check(name: &str, delay: u32, interval: u32, count: u32, provider: Value) -> Value {
    json!({
        "name": name,
        "initialDelay": format!("{delay}s"),
        "interval": format!("{interval}s"),
        "count": count,
        "successCondition": IS_EMPTY,
        "provider": provider,
    })
}

/// A metric that is measured once, at the end, and fails unless it succeeds.
fn final_check(name: &str, seconds: u32, success: &str, provider: Value) -> Value {
    json!({
        "name": name,
        "initialDelay": format!("{seconds}s"),
        "successCondition": success,
        "provider": provider,
    })
}

/// Makes a metric inconclusive where it would fail.
fn or_inconclusive(mut metric: Value) -> Value {
    metric["failureCondition"] = json!("false");
    metric
}
