//! Whether a run has tested anything. Without enough operations or effective faults, a history
//! passes every checker and proves nothing.

use std::collections::BTreeSet;

use quorate_history::{CheckResult, History, Operation};
use quorate_lab_plan::Plan;

pub(super) fn check(plan: &Plan, history: &History) -> [CheckResult; 2] {
    [
        operations(plan.min_operations, history),
        faults(plan, history),
    ]
}

fn operations(minimum: usize, history: &History) -> CheckResult {
    const NAME: &str = "operations";
    let all: Vec<&Operation> = history
        .operations
        .iter()
        .filter(|it| !it.is_final)
        .collect();
    let succeeded = all.iter().filter(|it| it.is_ok()).count();
    let summary = format!("{succeeded} of {} succeeded", all.len());
    if succeeded < minimum {
        return CheckResult::unknown(NAME, format!("only {summary}; minOperations is {minimum}"));
    }
    for (class, is_read) in [("read", true), ("write", false)] {
        let mut attempts = all.iter().filter(|it| it.is_read() == is_read).peekable();
        if attempts.peek().is_some() && !attempts.any(|it| it.is_ok()) {
            return CheckResult::unknown(NAME, format!("{summary}, but no {class}"));
        }
    }
    CheckResult::new(NAME, summary, Vec::new())
}

/// Every type of fault in the plan must have had an effect at least once.
fn faults(plan: &Plan, history: &History) -> CheckResult {
    const NAME: &str = "faults";
    if plan.nemeses.is_empty() {
        return CheckResult::new(NAME, "the plan has no nemeses", Vec::new());
    }
    let effective: Vec<_> = history
        .faults
        .iter()
        .filter(|fault| fault.effect.is_some())
        .collect();
    let mut idle: BTreeSet<_> = plan.faults().map(|fault| fault.action.name()).collect();
    idle.retain(|name| effective.iter().all(|fault| fault.name != *name));
    if !idle.is_empty() {
        return CheckResult::unknown(
            NAME,
            format!("{} had no measured effect", Vec::from_iter(idle).join(", ")),
        );
    }
    let summary = format!(
        "{} of {} had a measured effect",
        effective.len(),
        history.faults.len()
    );
    CheckResult::new(NAME, summary, Vec::new())
}

#[cfg(test)]
mod tests {
    use quorate_history::{FaultRecord, Outcome, Verdict};

    use super::*;

    #[test]
    fn a_run_without_evidence_is_unknown() {
        let plan = "{target: Any, workload: register, minOperations: 3, nemeses: [kill, pause]}";
        let plan = Plan::parse(plan).unwrap();
        let verdict = |edit: fn(&mut History)| {
            let operation = |f| Operation::new(0, f, "k", 1).ok(1);
            let fault = |name: &str| FaultRecord {
                name: name.into(),
                effect: Some("some".into()),
                ..FaultRecord::default()
            };
            let mut history = History {
                operations: ["write", "read", "read", "read"].map(operation).into(),
                faults: ["kill", "kill", "pause"].map(fault).into(),
            };
            edit(&mut history);
            Verdict::of(&check(&plan, &history))
        };
        assert_eq!(verdict(|it| it.operations.truncate(3)), Verdict::Valid);
        assert_eq!(verdict(|it| it.faults[0].effect = None), Verdict::Valid);
        assert_eq!(verdict(|it| it.operations.truncate(2)), Verdict::Unknown);
        assert_eq!(
            verdict(|it| it.operations[0].outcome = Outcome::Info),
            Verdict::Unknown
        );
        assert_eq!(verdict(|it| it.faults[2].effect = None), Verdict::Unknown);
        assert_eq!(verdict(|it| it.faults.clear()), Verdict::Unknown);
    }
}
