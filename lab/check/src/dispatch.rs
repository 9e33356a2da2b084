//! Chooses checkers for a history and runs them.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use quorate_history::{CheckResult, Checker, History, Operation};

use crate::budget::{Budget, Exhausted, Meter};
use crate::ordering::Guarantee::{Causal, MonotonicReads, ReadYourWrites};
use crate::select::{count, repeated_final_reads};
use crate::transactions::Isolation;
use crate::{
    bank, command, convergence, counter, jobs, linearizable, lock, log, mixed_levels, ordering,
    pipeline, queue, rate, set, transactions, watch,
};

/// Checks a history. An operation that the checker cannot interpret is an error.
pub fn run(checker: &Checker, history: &History, budget: &Budget) -> Result<CheckResult> {
    let name = checker.name();
    if history.operations.is_empty() {
        return Ok(CheckResult::unknown(name, "the history is empty"));
    }
    if !history.operations.iter().any(Operation::is_ok) {
        return Ok(CheckResult::unknown(name, "no operation succeeded"));
    }
    match dispatch(checker, history, &Meter::start(*budget)) {
        Err(error) if error.is::<Exhausted>() => Ok(CheckResult::unknown(name, error.to_string())),
        Err(error) => Err(error.context(match unsupported_workload(history) {
            Some(refusal) if !matches!(checker, Checker::Command(_)) => refusal,
            _ => format!("the checker `{name}` cannot check this history"),
        })),
        Ok(mut result) => {
            if checker.polls_final_state()
                && let repeated @ 1.. = repeated_final_reads(history)
            {
                result.summary += &format!(
                    "; {} replaced by a repetition on the same node",
                    count(repeated, "final read")
                );
            }
            Ok(result)
        }
    }
}

/// Names a workload of Jepsen's whose operations resemble those that a checker knows.
fn unsupported_workload(history: &History) -> Option<String> {
    let workload = history.operations.iter().find_map(|operation| {
        let mut steps = operation.value.as_array()?.iter();
        steps.find_map(|step| match (operation.f.as_str(), step[0].as_str()?) {
            ("txn", "read" | "write") => Some("Knossos's multi-register"),
            ("txn" | "send" | "poll", "send" | "poll") => Some("Jepsen's and Maelstrom's Kafka"),
            _ => None,
        })
    })?;
    Some(format!(
        "{workload} workload is not supported; pass your own checker with --command"
    ))
}

fn dispatch(checker: &Checker, history: &History, meter: &Meter) -> Result<CheckResult> {
    // Every checker builds an index of the operations.
    meter.check(history.operations.len() * size_of::<usize>())?;
    let name = checker.name();
    let guarantees =
        |guarantees: &[_]| ordering::check_guarantees(name, guarantees, history, meter);
    let isolation = |level| transactions::check(name, level, history, meter);
    match checker {
        Checker::Linearizable => linearizable::check(history, meter),
        Checker::MixedLevels => mixed_levels::check(history, meter),
        Checker::Sequential => ordering::check_sequential(history, meter),
        Checker::Causal => guarantees(&[Causal]),
        Checker::Session => guarantees(&[ReadYourWrites, MonotonicReads, Causal]),
        Checker::ReadYourWrites => guarantees(&[ReadYourWrites]),
        Checker::MonotonicReads => guarantees(&[MonotonicReads]),
        Checker::Convergence => convergence::check(history, meter),
        Checker::ReadCommitted => isolation(Isolation::ReadCommitted),
        Checker::SnapshotIsolation => isolation(Isolation::Snapshot),
        Checker::Serializable => isolation(Isolation::Serializable),
        Checker::StrictSerializable => isolation(Isolation::StrictSerializable),
        Checker::Counter => counter::check(name, false, history, meter),
        Checker::EventualCounter => counter::check(name, true, history, meter),
        Checker::Set => set::check(history, meter),
        Checker::Bank => bank::check(history, meter),
        Checker::Lock => lock::check(history, meter),
        Checker::Watch => watch::check(history, meter),
        Checker::Crdt => crate::geo_store::check_history(history, meter),
        Checker::Log => log::check(history, meter),
        Checker::Queue => queue::check(history, meter),
        Checker::Jobs => jobs::check(history, meter),
        Checker::Rate => rate::check(history, meter),
        Checker::Pipeline => pipeline::check(history),
        Checker::Command(line) => command::check(line, history, meter),
    }
}

/// The usual checkers for the functions in a history.
pub fn infer(history: &History) -> Result<Vec<Checker>> {
    const LINEARIZABLE: [&str; 9] = [
        "read", "write", "cas", "delete", "get", "put", "append", "acquire", "release",
    ];
    if let Some(refusal) = unsupported_workload(history) {
        bail!(refusal);
    }
    let mut functions = BTreeSet::new();
    functions.extend(history.operations.iter().map(|o| o.f.as_str()));
    let has = |f: &str| functions.contains(f);
    let any = |f: &str, test: fn(&Operation) -> bool| {
        has(f) && history.operations.iter().any(|o| o.f == f && test(o))
    };
    if functions.len() == 1 && any("read", |o| o.result.is_object() || o.result.is_array()) {
        bail!("the history has only reads, which fit several workloads; pass --checker");
    }
    let rules = [
        (has("guarantees"), Checker::Crdt),
        (
            mixed_levels::has_weak_operation(history),
            Checker::MixedLevels,
        ),
        (has("txn"), Checker::StrictSerializable),
        (has("transfer") || has("init"), Checker::Bank),
        (has("send") || has("poll"), Checker::Log),
        (
            has("enqueue") || has("dequeue") || has("drain"),
            Checker::Queue,
        ),
        (has("submit"), Checker::Jobs),
        (has("produce"), Checker::Pipeline),
        (has("watch"), Checker::Watch),
        (has("take"), Checker::Rate),
        (any("acquire", |o| o.result.is_number()), Checker::Lock),
        (
            has("add") && any("read", |o| o.result.is_number()),
            Checker::Counter,
        ),
        (has("add"), Checker::Set),
        (
            functions.iter().all(|f| LINEARIZABLE.contains(f)),
            Checker::Linearizable,
        ),
    ];
    match rules.into_iter().find(|(applies, _)| *applies) {
        Some((_, checker)) => Ok(vec![checker]),
        None => bail!(
            "no built-in checker knows the functions {functions:?}; pass your own with --command"
        ),
    }
}
