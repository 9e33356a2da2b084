//! Canary analysis by an Argo Rollouts AnalysisRun, which queries Prometheus. The operator prefers it to its built-in analysis.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_api::Progress;
use serde_json::json;

use super::analysis::{Analysis, AnalysisWindow, CounterAnalysis, MIN_REQUESTS, Verdict};
use crate::slo::{AnalysisQuery, Bounds, REVISION, SCRAPED};
use crate::{AnalysisRun, Argo, INSTANCE_ID};

/// How long a finished run is kept for inspection.
const RUN_TTL_SECONDS: u32 = 24 * 60 * 60;

/// Uses Argo Rollouts if it is available, else the members' counters.
pub(super) fn choose_analysis<'p, 'a>(
    argo: &'p Argo,
    counters: CounterAnalysis<'p, 'a>,
) -> Box<dyn Analysis + 'p> {
    match argo {
        Argo::Available {
            prometheus,
            instance,
            run,
        } => Box::new(ArgoAnalysis {
            counters,
            prometheus,
            instance: instance.as_deref(),
            run: run.as_deref(),
        }),
        Argo::Absent | Argo::NoPrometheus => Box::new(counters),
    }
}

/// Analysis by the run named in status.
struct ArgoAnalysis<'p, 'a> {
    counters: CounterAnalysis<'p, 'a>,
    /// The Prometheus URL.
    prometheus: &'p str,
    /// The instance ID of the Argo Rollouts controller.
    instance: Option<&'p str>,
    /// The run, if it exists.
    run: Option<&'p AnalysisRun>,
}

impl ArgoAnalysis<'_, '_> {
    /// Builds the run. Deterministic.
    fn build(
        &self,
        name: &str,
        recorded: &Progress,
        window: AnalysisWindow,
    ) -> Option<AnalysisRun> {
        let member_sets = self.counters.member_sets;
        let pool = member_sets.first()?.view().pool;
        let sets = member_sets
            .iter()
            .map(|member_set| member_set.view().pool.set.as_str());
        let revisions = member_sets
            .iter()
            .filter_map(|member_set| member_set.view().update_revision());
        let revisions: Vec<_> = revisions.collect();
        let seconds = window.duration.as_secs();
        let bounds = Bounds {
            seconds,
            until: recorded
                .since
                .0
                .as_second()
                .saturating_add_unsigned(seconds),
            min_failures: pool.slo.min_failures.unsigned_abs().max(1),
            min_requests: MIN_REQUESTS,
        };
        let query = AnalysisQuery::at(&pool.owner, sets, &revisions, bounds);
        let query = match self.counters.is_led_by_canary {
            true => query.without_control_group(),
            false => query,
        };
        let metrics = query.metrics(&self.counters.plan.objectives, self.prometheus);
        let mut metadata = ObjectMeta {
            name: Some(name.to_owned()),
            ..pool.meta("")
        };
        if let Some(instance) = self.instance {
            let labels = metadata.labels.get_or_insert_default();
            labels.insert(INSTANCE_ID.to_owned(), instance.to_owned());
        }
        let kept = json!({ "secondsAfterCompletion": RUN_TTL_SECONDS });
        let spec = json!({ "metrics": metrics, "ttlStrategy": kept });
        Some(AnalysisRun::new(metadata, spec))
    }

    /// Describes the run's metrics in this phase.
    fn describe_metrics(&self, run: &AnalysisRun, phase: &str) -> String {
        let found = run.metrics(phase).map(|(name, value)| {
            let mut objectives = self.counters.plan.objectives.iter();
            let objective = objectives.find(|objective| objective.name() == name);
            match (objective, value) {
                (Some(objective), Some(times)) => {
                    format!("{}: {times:.1} times the tolerated ratio", objective.violation)
                }
                (Some(objective), None) => objective.violation.clone(),
                (None, _) if name == SCRAPED => {
                    "Prometheus scrapes the stable members, but none with the new revision".to_owned()
                }
                (None, value) => format!(
                    "only {:.0} requests were counted for the new revision (by the label `{REVISION}`), and fewer than {MIN_REQUESTS} are inconclusive",
                    value.unwrap_or_default()
                ),
            }
        });
        let found: Vec<_> = found.collect();
        match found.as_slice() {
            [] => run.message().to_owned(),
            found => found.join("; "),
        }
    }
}

impl Analysis for ArgoAnalysis<'_, '_> {
    fn begin(&self, turn: Progress) -> Option<Progress> {
        let set = &self.counters.member_sets.first()?.view().pool.set;
        let (template, step, since) = (&turn.template, turn.step, turn.since.0.as_second());
        let revision = template.get(..8).unwrap_or(template);
        let name = format!("{set}-{revision}-s{step}-{since}");
        Some(Progress {
            analysis_run: Some(name),
            ..turn
        })
    }

    fn has_begun(&self, recorded: &Progress) -> bool {
        recorded.analysis_run.is_some()
    }

    fn run_to_create(&self, recorded: &Progress, window: AnalysisWindow) -> Option<AnalysisRun> {
        let name = recorded.analysis_run.as_ref();
        let name = name.filter(|_| self.run.is_none())?;
        self.build(name, recorded, window)
    }

    fn provider_name(&self, recorded: &Progress) -> Option<String> {
        let name = recorded.analysis_run.as_ref()?;
        Some(format!("AnalysisRun {name}"))
    }

    fn verdict(&self, recorded: &Progress, window: AnalysisWindow) -> Option<Verdict> {
        // The memory limit is only in the pod spec, not in any series.
        if let Some((message, false)) = self.counters.memory_pressure() {
            return Some(Verdict::Failed(message));
        }
        let name = recorded.analysis_run.as_deref().unwrap_or_default();
        let phase = self.run.map_or("", AnalysisRun::phase);
        let found = || {
            let found = self.run.map(|run| self.describe_metrics(run, phase));
            format!("{} (AnalysisRun {name})", found.unwrap_or_default())
        };
        match phase {
            "Successful" => Some(Verdict::Passed),
            "Failed" => Some(Verdict::Failed(found())),
            "Inconclusive" => Some(Verdict::Inconclusive(found())),
            // A Prometheus failure says nothing about the revision.
            "Error" => {
                let why = self.run.map_or("", AnalysisRun::message);
                let message = format!("AnalysisRun {name} could measure nothing: {why}");
                Some(Verdict::Inconclusive(message))
            }
            _ => window.is_overdue.then(|| {
                let message = format!(
                    "AnalysisRun {name} did not finish. Check that an Argo Rollouts controller with a matching instance ID is running"
                );
                Verdict::Inconclusive(message)
            }),
        }
    }
}
