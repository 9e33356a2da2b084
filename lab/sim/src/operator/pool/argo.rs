//! A model of Argo Rollouts' AnalysisRuns for the operator simulation. A run may finish late, fail to measure, or reach the
//! operator's cache late.

use std::collections::BTreeMap;

use quorate_plan::{AnalysisRun, Argo, analysis_run};
use quorate_statefulset_model::revision_of;
use serde_json::{Value, json};

use crate::operator::cluster::{Cluster, Process};
use crate::operator::rollout::{ANALYSE_SECONDS, RequestStats};

/// AnalysisRuns by name. `None` if Argo Rollouts is not installed.
#[derive(Clone, Debug)]
pub(super) struct AnalysisRuns(Option<BTreeMap<String, Run>>);

#[derive(Clone, Debug)]
struct Run {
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

impl AnalysisRuns {
    pub fn new(is_installed: bool) -> Self {
        Self(is_installed.then(BTreeMap::new))
    }

    /// The operator's view of Argo Rollouts.
    pub fn view(&self, cluster: &Cluster) -> Argo {
        let named = self.0.as_ref().zip(analysis_run(&cluster.api.resource));
        let run = named.and_then(|(runs, name)| runs.get(name)?.at(cluster.now));
        Argo::of(self.0.is_some(), Some("http://prometheus".into()), None).with_run(run)
    }

    /// Creates a run, unless one with its name exists.
    pub fn create(&mut self, cluster: &mut Cluster, run: &AnalysisRun) {
        let object = json!(run);
        let metrics = object["spec"]["metrics"].as_array();
        let query = metrics.and_then(|all| all.last()?["provider"]["prometheus"]["query"].as_str());
        let queried = query.and_then(|query| query.split_once("revision=~\"")?.1.split('"').next());
        let revisions = queried.into_iter().flat_map(|queried| queried.split('|'));
        let fault = cluster.faults_allowed().then(|| cluster.rng.u8(..4));
        let latest = if fault == Some(0) { 90_000 } else { 2000 };
        cluster.counters.add_if("late analysis", fault == Some(0));
        let until = cluster.now + ANALYSE_SECONDS * 1000;
        let new_run = Run {
            revisions: revisions.map(str::to_owned).collect(),
            object,
            visible_at: cluster.now + cluster.rng.i64(0..1500),
            measures_until: until,
            ends: until + cluster.rng.i64(0..latest),
            fails_to_measure: fault == Some(1),
            counts: RequestStats::default(),
        };
        let name = run.metadata.name.clone().unwrap_or_default();
        cluster.trace(&format!("AnalysisRun {name} of {:?}", new_run.revisions));
        if let Some(runs) = &mut self.0 {
            runs.entry(name).or_insert(new_run);
        }
    }

    /// Adds the members' requests and errors to the running analyses, as Prometheus would.
    pub fn scrape(&mut self, cluster: &Cluster, is_ready: impl Fn(&str) -> bool) {
        let runs = self.0.iter_mut().flat_map(BTreeMap::values_mut);
        for run in runs.filter(|run| cluster.now < run.measures_until) {
            for (name, pod) in &cluster.api.pods {
                let mut queried = run.revisions.iter();
                let is_queried = queried.any(|queried| revision_of(pod) == queried);
                if is_queried && is_ready(name) {
                    run.counts
                        .add_traffic(cluster.running(name).is_some_and(Process::is_faulty));
                }
            }
        }
    }
}
