//! A model of Argo Rollouts' AnalysisRuns. A run may finish late, fail to measure, or reach the operator's cache late.

use std::collections::BTreeMap;

use quorate_model::revision_of;
use quorate_plan::{AnalysisRun, Argo, analysis_run};
use serde_json::{Value, json};

use super::world::World;
use crate::rollout::{ANALYSE_SECONDS, Answered};

/// AnalysisRuns by name.
pub(super) type Runs = BTreeMap<String, Run>;

#[derive(Clone, Debug)]
pub(super) struct Run {
    object: Value,
    /// The revisions in its query.
    revisions: Vec<String>,
    /// When the operator's cache sees the run. It measures until `measures_until`, and reports its result at `ends`.
    seen: i64,
    until: i64,
    ends: i64,
    is_blind: bool,
    answered: Answered,
}

impl Run {
    fn at(&self, now: i64) -> Option<AnalysisRun> {
        let phase = match self.answered {
            _ if now < self.seen => return None,
            _ if now < self.ends => "Running",
            _ if self.is_blind => "Error",
            Answered {
                requests: ..200, ..
            } => "Inconclusive",
            Answered { errors: 0, .. } => "Successful",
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
        Argo::of(self.runs.is_some(), Some("http://prometheus".into()), None).with(run)
    }

    /// Creates a run, unless one with its name exists.
    pub(super) fn make_run(&mut self, run: &AnalysisRun) {
        let object = json!(run);
        let metrics = object["spec"]["metrics"].as_array();
        let query = metrics.and_then(|all| all.last()?["provider"]["prometheus"]["query"].as_str());
        let asked = query.and_then(|query| query.split_once("revision=~\"")?.1.split('"').next());
        let revisions = asked.into_iter().flat_map(|asked| asked.split('|'));
        let fate = self.faults_allowed().then(|| self.rng.u8(..4));
        let latest = if fate == Some(0) { 90_000 } else { 2000 };
        self.counters.add_if("late analysis", fate == Some(0));
        let until = self.now + ANALYSE_SECONDS * 1000;
        let made = Run {
            revisions: revisions.map(str::to_owned).collect(),
            object,
            seen: self.now + self.rng.i64(0..1500),
            until,
            ends: until + self.rng.i64(0..latest),
            is_blind: fate == Some(1),
            answered: Answered::default(),
        };
        let name = run.metadata.name.clone().unwrap_or_default();
        self.trace(|| format!("AnalysisRun {name} of {:?}", made.revisions));
        if let Some(runs) = &mut self.runs {
            runs.entry(name).or_insert(made);
        }
    }

    /// Adds the members' requests and errors to the running analyses, as Prometheus would.
    pub(super) fn scrape(&mut self) {
        let runs = self.runs.iter_mut().flat_map(Runs::values_mut);
        for run in runs.filter(|run| self.now < run.until) {
            for (name, pod) in &self.api.pods {
                let mut asked = run.revisions.iter();
                let is_asked = asked.any(|asked| revision_of(pod) == asked);
                if is_asked && self.members.is_ready(name, self.now) {
                    run.answered.more(self.members.errs(name));
                }
            }
        }
    }
}
