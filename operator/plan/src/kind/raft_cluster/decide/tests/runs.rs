//! Tests of canary analysis by Argo Rollouts.

use serde_json::{Value, json};

use super::situation::Situation;
use super::steps::{ANALYSED, upgraded};
use crate::{AnalysisRun, Argo, analysis_run};

fn argo() -> Argo {
    let prometheus = "http://prometheus:9090/".to_owned();
    Argo::of(true, Some(prometheus), Some("blue".to_owned()))
}

/// A rollout whose status names an AnalysisRun.
fn judged() -> Situation {
    let mut judged = upgraded(ANALYSED);
    judged.observed.argo = argo();
    judged.comes_to("Analysing");
    judged.write_status();
    judged
}

fn golden(run: &AnalysisRun) {
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("../../../../../tests/golden");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    let text = serde_json::to_string_pretty(run).unwrap();
    settings.bind(|| insta::assert_snapshot!("analysis-run", text));
}

impl Situation {
    /// Sets the run's status, as its controller would.
    fn says_of_run(&mut self, status: Value) {
        let run = self.decide().analysis.unwrap();
        let mut run = serde_json::to_value(run).unwrap();
        run["status"] = status;
        self.observed.argo = argo().with(serde_json::from_value(run).unwrap());
    }
}

#[test]
fn a_run_is_made_after_status_has_named_it_and_once() {
    let mut begins = upgraded(ANALYSED);
    begins.observed.argo = argo();
    begins.comes_to("Analysing");
    assert_eq!(begins.decide().analysis, None);
    begins.write_status();
    let run = begins.decide().analysis.unwrap();
    assert_eq!(run.metadata.name.as_deref(), analysis_run(&begins.resource));
    golden(&run);
    let words = begins.words("Progressing");
    assert!(words.contains("by AnalysisRun demo-rcl-"), "{words}");
    begins.says_of_run(json!({ "phase": "Running" }));
    assert_eq!(begins.decide().analysis, None);
    assert_eq!(begins.phase(), "Analysing");
}

#[test]
fn what_a_run_says_is_done() {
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
        // An error is inconclusive.
        (of("Error", "answered", ""), "Paused", "no such host"),
    ] {
        let mut judged = judged();
        judged.says_of_run(status);
        judged.comes_to(phase);
        let message = judged.progress()["message"].as_str().unwrap();
        assert!(message.contains(why), "{message}");
    }
    let mut good = judged();
    good.says_of_run(json!({ "phase": "Successful" }));
    // Once more, with the leader, and by another run.
    let before = good.progress()["analysisRun"].clone();
    assert_eq!(good.write_status()["rollout"]["progress"]["leads"], true);
    good.lead(2);
    good.observed.argo = argo();
    good.write_status();
    assert_ne!(good.progress()["analysisRun"], before);
    let run = serde_json::to_string(&good.decide().analysis).unwrap();
    let of_everybody = r#"status=\"5xx\"}"#;
    assert!(
        run.contains(of_everybody) && !run.contains("revision!~"),
        "{run}"
    );
}

#[test]
fn a_run_that_nobody_runs_is_not_waited_for() {
    let mut forgotten = judged();
    forgotten.pass(70);
    assert_eq!(forgotten.phase(), "Analysing");
    forgotten.pass(60);
    forgotten.comes_to("Paused");
    let message = forgotten.progress()["message"].as_str().unwrap();
    assert!(message.contains("did not finish"), "{message}");
}

#[test]
fn without_a_prometheus_the_operator_judges_and_says_so() {
    let mut blind = upgraded(ANALYSED);
    blind.observed.argo = Argo::of(true, None, None);
    blind.comes_to("Analysing");
    blind.answer([(5000, 0); 3]);
    blind.write_status();
    assert_eq!(blind.progress()["counted"].as_array().unwrap().len(), 3);
    let words = blind.words("Progressing");
    assert!(words.contains("by the operator itself"), "{words}");
    // Once Prometheus is available, the analysis restarts as an AnalysisRun.
    blind.observed.argo = argo();
    blind.write_status();
    assert!(blind.progress()["analysisRun"].is_string());
    assert!(blind.progress()["counted"].is_null());
    assert_eq!(Argo::of(false, Some(String::new()), None), Argo::Absent);
}
