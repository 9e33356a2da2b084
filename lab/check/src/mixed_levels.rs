//! Registers that get both strong and eventual requests, and resolve conflicts by last writer.
//!
//! Strong operations must be linearizable when each eventual write counts as indeterminate: it takes
//! effect at most once, at any time after it was sent. Quorum reads must fit one order of the
//! writes' stamps. No check assumes that clocks agree.

use anyhow::Result;
use quorate_history::{Anomaly, CheckResult, History, Operation, Outcome, Value};

use crate::budget::Meter;
use crate::linearizable;
use crate::select::{MAX_ANOMALIES, Map, by_key, cite_all, malformed, unwritten};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Eventual,
    Quorum,
    Strong,
}

fn level(operation: &Operation) -> Level {
    match operation.f.as_str() {
        "eventual-read" | "eventual-write" => Level::Eventual,
        "quorum-read" | "quorum-write" => Level::Quorum,
        _ => Level::Strong,
    }
}

pub(crate) fn has_weak_operation(history: &History) -> bool {
    history
        .operations
        .iter()
        .any(|it| level(it) < Level::Strong)
}

/// The value that an operation tries to write.
fn written(operation: &Operation) -> Option<&Value> {
    match operation.f.as_str() {
        "write" | "eventual-write" | "quorum-write" => Some(&operation.value),
        "cas" => Some(&operation.value[1]),
        _ => None,
    }
}

pub(crate) fn check(history: &History, meter: &Meter) -> Result<CheckResult> {
    let CheckResult {
        summary,
        mut anomalies,
        ..
    } = check_strong(history, meter)?;
    for indices in by_key(history).values() {
        if anomalies.len() >= MAX_ANOMALIES {
            break;
        }
        anomalies.extend(find_unwritten(history, indices)?);
        anomalies.extend(find_stale(history, indices, meter)?);
    }
    Ok(CheckResult::new("mixed-levels", summary, anomalies))
}

fn check_strong(history: &History, meter: &Meter) -> Result<CheckResult> {
    let mut strong = history.clone();
    for operation in strong
        .operations
        .iter_mut()
        .filter(|it| level(it) < Level::Strong)
    {
        operation.f = if operation.is_read() { "read" } else { "write" }.into();
        if operation.is_ok() {
            operation.outcome = Outcome::Info;
        }
    }
    let mut result = linearizable::check(&strong, meter)?;
    for anomaly in &mut result.anomalies {
        for &index in &anomaly.operations {
            anomaly.sentence = anomaly
                .sentence
                .replace(&strong.cite(index), &history.cite(index));
        }
    }
    Ok(result)
}

/// The first weak read of a value that had not been written.
fn find_unwritten(history: &History, indices: &[usize]) -> Result<Option<Anomaly>> {
    let operations = || {
        indices
            .iter()
            .map(|&index| (index, &history.operations[index]))
    };
    let mut writes = Map::default();
    for (index, operation) in operations() {
        if written(operation)
            .is_some_and(|value| writes.insert(value, (index, operation)).is_some())
        {
            return Err(malformed(
                history,
                index,
                "a value that no other operation writes",
            ));
        }
    }
    let mut reads =
        operations().filter(|(_, it)| it.is_ok() && it.is_read() && level(it) < Level::Strong);
    Ok(
        reads.find_map(|(index, read)| match writes.get(&read.result) {
            _ if read.result.is_null() => None,
            None => Some(unwritten(history, index, &read.result, None)),
            Some(&(source, write)) if write.outcome == Outcome::Fail || write.result == false => {
                Some(unwritten(history, index, &read.result, Some(source)))
            }
            Some(&(source, write)) => (read.returned < write.invoked).then(|| {
                let sentence = format!(
                    "{} returned before {} began.",
                    history.cite(index),
                    history.cite(source)
                );
                Anomaly::new("future-read", sentence, [source, index])
            }),
        }),
    )
}

/// The successful operations that bound the stamp of one value.
#[derive(Default)]
struct Bounds {
    quorum_write: Option<usize>,
    /// The strong operations with this value that returned first and that began last.
    first_strong: Option<usize>,
    last_strong: Option<usize>,
    /// The quorum read or strong operation with this value that began last.
    last_observer: Option<usize>,
}

