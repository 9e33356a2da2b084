//! Watches on a store with revisions. A watch that covers a range of revisions must deliver exactly
//! the writes in that range, in order.
//!
//! A `write` has a unique value, and returns its revision. A `watch` has its first revision as the
//! value, and returns `{"through": REVISION, "events": [[REVISION, KEY, VALUE], ...]}`.

use std::collections::BTreeMap;

use anyhow::Result;
use quorate_history::{Anomaly, CheckResult, History, Outcome};
use serde::Deserialize;

use crate::budget::Meter;
use crate::select::{MAX_ANOMALIES, Map, Set, count, malformed, unwritten};

#[derive(Deserialize)]
struct Delivery<'a> {
    through: u64,
    #[serde(borrow)]
    events: Vec<(u64, &'a str, u64)>,
}

/// What the operations say about the order of writes. Each entry ends with its source's index.
#[derive(Default)]
struct Revisions {
    write_at: BTreeMap<u64, (usize, usize)>,
    revision_of: Map<usize, (u64, usize)>,
}

impl Revisions {
    /// Records that the operation `source` saw `write` at `revision`.
    fn observe(
        &mut self,
        history: &History,
        revision: u64,
        write: usize,
        source: usize,
    ) -> Option<Anomaly> {
        let at = *self.write_at.entry(revision).or_insert((write, source));
        let of = *self.revision_of.entry(write).or_insert((revision, source));
        let other = (at.0 != write)
            .then_some(at.1)
            .or((of.0 != revision).then_some(of.1))?;
        let sentence = format!(
            "{} contradicts {} at revision {revision}.",
            history.cite(source),
            history.cite(other)
        );
        Some(Anomaly::new("revision-conflict", sentence, [other, source]))
    }
}

pub(crate) fn check(history: &History, meter: &Meter) -> Result<CheckResult> {
    let (mut writes, mut watches) = (Map::default(), Vec::new());
    let (mut revisions, mut anomalies) = (Revisions::default(), Vec::new());
    for (index, operation) in history.operations.iter().enumerate() {
        meter.retain::<[u64; 4]>(3)?;
        let expected = |what| malformed(history, index, what);
        let value = operation
            .value
            .as_u64()
            .ok_or_else(|| expected("an integer value"))?;
        match operation.f.as_str() {
            "write" => {
                if writes
                    .insert((operation.key.as_str(), value), index)
                    .is_some()
                {
                    return Err(expected("a unique value"));
                }
                if operation.is_ok() {
                    let revision = operation
                        .result
                        .as_u64()
                        .ok_or_else(|| expected("a revision"))?;
                    anomalies.extend(revisions.observe(history, revision, index, index));
                }
            }
            "watch" if operation.is_ok() => {
                let delivery = Delivery::deserialize(&operation.result)
                    .map_err(|_| expected("`through` and `events`"))?;
                meter.retain::<[u64; 4]>(delivery.events.len())?;
                watches.push((index, value, delivery));
            }
            "watch" => {}
            _ => return Err(expected("write or watch")),
        }
    }
    let mut delivered = 0;
    for &(index, mut next, ref delivery) in &watches {
        delivered += delivery.events.len();
        for &(revision, key, value) in &delivery.events {
            if revision < next {
                let sentence = format!(
                    "{} delivered revision {revision} when it had reached {next}.",
                    history.cite(index)
                );
                anomalies.push(Anomaly::new("reordered-event", sentence, [index]));
            }
            next = revision.saturating_add(1);
            match writes.get(&(key, value)).copied() {
                Some(write) if history.operations[write].outcome != Outcome::Fail => {
                    anomalies.extend(revisions.observe(history, revision, write, index));
                }
                failed => anomalies.push(unwritten(history, index, &value.into(), failed)),
            }
            anomalies.truncate(MAX_ANOMALIES);
        }
    }
    for &(index, from, ref delivery) in &watches {
        let seen: Set<u64> = delivery.events.iter().map(|event| event.0).collect();
        let missing = revisions
            .write_at
            .range(from..)
            .find(|(at, _)| !seen.contains(at));
        if let Some((at, &(write, _))) = missing.filter(|(at, _)| **at <= delivery.through) {
            let sentence = format!(
                "{} skipped {} at revision {at}.",
                history.cite(index),
                history.cite(write)
            );
            anomalies.push(Anomaly::new("lost-event", sentence, [write, index]));
        }
    }
    anomalies.truncate(MAX_ANOMALIES);
    if delivered == 0 && anomalies.is_empty() {
        return Ok(CheckResult::unknown("watch", "no event was delivered"));
    }
    let summary = format!(
        "{} of {}",
        count(delivered, "event"),
        count(revisions.write_at.len(), "write")
    );
    Ok(CheckResult::new("watch", summary, anomalies))
}

#[cfg(test)]
mod tests {
    use quorate_history::Operation;
    use serde_json::json;

    use crate::test_history::{findings, in_sequence};
    use crate::{Budget, Checker, run};

    #[test]
    fn each_anomaly_is_found() {
        let write = |value: u64| Operation::new(0, "write", "k", json!(value));
        for (through, events, expected) in [
            (4, &[(2, 10), (4, 30)][..], "valid"),
            (3, &[(2, 10), (3, 20)], "valid"),
            (4, &[(4, 30)], "lost-event [0, 4]"),
            (4, &[(2, 10)], "lost-event [2, 4]"),
            (4, &[(4, 30), (2, 10)], "reordered-event [4]"),
            (2, &[(2, 10), (2, 10)], "reordered-event [4]"),
            (3, &[(2, 10), (3, 10)], "revision-conflict [0, 4]"),
            (2, &[(2, 20)], "revision-conflict [0, 4]"),
            (3, &[(2, 10), (3, 40)], "aborted-read [3, 4]"),
            (3, &[(2, 10), (3, 50)], "garbage-read [4]"),
        ] {
            let events: Vec<_> = events.iter().map(|(at, value)| (at, "k", value)).collect();
            let history = in_sequence([
                write(10).ok(json!(2)),
                write(20).info("timed out"),
                write(30).ok(json!(4)),
                write(40).fail("refused"),
                Operation::new(1, "watch", "", json!(2))
                    .ok(json!({ "through": through, "events": events })),
            ]);
            let result = run(&Checker::Watch, &history, &Budget::default()).unwrap();
            assert_eq!(findings(&result), expected, "{events:?}");
        }
    }
}
