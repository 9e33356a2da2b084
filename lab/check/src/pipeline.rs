//! Exactly-once processing: a job's committed output reflects each input record once.
//!
//! The job copies unique numbers, and counts and sums them by their remainder. The final read holds
//! the input topic too, which decides whether an indeterminate `produce` took effect.

use std::collections::BTreeMap;

use anyhow::Result;
use quorate_history::{Anomaly, CheckResult, History, abbreviate};
use serde::Deserialize;

use crate::select::{count, malformed};

const NAME: &str = "pipeline";

/// The result of the final read.
#[derive(Deserialize)]
struct Topics {
    modulus: std::num::NonZeroU64,
    input: Vec<u64>,
    copies: Vec<u64>,
    /// Remainder, count and sum of every update, in the order of their topic.
    totals: Vec<(u64, u64, u128)>,
}

pub(crate) fn check(history: &History) -> Result<CheckResult> {
    let operations = &history.operations;
    let Some(read) = operations
        .iter()
        .rposition(|it| it.is_final && it.is_ok() && it.is_read())
    else {
        return Ok(CheckResult::unknown(NAME, "there is no final read"));
    };
    let topics = Topics::deserialize(&operations[read].result)
        .map_err(|_| malformed(history, read, "modulus, input, copies and totals"))?;
    // How often each record is in the input, and in the output.
    let mut counts = BTreeMap::<u64, (u64, u64)>::new();
    let mut expected = BTreeMap::<u64, (u64, u128)>::new();
    for &record in &topics.input {
        counts.entry(record).or_default().0 += 1;
        let total = expected.entry(record % topics.modulus).or_default();
        *total = (total.0 + 1, total.1 + u128::from(record));
    }
    let acknowledged = operations
        .iter()
        .filter(|it| it.f == "produce" && it.is_ok());
    let missing = acknowledged
        .filter_map(|it| it.value.as_u64())
        .filter(|it| !counts.contains_key(it))
        .collect();
    for &record in &topics.copies {
        counts.entry(record).or_default().1 += 1;
    }
    let records = |order| {
        counts
            .iter()
            .filter(|(_, (input, output))| output.cmp(input) == order)
            .map(|(record, _)| *record)
            .collect()
    };
    let (mut latest, mut repeated) = (BTreeMap::new(), Vec::new());
    for &(key, count, sum) in &topics.totals {
        expected.entry(key).or_default();
        if latest
            .insert(key, (count, sum))
            .is_some_and(|(before, _)| before >= count)
        {
            repeated.push(key);
        }
    }
    expected.retain(|key, total| latest.get(key) != Some(total));
    let findings: [(_, _, Vec<u64>); 5] = [
        (
            "lost-write",
            "The input lacks the acknowledged records",
            missing,
        ),
        (
            "lost-output",
            "The output lacks the records",
            records(std::cmp::Ordering::Less),
        ),
        (
            "duplicate-output",
            "The output has surplus copies of the records",
            records(std::cmp::Ordering::Greater),
        ),
        (
            "repeated-update",
            "The count did not rise in an update of the keys",
            repeated,
        ),
        (
            "wrong-total",
            "The last total differs from the input for the keys",
            expected.into_keys().collect(),
        ),
    ];
    let anomalies = findings.into_iter().filter(|(.., items)| !items.is_empty());
    let anomalies = anomalies.map(|(name, text, items)| {
        Anomaly::new(
            name,
            format!("{text} {}.", abbreviate(&items.into())),
            [read],
        )
    });
    let summary = format!(
        "{} in, {} out, and {}",
        count(topics.input.len(), "record"),
        topics.copies.len(),
        count(latest.len(), "total")
    );
    Ok(CheckResult::new(NAME, summary, anomalies.collect()))
}

#[cfg(test)]
mod tests {
    use quorate_history::Operation;
    use serde_json::json;

    use super::*;
    use crate::test_history::{finally, findings, in_sequence};

    #[test]
    fn each_anomaly_is_found() {
        for (acknowledged, copies, totals, expected) in [
            (3, json!([3, 1]), json!([[1, 1, 1], [1, 2, 4]]), "valid"),
            (5, json!([3, 1]), json!([[1, 2, 4]]), "lost-write [1]"),
            (3, json!([3]), json!([[1, 2, 4]]), "lost-output [1]"),
            (
                3,
                json!([3, 1, 3]),
                json!([[1, 2, 4]]),
                "duplicate-output [1]",
            ),
            (
                3,
                json!([3, 1]),
                json!([[1, 2, 4], [1, 2, 4]]),
                "repeated-update [1]",
            ),
            (3, json!([3, 1]), json!([[1, 2, 6]]), "wrong-total [1]"),
            (
                3,
                json!([3, 1]),
                json!([[1, 2, 4], [0, 1, 2]]),
                "wrong-total [1]",
            ),
        ] {
            let topics =
                json!({ "modulus": 2, "input": [1, 3], "copies": copies, "totals": totals });
            let history = in_sequence([
                Operation::new(0, "produce", "0", acknowledged).ok(0),
                finally(Operation::new(1, "read", "", ()).ok(topics)),
            ]);
            assert_eq!(findings(&check(&history).unwrap()), expected);
        }
    }
}