impl Bounds {
    /// Two operations which prove that `other` has the higher stamp.
    fn below(&self, other: &Self, history: &History) -> Option<[usize; 2]> {
        let pairs = [
            self.quorum_write.zip(other.last_observer),
            self.first_strong.zip(other.last_strong),
        ];
        let mut pairs = pairs.into_iter().flatten().map(<[usize; 2]>::from);
        pairs.find(|&[first, second]| {
            history.operations[first].returned < history.operations[second].invoked
        })
    }
}

/// Two values that must each have a higher stamp than the other. It is quadratic in a key's writes.
fn find_stale(history: &History, indices: &[usize], meter: &Meter) -> Result<Option<Anomaly>> {
    let mut values: Map<&Value, Bounds> = Map::default();
    for &index in indices {
        let operation = &history.operations[index];
        if !operation.is_ok() || operation.result == false || level(operation) == Level::Eventual {
            continue;
        }
        let bounds = values
            .entry(written(operation).unwrap_or(&operation.result))
            .or_default();
        if operation.f == "quorum-write" {
            bounds.quorum_write = Some(index);
            continue;
        }
        bounds.last_observer = Some(index);
        if level(operation) == Level::Strong {
            bounds.last_strong = Some(index);
            let candidates = bounds.first_strong.into_iter().chain([index]);
            bounds.first_strong = candidates.min_by_key(|&it| history.operations[it].returned);
        }
    }
    // Absence has the lowest stamp, unless it may come from a delete.
    let has_deletes = indices
        .iter()
        .any(|&index| history.operations[index].f == "delete");
    let initial = values.remove(&Value::Null).filter(|_| !has_deletes);
    for bounds in values.values().filter(|it| it.quorum_write.is_some()) {
        meter.check_time()?;
        if let Some([write, read]) = initial.as_ref().and_then(|it| bounds.below(it, history)) {
            let sentence = format!(
                "{} found no value after {}.",
                history.cite(read),
                history.cite(write)
            );
            return Ok(Some(
                Anomaly::new("stale-read", sentence, [write, read]).edge(write, read, "realtime"),
            ));
        }
        let mut others = values
            .values()
            .filter(|it| it.quorum_write != bounds.quorum_write);
        if let Some((up, down)) =
            others.find_map(|it| bounds.below(it, history).zip(it.below(bounds, history)))
        {
            let sentence = format!(
                "The sequence {} orders two writes one way, and the sequence {} the other way.",
                cite_all(history, &up),
                cite_all(history, &down)
            );
            let mut proof = [up, down].concat();
            proof.sort_by_key(|&index| history.operations[index].invoked);
            let anomaly = Anomaly::new("incompatible-order", sentence, proof);
            return Ok(Some(
                anomaly
                    .edge(up[0], up[1], "realtime")
                    .edge(down[0], down[1], "realtime"),
            ));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Budget;
    use crate::test_history::{findings, in_sequence};

    fn parse(text: &str) -> Operation {
        let (f, value) = text.split_once(' ').unwrap();
        let value: Value = value.parse().unwrap();
        match f {
            "refused" => Operation::new(0, "eventual-write", "x", value).fail("refused"),
            _ if f.ends_with("read") => Operation::new(0, f, "x", ()).ok(value),
            _ => Operation::new(0, f, "x", value).ok(()),
        }
    }

    #[test]
    fn each_level_is_held_to_its_own_guarantee() {
        for (operations, expected) in [
            ("eventual-write 1, write 2, read 2, read 1", "valid"),
            ("write 1, quorum-write 2, read 1, quorum-read 1", "valid"),
            (
                "write 1, write 2, eventual-read 1, eventual-read null",
                "valid",
            ),
            ("quorum-write 1, delete null, quorum-read null", "valid"),
            ("eventual-write 1, read 1, write 2, read 1", "stale-read"),
            ("quorum-write 1, quorum-read null", "stale-read [0, 1]"),
            (
                "quorum-write 1, write 2, read 1",
                "incompatible-order [0, 1, 2]",
            ),
            (
                "quorum-write 1, quorum-write 2, quorum-read 2, quorum-read 1",
                "incompatible-order [0, 1, 2, 3]",
            ),
            ("eventual-read 1", "garbage-read [0]"),
            ("refused 1, eventual-read 1", "aborted-read [0, 1]"),
            ("eventual-read 1, write 1", "future-read [1, 0]"),
        ] {
            let history = in_sequence(operations.split(", ").map(parse));
            let found = findings(&check(&history, &Meter::start(Budget::default())).unwrap());
            assert!(found.starts_with(expected), "{operations}: {found}");
        }
    }
}
