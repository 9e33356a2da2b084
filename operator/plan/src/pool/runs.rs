//! Canary analysis by an Argo Rollouts AnalysisRun, which queries Prometheus instead of the members.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_api::Progress;
use serde_json::json;

use super::analysis::{Analysis, Counters, LEAST_ANSWERED, Span, Verdict};
use crate::slo::{Bounds, Look, REVISION};
use crate::{AnalysisRun, Argo, INSTANCE_ID};

/// How long a finished run is kept for inspection.
const KEPT_SECONDS: u32 = 24 * 60 * 60;

/// Uses Argo Rollouts if it is available, else the members' counters.
pub(super) fn choose<'p, 'a>(argo: &'p Argo, counters: Counters<'p, 'a>) -> Box<dyn Analysis + 'p> {
    match argo {
        Argo::Judges {
            prometheus,
            instance,
            run,
        } => Box::new(Runs {
            counters,
            prometheus,
            instance: instance.as_deref(),
            run: run.as_deref(),
        }),
        Argo::Absent | Argo::Blind => Box::new(counters),
    }
}

/// Analysis by the run named in status.
struct Runs<'p, 'a> {
    counters: Counters<'p, 'a>,
    /// The Prometheus URL.
    prometheus: &'p str,
    /// The instance ID of the Argo Rollouts controller.
    instance: Option<&'p str>,
    /// The run, if it exists.
    run: Option<&'p AnalysisRun>,
}

impl Runs<'_, '_> {
    /// Builds the run. Deterministic.
    fn build(&self, name: &str, noted: &Progress, span: Span) -> Option<AnalysisRun> {
        let crews = self.counters.crews;
        let pool = crews.first()?.view().pool;
        let sets = crews.iter().map(|crew| crew.view().pool.set.as_str());
        let revisions = crews
            .iter()
            .filter_map(|crew| crew.view().update_revision());
        let revisions: Vec<_> = revisions.collect();
        let seconds = span.wanted.as_secs();
        let bounds = Bounds {
            seconds,
            until: noted.since.0.as_second().saturating_add_unsigned(seconds),
            min_failures: pool.slo.min_failures.unsigned_abs().max(1),
            least_answered: LEAST_ANSWERED,
        };
        let look = Look::at(&pool.owner, sets, &revisions, bounds);
        let look = match self.counters.is_led_by_new {
            true => look.while_they_lead(),
            false => look,
        };
        let metrics = look.metrics(&self.counters.course.objectives, self.prometheus);
        let mut metadata = ObjectMeta {
            name: Some(name.to_owned()),
            ..pool.meta("")
        };
        if let Some(instance) = self.instance {
            let labels = metadata.labels.get_or_insert_default();
            labels.insert(INSTANCE_ID.to_owned(), instance.to_owned());
        }
        let kept = json!({ "secondsAfterCompletion": KEPT_SECONDS });
        let spec = json!({ "metrics": metrics, "ttlStrategy": kept });
        Some(AnalysisRun::new(metadata, spec))
    }

    /// Describes the run's metrics in this phase.
    fn found(&self, run: &AnalysisRun, phase: &str) -> String {
        let found = run.metrics(phase).map(|(name, value)| {
            let mut objectives = self.counters.course.objectives.iter();
            let objective = objectives.find(|objective| objective.name() == name);
            match (objective, value) {
                (Some(objective), Some(times)) => {
                    format!("{}: {times:.1} times the tolerated ratio", objective.fault)
                }
                (Some(objective), None) => objective.fault.clone(),
                (None, value) => format!(
                    "only {:.0} requests were counted for the new revision (by the label `{REVISION}`), and fewer than {LEAST_ANSWERED} are inconclusive",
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

impl Analysis for Runs<'_, '_> {
    fn begin(&self, turn: Progress) -> Option<Progress> {
        let set = &self.counters.crews.first()?.view().pool.set;
        let (template, step, since) = (&turn.template, turn.step, turn.since.0.as_second());
        let revision = template.get(..8).unwrap_or(template);
        let name = format!("{set}-{revision}-s{step}-{since}");
        Some(Progress {
            analysis_run: Some(name),
            ..turn
        })
    }

    fn has_begun(&self, noted: &Progress) -> bool {
        noted.analysis_run.is_some()
    }

    fn needs(&self, noted: &Progress, span: Span) -> Option<AnalysisRun> {
        let name = noted.analysis_run.as_ref();
        let name = name.filter(|_| self.run.is_none())?;
        self.build(name, noted, span)
    }

    fn judge_is(&self, noted: &Progress) -> Option<String> {
        let name = noted.analysis_run.as_ref()?;
        Some(format!("AnalysisRun {name}"))
    }

    fn judge(&self, noted: &Progress, span: Span) -> Option<Verdict> {
        // The memory limit is only in the pod spec, not in any series.
        if let Some((words, false)) = self.counters.hunger() {
            return Some(Verdict::Breaks(words));
        }
        let name = noted.analysis_run.as_deref().unwrap_or_default();
        let phase = self.run.map_or("", AnalysisRun::phase);
        let found = || {
            let found = self.run.map(|run| self.found(run, phase));
            format!("{} (AnalysisRun {name})", found.unwrap_or_default())
        };
        match phase {
            "Successful" => Some(Verdict::Keeps),
            "Failed" => Some(Verdict::Breaks(found())),
            "Inconclusive" => Some(Verdict::Unclear(found())),
            // A Prometheus failure says nothing about the revision.
            "Error" => {
                let why = self.run.map_or("", AnalysisRun::message);
                let words = format!("AnalysisRun {name} could measure nothing: {why}");
                Some(Verdict::Unclear(words))
            }
            _ => span.is_late.then(|| {
                let words = format!(
                    "AnalysisRun {name} did not finish. Check that an Argo Rollouts controller with a matching instance ID is running"
                );
                Verdict::Unclear(words)
            }),
        }
    }
}
