//! A model of Argo Rollouts' AnalysisRuns. A run may finish late, fail to measure, or reach the operator's cache late.

use std::collections::BTreeMap;

use quorate_model::revision_of;
use quorate_plan::{AnalysisRun, Argo, analysis_run};
use serde_json::{Value, json};

use super::world::World;
use crate::rollout::{ANALYSE_SECONDS, RequestStats};

/// AnalysisRuns by name.
pub(super) type Runs = BTreeMap<String, Run>;

#[derive(Clone, Debug)]
pub(super) struct Run {
    object: Value,
    /// The revisions in its query.
    revisions: Vec<String>,
    /// When the operator's cache sees the run. It measures until `measures_until`, and reports its result at `ends`.
    visible_at: i64,
    measures_until: i64,
    ends: i64,
    fails_to_measure: bool,
    counts: RequestStats,
}

impl Run {
    fn at(&self, now: i64) -> Option<AnalysisRun> {
        let phase = match self.counts {
            _ if now < self.visible_at => return None,
            _ if now < self.ends => "Running",
            _ if self.fails_to_measure => "Error",
            RequestStats {
                requests: ..200, ..
            } => "Inconclusive",
            RequestStats { errors: 0, .. } => "Successful",
            _ => "Failed",
        };
        let mut object = self.object.clone();
        object["status"] = json!({ "phase": phase });
        serde_json::from_value(object).ok()
    }
}

impl World {
    /// The operator's view of Argo Rollouts.
    pub(super) fn argo(&self) -> Argo {
        let named = self.runs.as_ref().zip(analysis_run(&self.api.resource));
        let run = named.and_then(|(runs, name)| runs.get(name)?.at(self.now));
        Argo::of(self.runs.is_some(), Some("http://prometheus".into()), None).with_run(run)
    }

    /// Creates a run, unless one with its name exists.
    pub(super) fn create_run(&mut self, run: &AnalysisRun) {
        let object = json!(run);
        let metrics = object["spec"]["metrics"].as_array();
        let query = metrics.and_then(|all| all.last()?["provider"]["prometheus"]["query"].as_str());
        let queried = query.and_then(|query| query.split_once("revision=~\"")?.1.split('"').next());
        let revisions = queried.into_iter().flat_map(|queried| queried.split('|'));
        let fault = self.faults_allowed().then(|| self.rng.u8(..4));
        let latest = if fault == Some(0) { 90_000 } else { 2000 };
        self.counters.add_if("late analysis", fault == Some(0));
        let until = self.now + ANALYSE_SECONDS * 1000;
        let new_run = Run {
            revisions: revisions.map(str::to_owned).collect(),
            object,
            visible_at: self.now + self.rng.i64(0..1500),
            measures_until: until,
            ends: until + self.rng.i64(0..latest),
            fails_to_measure: fault == Some(1),
            counts: RequestStats::default(),
        };
        let name = run.metadata.name.clone().unwrap_or_default();
        self.trace(|| format!("AnalysisRun {name} of {:?}", new_run.revisions));
        if let Some(runs) = &mut self.runs {
            runs.entry(name).or_insert(new_run);
        }
    }

    /// Adds the members' requests and errors to the running analyses, as Prometheus would.
    pub(super) fn scrape(&mut self) {
        let runs = self.runs.iter_mut().flat_map(Runs::values_mut);
        for run in runs.filter(|run| self.now < run.measures_until) {
            for (name, pod) in &self.api.pods {
                let mut queried = run.revisions.iter();
                let is_queried = queried.any(|queried| revision_of(pod) == queried);
                if is_queried && self.members.is_ready(name, self.now) {
                    run.counts.add_traffic(self.members.returns_errors(name));
                }
            }
        }
    }
}
