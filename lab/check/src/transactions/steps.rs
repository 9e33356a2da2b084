//! The steps of a transaction, which Elle calls micro-operations.

use anyhow::Result;
use quorate_history::{History, Value};

use crate::select::malformed;

/// The key of the operation, which names an independent database, and that of the step.
pub(super) type Key<'a> = (&'a str, String);

pub(super) enum Step<'a> {
    Read(&'a Value),
    Write(&'a Value),
}

/// Whether the workload is rw-register and not list-append.
pub(super) fn has_registers(history: &History) -> bool {
    let steps = || {
        let lists = history
            .operations
            .iter()
            .flat_map(|o| [&o.value, &o.result]);
        lists.filter_map(Value::as_array).flatten()
    };
    match steps().find(|step| step[0] != "r") {
        Some(write) => write[0] == "w",
        None => !steps().any(|read| read[2].is_array()),
    }
}

/// A transaction's writes, whose function is `write`, and its reads if it succeeded.
pub(super) fn parse<'a>(
    history: &'a History,
    transaction: usize,
    write: &str,
) -> Result<Vec<(Key<'a>, Step<'a>)>> {
    let operation = &history.operations[transaction];
    let error = || {
        let expected = format!(r#"txn with steps ["{write}", key, value] and ["r", key, value]"#);
        malformed(history, transaction, &expected)
    };
    let has_result = operation.is_ok() && !operation.result.is_null();
    let steps = if has_result {
        &operation.result
    } else {
        &operation.value
    };
    let steps = steps.as_array().filter(|_| operation.f == "txn");
    let mut parsed = Vec::new();
    for step in steps.ok_or_else(error)? {
        let Some([f, key, value]) = step.as_array().map(Vec::as_slice) else {
            return Err(error());
        };
        let step = match f.as_str() {
            Some(f) if f == write => Step::Write(value),
            Some("r") if has_result => Step::Read(value),
            Some("r") if operation.is_ok() => {
                return Err(malformed(
                    history,
                    transaction,
                    "a result with the values that it read",
                ));
            }
            Some("r") => continue,
            _ => return Err(error()),
        };
        parsed.push(((operation.key.as_str(), key.to_string()), step));
    }
    Ok(parsed)
}
