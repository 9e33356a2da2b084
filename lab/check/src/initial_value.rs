//! Checks registers that do not start as `null`.
//!
//! The register models only compare values for equality, and `null` is special only as the initial
//! one. So exchanging the initial value with `null` throughout a history keeps its verdict.

use std::time::Instant;

use anyhow::{Result, bail};
use quorate_history::{CheckResult, Checker, History, Operation, Value, Verdict, abbreviate};

use crate::budget::Budget;
use crate::dispatch::run;

/// Like [`run`], for a history whose registers start at `initial`.
///
/// Without it they start as `null`. Many tests start theirs at 0, and a history does not say so. A
/// history that is valid only in that case is `unknown`.
pub fn run_from(
    initial: Option<&Value>,
    checker: &Checker,
    history: &History,
    budget: &Budget,
) -> Result<CheckResult> {
    if matches!(checker, Checker::Command(_)) {
        return run(checker, history, budget);
    }
    if let Some(initial) = initial {
        return run_exchanged(initial, checker, history, budget);
    }
    let started = Instant::now();
    let result = run(checker, history, budget)?;
    if result.verdict != Verdict::Invalid || !may_start_at_zero(history) {
        return Ok(result);
    }
    let rest = Budget {
        time: budget.time.saturating_sub(started.elapsed()),
        ..*budget
    };
    let summary = match run_exchanged(&0.into(), checker, history, &rest)?.verdict {
        Verdict::Invalid => return Ok(result),
        Verdict::Valid => "valid if they start at 0",
        Verdict::Unknown => "undecided if they start at 0",
    };
    Ok(CheckResult::unknown(
        checker.name(),
        format!(
            "invalid if the registers start as null, but {summary}; pass --initial-value 0 or \
             --initial-value null"
        ),
    ))
}

fn steps(transaction: &Value) -> impl Iterator<Item = &Value> {
    transaction.as_array().into_iter().flatten()
}

fn is_register_operation(operation: &Operation) -> bool {
    if operation.f == "txn" {
        return steps(&operation.value).all(|step| step[0] == "r" || step[0] == "w");
    }
    matches!(
        operation.f.as_str(),
        "read" | "get" | "write" | "put" | "cas" | "delete"
    )
}

/// Whether 0 was observed, and `null` only where an operation may have stored it.
fn may_start_at_zero(history: &History) -> bool {
    let operations = || history.operations.iter();
    let observed = || {
        let successful = operations().filter(|o| o.is_ok());
        let transactions = operations().filter(|o| o.f == "txn");
        let reads = transactions
            .flat_map(|o| steps(&o.result))
            .filter(|step| step[0] == "r");
        let plain = successful.filter_map(|o| match o.f.as_str() {
            "read" | "get" => Some(&o.result),
            "cas" if o.result != false => Some(&o.value[0]),
            _ => None,
        });
        plain.chain(reads.map(|step| &step[2]))
    };
    // A transaction never writes the initial value, because values are unique.
    let writes_zero =
        |o: &Operation| o.f == "txn" && steps(&o.value).any(|step| step[0] == "w" && step[2] == 0);
    operations().all(is_register_operation)
        && !operations().any(writes_zero)
        && observed().any(|value| *value == 0)
        && (operations().any(|o| o.f == "delete") || !observed().any(Value::is_null))
}

fn run_exchanged(
    initial: &Value,
    checker: &Checker,
    history: &History,
    budget: &Budget,
) -> Result<CheckResult> {
    if initial.is_null() {
        return run(checker, history, budget);
    }
    if let Some(index) = history
        .operations
        .iter()
        .position(|o| !is_register_operation(o))
    {
        bail!(
            "an initial value needs a history of registers, but this has {}",
            history.cite(index)
        );
    }
    let mut exchanged = history.clone();
    for operation in &mut exchanged.operations {
        exchange(operation, initial);
    }
    let mut result = run(checker, &exchanged, budget)?;
    let unwritten = format!(" observed {}, which", abbreviate(initial));
    for anomaly in &mut result.anomalies {
        anomaly.sentence = anomaly
            .sentence
            .replace(&unwritten, " observed null, which");
        for &index in &anomaly.operations {
            let (shown, original) = (exchanged.cite(index), history.cite(index));
            anomaly.sentence = anomaly.sentence.replace(&shown, &original);
        }
    }
    Ok(result)
}

fn exchange(operation: &mut Operation, initial: &Value) {
    // In a store of strings, the empty string stands for a missing key.
    let is_text = matches!(operation.f.as_str(), "get" | "put");
    let swap = |value: &mut Value| {
        if value == initial {
            *value = Value::Null;
        } else if value.is_null() || is_text && *value == "" {
            *value = initial.clone();
        }
    };
    match operation.f.as_str() {
        "read" | "get" => swap(&mut operation.result),
        "cas" => operation
            .value
            .as_array_mut()
            .into_iter()
            .flatten()
            .for_each(swap),
        "txn" => [&mut operation.value, &mut operation.result]
            .into_iter()
            .filter_map(Value::as_array_mut)
            .flatten()
            .filter_map(|step| step.get_mut(2))
            .for_each(swap),
        "delete" => {
            operation.f = "write".into();
            operation.value = initial.clone();
        }
        _ => swap(&mut operation.value),
    }
}
