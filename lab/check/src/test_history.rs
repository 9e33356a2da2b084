//! Test helpers for histories whose operations do not overlap.

use quorate_history::{CheckResult, History, Operation};

/// The operations, one second apart.
pub(crate) fn in_sequence(operations: impl IntoIterator<Item = Operation>) -> History {
    let timed = operations.into_iter().zip((0..).step_by(1_000_000));
    timed
        .map(|(operation, at)| operation.during(at, at + 1))
        .collect::<Vec<_>>()
        .into()
}

pub(crate) fn finally(operation: Operation) -> Operation {
    Operation {
        is_final: true,
        ..operation
    }
}

/// Each anomaly with its operations, or else the verdict.
pub(crate) fn findings(result: &CheckResult) -> String {
    let anomalies = result
        .anomalies
        .iter()
        .map(|it| format!("{} {:?}", it.name, it.operations));
    anomalies
        .reduce(|a, b| format!("{a}, {b}"))
        .unwrap_or_else(|| result.verdict.to_string())
}
