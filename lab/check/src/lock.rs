//! A lock with fencing tokens. A lease can expire unnoticed, so two clients may both believe that
//! they hold the lock. Safety rests on the tokens and on the resource that compares them.

use anyhow::Result;
use quorate_history::{Anomaly, CheckResult, History, Value};

use crate::budget::Meter;
use crate::select::{MAX_ANOMALIES, by_key, count, malformed};

/// A token and the index of the operation that got or used it.
type Use = (u64, usize);

pub(crate) fn check(history: &History, meter: &Meter) -> Result<CheckResult> {
    let mut anomalies = Vec::new();
    let (mut granted, mut accepted, mut fenced) = (0, 0, 0);
    for indices in by_key(history).values() {
        let (mut grants, mut writes) = (Vec::new(), Vec::new());
        for &index in indices {
            meter.retain::<Use>(2)?;
            let operation = &history.operations[index];
            let token = |value: &Value| {
                value
                    .as_u64()
                    .ok_or_else(|| malformed(history, index, "an integer token"))
            };
            let succeeded = operation.is_ok() && operation.result != false;
            match operation.f.as_str() {
                "acquire" if succeeded => grants.push((token(&operation.result)?, index)),
                "write" if succeeded => writes.push((token(&operation.value)?, index)),
                "write" => fenced += usize::from(operation.is_ok()),
                "acquire" | "release" => {}
                _ => return Err(malformed(history, index, "acquire, release or write")),
            }
        }
        granted += grants.len();
        accepted += writes.len();
        grants.sort_unstable();
        for pair in grants
            .windows(2)
            .filter(|pair| pair[0].0 == pair[1].0)
            .take(MAX_ANOMALIES)
        {
            let (first, second) = (pair[0].1, pair[1].1);
            let sentence = format!(
                "{} and {} got the same token.",
                history.cite(first),
                history.cite(second)
            );
            anomalies.push(Anomaly::new("duplicate-token", sentence, [first, second]));
        }
        for (uses, name, verb) in [
            (grants, "token-regression", "got"),
            (writes, "unfenced-write", "was accepted with"),
        ] {
            for (earlier, later) in regressions(history, uses) {
                let sentence = format!(
                    "{} {verb} a lower token than {}, which had completed before it began.",
                    history.cite(later),
                    history.cite(earlier)
                );
                anomalies.push(
                    Anomaly::new(name, sentence, [earlier, later]).edge(earlier, later, "realtime"),
                );
            }
        }
    }
    if granted == 0 && anomalies.is_empty() {
        return Ok(CheckResult::unknown("lock", "no lock was acquired"));
    }
    let summary = format!(
        "{} granted, {} accepted, {fenced} fenced off",
        count(granted, "token"),
        count(accepted, "write")
    );
    Ok(CheckResult::new("lock", summary, anomalies))
}

/// Pairs of operations of which the later one has the lower token.
fn regressions(history: &History, mut uses: Vec<Use>) -> Vec<(usize, usize)> {
    let operations = &history.operations;
    uses.sort_by_key(|&(_, index)| operations[index].returned);
    // The highest token in each prefix of `uses`.
    let mut highest: Vec<Use> = Vec::new();
    let mut pairs = Vec::new();
    for &(token, index) in &uses {
        let completed = uses[..highest.len()]
            .partition_point(|&(_, other)| operations[other].returned < operations[index].invoked);
        if let Some(&(_, earlier)) = highest[..completed]
            .last()
            .filter(|(high, _)| *high > token)
        {
            pairs.push((earlier, index));
        }
        highest.push(
            highest
                .last()
                .map_or((token, index), |&high| high.max((token, index))),
        );
    }
    pairs.truncate(MAX_ANOMALIES);
    pairs
}
