//! Tests of a RaftCluster's canary analysis by Argo Rollouts.

use serde_json::{Value, json};

use super::canary::{ANALYSED, upgraded};
use super::scenario::Scenario;
use crate::{AnalysisRun, Argo, analysis_run};

fn argo() -> Argo {
    let prometheus = "http://prometheus:9090/".to_owned();
    Argo::of(true, Some(prometheus), Some("blue".to_owned()))
}

/// A rollout whose status names an AnalysisRun.
fn analysing() -> Scenario {
    let mut situation = upgraded(ANALYSED);
    situation.observed.argo = argo();
    situation.advance_to("Analysing");
    situation.write_status();
    situation
}

fn golden(run: &AnalysisRun) {
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("../../../../../tests/golden");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    let text = serde_json::to_string_pretty(run).unwrap();
    settings.bind(|| insta::assert_snapshot!("analysis-run", text));
}

impl Scenario {
    /// Sets the run's status, as its controller would.
    fn set_run_status(&mut self, status: Value) {
        let run = self.decide().analysis.unwrap();
        let mut run = serde_json::to_value(run).unwrap();
        run["status"] = status;
        self.observed.argo = argo().with_run(serde_json::from_value(run).unwrap());
    }
}

#[test]
fn a_run_is_created_once_after_status_names_it() {
    let mut begins = upgraded(ANALYSED);
    begins.observed.argo = argo();
    begins.advance_to("Analysing");
    assert_eq!(begins.decide().analysis, None);
    begins.write_status();
    let run = begins.decide().analysis.unwrap();
    assert_eq!(run.metadata.name.as_deref(), analysis_run(&begins.resource));
    golden(&run);
    let message = begins.message("Progressing");
    assert!(message.contains("by AnalysisRun demo-rcl-"), "{message}");
    begins.set_run_status(json!({ "phase": "Running" }));
    assert_eq!(begins.decide().analysis, None);
    assert_eq!(begins.phase(), "Analysing");
}

#[test]
fn the_result_of_a_run_decides_the_rollout() {
    let of = |phase: &str, name: &str, value: &str| {
        let measured = json!([{ "phase": phase, "value": value }]);
        let results = json!([{ "name": name, "phase": phase, "measurements": measured }]);
        json!({ "phase": phase, "message": "no such host", "metricResults": results })
    };
    for (status, phase, why) in [
        (
            of("Failed", "read-availability", "[20.04]"),
            "RolledBack",
            "read requests fail: 20.0 times",
        ),
        (
            of("Inconclusive", "answered", "[12.3]"),
            "Paused",
            "only 12 requests",
        ),
        (
            of("Failed", "new-pods-scraped", "[1]"),
            "RolledBack",
            "but none with the new revision",
        ),
        // An error is inconclusive.
        (of("Error", "answered", ""), "Paused", "no such host"),
    ] {
        let mut situation = analysing();
        situation.set_run_status(status);
        situation.advance_to(phase);
        let message = situation.progress()["message"].as_str().unwrap();
        assert!(message.contains(why), "{message}");
    }
    let mut good = analysing();
    good.set_run_status(json!({ "phase": "Successful" }));
    // Once more, with the leader, and by another run.
    let before = good.progress()["analysisRun"].clone();
    assert_eq!(good.write_status()["rollout"]["progress"]["leads"], true);
    good.lead(2);
    good.observed.argo = argo();
    good.write_status();
    assert_ne!(good.progress()["analysisRun"], before);
    let run = serde_json::to_string(&good.decide().analysis).unwrap();
    let unfiltered_selector = r#"status=\"5xx\"}"#;
    assert!(
        run.contains(unfiltered_selector) && !run.contains("revision!~"),
        "{run}"
    );
}

#[test]
fn a_run_without_a_controller_times_out() {
    let mut forgotten = analysing();
    forgotten.advance_time(70);
    assert_eq!(forgotten.phase(), "Analysing");
    forgotten.advance_time(60);
    forgotten.advance_to("Paused");
    let message = forgotten.progress()["message"].as_str().unwrap();
    assert!(message.contains("did not finish"), "{message}");
}

#[test]
fn without_prometheus_the_operator_analyses_and_reports_that() {
    let mut no_prometheus = upgraded(ANALYSED);
    no_prometheus.observed.argo = Argo::of(true, None, None);
    no_prometheus.advance_to("Analysing");
    no_prometheus.set_request_counts([(5000, 0); 3]);
    no_prometheus.write_status();
    assert_eq!(
        no_prometheus.progress()["baseline"]
            .as_array()
            .unwrap()
            .len(),
        3
    );
    let message = no_prometheus.message("Progressing");
    assert!(message.contains("by the operator itself"), "{message}");
    // Once Prometheus is available, the analysis restarts as an AnalysisRun.
    no_prometheus.observed.argo = argo();
    no_prometheus.write_status();
    assert!(no_prometheus.progress()["analysisRun"].is_string());
    assert!(no_prometheus.progress()["baseline"].is_null());
    assert_eq!(Argo::of(false, Some(String::new()), None), Argo::Absent);
}
