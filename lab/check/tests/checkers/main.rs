//! Tests of the checkers through their public interface.
#![allow(clippy::unwrap_used)]

mod anomalies;
mod brute_force;
mod known_verdicts;
mod limits;

use std::time::Duration;

use quorate_check::{Budget, Checker, run};
use quorate_history::{CheckResult, History};

/// Runs a checker, and verifies that its proofs are well-formed.
fn check(checker: &Checker, history: &History) -> CheckResult {
    let budget = Budget {
        time: Duration::from_secs(600),
        ..Budget::default()
    };
    let result = run(checker, history, &budget).unwrap();
    for anomaly in &result.anomalies {
        let last = anomaly.operations.last().unwrap();
        assert!(
            anomaly.sentence.contains(&format!("#{last}")),
            "{anomaly:?}"
        );
        for edge in &anomaly.edges {
            assert!(
                [edge.from, edge.to]
                    .iter()
                    .all(|end| anomaly.operations.contains(end)),
                "{anomaly:?}"
            );
            let (from, to) = (&history.operations[edge.from], &history.operations[edge.to]);
            match edge.label.as_str() {
                "realtime" => assert!(from.is_ok() && from.returned < to.invoked, "{anomaly:?}"),
                "process" => assert_eq!(from.process, to.process, "{anomaly:?}"),
                _ => {}
            }
        }
    }
    result
}
