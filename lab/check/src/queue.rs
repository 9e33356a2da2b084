//! Checks that a queue delivers each acknowledged element once, in any order. Each key is a queue.
//!
//! An indeterminate `dequeue` may have removed one element: the one in its value, or else any. It
//! may also cause redeliveries, because a late acknowledgement can rewind a consumer's position.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use quorate_history::{Anomaly, CheckResult, History, Outcome, Value, abbreviate};

use crate::budget::Meter;

const NAME: &str = "queue";

/// The operations on one element, by index.
#[derive(Default)]
struct Element {
    label: String,
    acknowledged: Vec<usize>,
    indeterminate: usize,
    deliveries: Vec<usize>,
    /// The indeterminate dequeues that name it.
    possible_deliveries: usize,
}

#[derive(Default)]
struct Queue {
    elements: BTreeMap<String, Element>,
    indeterminate_dequeues: Vec<usize>,
    /// An indeterminate `drain` may have removed any number of elements.
    has_indeterminate_drain: bool,
    /// The last `drain` or final `dequeue` that left the queue empty.
    emptied_by: Option<usize>,
}

pub(crate) fn check(history: &History, meter: &Meter) -> Result<CheckResult> {
    let mut order: Vec<usize> = (0..history.operations.len()).collect();
    order.sort_by_key(|&index| history.operations[index].invoked);
    let mut queues = BTreeMap::<&str, Queue>::new();
    for index in order {
        let drained = history.operations[index]
            .result
            .as_array()
            .map_or(0, Vec::len);
        meter.retain::<(String, Element)>(1 + drained)?;
        let queue = queues.entry(&history.operations[index].key).or_default();
        queue
            .add(history, index)
            .with_context(|| history.cite(index))?;
    }
    let mut anomalies: Vec<_> = queues.values().flat_map(|it| it.lost(history)).collect();
    anomalies.extend(queues.values().flat_map(|it| it.extra_deliveries(history)));

    let elements = || queues.values().flat_map(|queue| queue.elements.values());
    let acknowledged: usize = elements().map(|it| it.acknowledged.len()).sum();
    let delivered: usize = elements().map(|it| it.deliveries.len()).sum();
    if anomalies.is_empty() {
        if delivered == 0 {
            return Ok(CheckResult::unknown(NAME, "no element was delivered"));
        }
        let is_undecided = |queue: &Queue| {
            queue
                .undelivered()
                .any(|it| queue.drain_after(history, it).is_none())
        };
        if let Some((key, _)) = queues.iter().find(|(_, queue)| is_undecided(queue)) {
            return Ok(CheckResult::unknown(
                NAME,
                format!("queue {key:?} was not drained"),
            ));
        }
    }
    let undelivered = queues.values().flat_map(Queue::undelivered).count();
    let indeterminate: usize = queues
        .values()
        .map(|it| it.indeterminate_dequeues.len())
        .sum();
    let summary = format!(
        "{acknowledged} acknowledged elements, {delivered} deliveries, {undelivered} undelivered, \
         {indeterminate} indeterminate dequeues"
    );
    Ok(CheckResult::new(NAME, summary, anomalies))
}

impl Queue {
    fn element(&mut self, value: &Value) -> &mut Element {
        let new = || Element {
            label: abbreviate(value),
            ..Element::default()
        };
        self.elements.entry(value.to_string()).or_insert_with(new)
    }

    fn add(&mut self, history: &History, index: usize) -> Result<()> {
        let operation = &history.operations[index];
        match (operation.f.as_str(), operation.outcome) {
            ("enqueue" | "dequeue" | "drain", Outcome::Fail) => {}
            ("enqueue", Outcome::Ok) => self.element(&operation.value).acknowledged.push(index),
            ("enqueue", Outcome::Info) => self.element(&operation.value).indeterminate += 1,
            ("dequeue", Outcome::Ok) => match &operation.result {
                Value::Null if operation.is_final => self.emptied_by = Some(index),
                Value::Null => {}
                value => self.element(value).deliveries.push(index),
            },
            ("dequeue", Outcome::Info) => {
                self.indeterminate_dequeues.push(index);
                self.element(&operation.value).possible_deliveries += 1;
            }
            ("drain", Outcome::Ok) => {
                for value in operation
                    .result
                    .as_array()
                    .context("the result must be a list")?
                {
                    self.element(value).deliveries.push(index);
                }
                self.emptied_by = Some(index);
            }
            ("drain", Outcome::Info) => self.has_indeterminate_drain = true,
            _ => bail!("a queue has only enqueue, dequeue and drain"),
        }
        Ok(())
    }

