//! Operators with keyed state.
//!
//! All of them ignore the retraction of a row that they do not know, since it may have expired.

mod accumulator;
mod aggregate;
mod deduplicate;
mod function;
mod join;
mod key_rows;
mod ordered;
mod ranking;
mod result_row;
mod sum;
mod top_n;
mod upsert;
mod window;

use quorate_stream_sql::{Node, Operation, Row, Window};

use self::accumulator::Aggregates;
use crate::change::Change;
use crate::store::{Result, Store};

/// The logic of a stateful node. `key` is the encoded key of the row.
pub(crate) trait KeyedOperator: Send + Sync {
    fn process(&self, input: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result;

    /// Handles a timer that this operator has set.
    fn fire(&self, _time: i64, _id: &[u8], _store: &mut Store<'_>) -> Result {
        unreachable!("the operator sets no timers")
    }

    /// The current rows of a key. The caller drops those beyond `limit`.
    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>>;

    /// Whether records own details, which expire with them.
    fn has_details(&self) -> bool;

    /// Whether a row's results wait for a timer at their own time.
    fn emits_at_timers(&self) -> bool;

    /// Whether the clock fires the timers instead of the watermark.
    fn uses_processing_time(&self) -> bool;
}

pub(crate) fn build(node: &Node, inputs: &[&Node]) -> Box<dyn KeyedOperator> {
    let key = node.inputs[0].key.as_deref().expect("the node is keyed");
    let aggregates = |calls| Aggregates::new(calls, key.len(), inputs[0], node);
    match &node.operation {
        Operation::Aggregate(calls) => Box::new(aggregate::GroupAggregate(aggregates(calls))),
        Operation::WindowAggregate(windowing, calls) => {
            window::build(*windowing, aggregates(calls))
        }
        &Operation::AssignWindows(time, Window::Session { gap }) => Box::new(window::Sessions {
            time,
            gap,
            aggregates: None,
        }),
        Operation::Normalize => Box::new(upsert::Normalize::new(inputs[0])),
        Operation::Materialize => Box::new(upsert::Materialize {
            key: key.to_vec(),
            columns: node.columns.len(),
            earlier_widths: node.earlier_widths.clone(),
        }),
        Operation::Join(join) => join::build(join, node, inputs),
        &Operation::Deduplicate { time, keep_last } => Box::new(deduplicate::Deduplicate {
            time,
            keep_last,
            updating: node.updating,
        }),
        Operation::TopN(plan) => Box::new(top_n::TopRows {
            plan: plan.clone(),
            retractable: inputs[0].updating,
        }),
        Operation::Sort(order) | Operation::Over(order, ..) | Operation::Match(order, _) => {
            ordered::build(order, node, inputs[0])
        }
        _ => unreachable!("{} has a key but no state", node.id),
    }
}
