//! The parts of Argo Rollouts' `AnalysisRun` that the operator writes and reads.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::third_party::third_party_resource;

/// Label that assigns a run to an Argo Rollouts controller. A controller without an instance ID takes only unlabelled runs.
pub const INSTANCE_ID: &str = "argo-rollouts.argoproj.io/controller-instance-id";

/// An Argo Rollouts `AnalysisRun`. It is created once and never applied again: its status is not a subresource, so an apply
/// would erase what the controller wrote.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AnalysisRun {
    #[serde(default = "api_version")]
    api_version: String,
    #[serde(default = "kind")]
    kind: String,
    pub metadata: ObjectMeta,
    spec: Value,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    status: Value,
}

/// Whether Argo Rollouts is available for canary analysis.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Argo {
    /// The AnalysisRun CRD is not installed.
    #[default]
    Absent,
    /// The CRD is installed, but the operator has no Prometheus that runs could query.
    NoPrometheus,
    /// AnalysisRuns can be used.
    Available {
        /// The URL of the Prometheus to query.
        prometheus: String,
        /// The instance ID of the controller that executes the runs, if it has one.
        instance: Option<String>,
        /// The run named in the resource's status, if it exists.
        run: Option<Box<AnalysisRun>>,
    },
}

impl Argo {
    /// The availability, without a run. `is_known` is whether the CRD is installed.
    pub fn of(is_known: bool, prometheus: Option<String>, instance: Option<String>) -> Self {
        match (is_known, prometheus) {
            (false, _) => Argo::Absent,
            (true, None) => Argo::NoPrometheus,
            (true, Some(prometheus)) => Argo::Available {
                prometheus,
                instance,
                run: None,
            },
        }
    }

    /// Attaches the observed run.
    #[must_use]
    pub fn with_run(mut self, found: Option<AnalysisRun>) -> Self {
        if let Argo::Available { run, .. } = &mut self {
            *run = found.map(Box::new);
        }
        self
    }
}

/// The name of the run that is analysing a revision of this resource.
pub fn analysis_run(resource: &Value) -> Option<&str> {
    let progress = &resource["status"]["rollout"]["progress"];
    let name = progress["analysisRun"].as_str()?;
    (progress["phase"] == "Analysing").then_some(name)
}

third_party_resource!(AnalysisRun: "argoproj.io", "v1alpha1", "analysisruns");

impl AnalysisRun {
    /// A run with an empty status.
    pub(crate) fn new(metadata: ObjectMeta, spec: Value) -> Self {
        Self {
            api_version: api_version(),
            kind: kind(),
            metadata,
            spec,
            status: Value::Null,
        }
    }

    /// `status.phase`, such as `Running`. Empty until the controller sets it.
    pub(crate) fn phase(&self) -> &str {
        self.status["phase"].as_str().unwrap_or_default()
    }

    /// `status.message`.
    pub(crate) fn message(&self) -> &str {
        self.status["message"].as_str().unwrap_or_default()
    }

    /// The metrics in this phase, each with its last measured value.
    pub(crate) fn metrics(&self, phase: &str) -> impl Iterator<Item = (&str, Option<f64>)> {
        let results = self.status["metricResults"].as_array();
        let matching = results.into_iter().flatten();
        let matching = matching.filter(move |result| result["phase"] == phase);
        matching.filter_map(|result| {
            let measured = result["measurements"].as_array().and_then(|all| all.last());
            let value = measured.and_then(|measured| measured["value"].as_str());
            let value = value.and_then(|value| value.trim_matches(['[', ']']).parse().ok());
            Some((result["name"].as_str()?, value))
        })
    }
}