    /// The acknowledged enqueues without a delivery.
    fn undelivered(&self) -> impl Iterator<Item = usize> {
        self.elements
            .values()
            .flat_map(|it| {
                it.acknowledged
                    .iter()
                    .skip(it.deliveries.len() + it.possible_deliveries)
            })
            .copied()
    }

    /// The operation that should have found the element, if no dequeue took it.
    fn drain_after(&self, history: &History, enqueue: usize) -> Option<usize> {
        let enqueued = history.operations[enqueue].returned;
        self.emptied_by.filter(|&drain| {
            !self.has_indeterminate_drain && enqueued <= history.operations[drain].invoked
        })
    }

    fn lost(&self, history: &History) -> Vec<Anomaly> {
        let missing = self
            .undelivered()
            .filter_map(|it| Some((it, self.drain_after(history, it)?)));
        let mut missing: Vec<_> = missing.collect();
        missing.sort_unstable();
        let unnamed = self
            .indeterminate_dequeues
            .iter()
            .filter(|&&it| history.operations[it].value.is_null());
        let caveat = match unnamed.count() {
            excused if excused >= missing.len() => return Vec::new(),
            0 => String::new(),
            excused => format!(
                " Indeterminate dequeues explain only {excused} of {} such elements.",
                missing.len()
            ),
        };
        let anomalies = missing.into_iter().map(|(enqueue, drain)| {
            let sentence = format!(
                "{} was acknowledged and never delivered, although {} emptied the queue.{caveat}",
                history.cite(enqueue),
                history.cite(drain)
            );
            Anomaly::new("lost-write", sentence, [enqueue, drain]).edge(enqueue, drain, "realtime")
        });
        anomalies.collect()
    }

    fn extra_deliveries(&self, history: &History) -> impl Iterator<Item = Anomaly> {
        let operations = &history.operations;
        self.elements.values().filter_map(move |element| {
            let enqueued = element.acknowledged.len() + element.indeterminate;
            let (extra, first) = (*element.deliveries.get(enqueued)?, element.deliveries[0]);
            let delivery = format!("{} delivered {}", history.cite(extra), element.label);
            if enqueued == 0 {
                let sentence = format!("{delivery}, which was never enqueued.");
                return Some(Anomaly::new("unexpected-element", sentence, [extra]));
            }
            let is_earlier = |&it: &usize| operations[it].invoked <= operations[first].returned;
            if self.indeterminate_dequeues.first().is_some_and(is_earlier) {
                return None;
            }
            let sentence = format!("{delivery} again, after {}.", history.cite(first));
            Some(Anomaly::new("duplicate", sentence, [first, extra]))
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_history::Operation;

    use crate::test_history::{finally, findings, in_sequence};

    fn enqueue(element: u64) -> Operation {
        Operation::new(0, "enqueue", "", element)
    }

    fn dequeue() -> Operation {
        Operation::new(0, "dequeue", "", ())
    }

    fn drain(elements: &[u64]) -> Operation {
        Operation::new(0, "drain", "", ()).ok(elements)
    }

    #[test]
    fn each_acknowledged_element_is_delivered_once() {
        let timeout = || dequeue().info("timeout");
        let timeout_of = |element: u64| Operation::new(0, "dequeue", "", element).info("timeout");
        for (rest, expected) in [
            (vec![timeout_of(1), drain(&[2])], "valid"),
            (vec![timeout_of(2), drain(&[2])], "lost-write [0, 3]"),
            (vec![dequeue().ok(2), dequeue().ok(1)], "valid"),
            (vec![enqueue(3).info("timeout"), drain(&[1, 2, 3])], "valid"),
            (vec![timeout(), drain(&[2])], "valid"),
            (vec![timeout(), dequeue().ok(1), drain(&[1, 2])], "valid"),
            (vec![dequeue().ok(1), dequeue().ok(())], "unknown"),
            (vec![drain(&[]).info("timeout"), drain(&[2])], "unknown"),
            (
                vec![dequeue().ok(1), finally(dequeue().ok(()))],
                "lost-write [1, 3]",
            ),
            (
                vec![timeout(), drain(&[])],
                "lost-write [0, 3], lost-write [1, 3]",
            ),
            (
                vec![dequeue().ok(1), timeout(), drain(&[1, 2])],
                "duplicate [2, 4]",
            ),
            (
                vec![enqueue(3).fail("full"), drain(&[1, 2, 3])],
                "unexpected-element [3]",
            ),
        ] {
            let history = in_sequence(
                [enqueue(1).ok(()), enqueue(2).ok(())]
                    .into_iter()
                    .chain(rest),
            );
            assert_eq!(
                findings(&super::check(&history, &super::Meter::unlimited()).unwrap()),
                expected,
                "{history:?}"
            );
        }
    }
}
