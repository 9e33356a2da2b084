//! Hashes of what the rows and columns of a node mean.
//!
//! Unlike fingerprints they are never stored, and they survive the addition of other columns.

use crate::physical::fingerprint::{expression, hash};
use crate::plan::{JoinStrategy, Node, Operation, Plan, Time, Windowing};

#[derive(Clone, Debug)]
pub(super) struct Lineage {
    pub rows: u64,
    pub columns: Vec<u64>,
}

/// Which filters distinguish two nodes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Filters {
    All,
    /// Those whose change could retract a row that never arrived.
    Updating,
}

pub(super) fn of_plan(plan: &Plan, filters: Filters) -> Vec<Lineage> {
    let mut lineages: Vec<Lineage> = Vec::new();
    for node in &plan.nodes {
        let inputs: Vec<_> = node.inputs.iter().map(|it| &lineages[it.node]).collect();
        lineages.push(of_node(node, &inputs, filters));
    }
    lineages
}

fn of_node(node: &Node, inputs: &[&Lineage], filters: Filters) -> Lineage {
    let Some(first) = inputs.first() else {
        return Lineage {
            rows: node.fingerprint,
            columns: node
                .columns
                .iter()
                .map(|it| hash(&it.to_string()))
                .collect(),
        };
    };
    let column = |index: usize| first.columns[index];
    let time = |time| match time {
        Time::Event(index) => Some(column(index)),
        Time::Processing => None,
    };
    let keys: Vec<Vec<_>> = node
        .inputs
        .iter()
        .zip(inputs)
        .map(|(edge, input)| {
            edge.key
                .iter()
                .flatten()
                .map(|it| input.columns[*it])
                .collect()
        })
        .collect();
    let (parameters, mut columns) = match &node.operation {
        Operation::Calc(calc) => {
            let filter = calc
                .filter
                .as_ref()
                .filter(|_| node.updating || filters == Filters::All);
            return Lineage {
                rows: filter.map_or(first.rows, |it| {
                    hash(&(first.rows, expression(it, &first.columns)))
                }),
                columns: calc
                    .projection
                    .iter()
                    .map(|it| expression(it, &first.columns))
                    .collect(),
            };
        }
        Operation::Union => {
            let across =
                |index: usize| hash(&Vec::from_iter(inputs.iter().map(|it| it.columns[index])));
            (0, (0..node.columns.len()).map(across).collect())
        }
        Operation::Normalize | Operation::FromChangelog | Operation::Materialize => {
            (0, first.columns.clone())
        }
        Operation::Unnest {
            column: array,
            outer,
        } => (hash(&(column(*array), outer)), first.columns.clone()),
        Operation::AssignWindows(clock, window) if !node.is_stateful() => {
            (hash(&(time(*clock), window)), first.columns.clone())
        }
        Operation::Aggregate(calls) | Operation::WindowAggregate(_, calls) => {
            let windows = match node.operation {
                Operation::WindowAggregate(Windowing::Assign(clock, window), _) => {
                    hash(&(time(clock), window))
                }
                Operation::WindowAggregate(Windowing::Attached(bounds), _) => {
                    hash(&[bounds.start, bounds.end].map(column))
                }
                _ => 0,
            };
            let calls = calls.iter().map(|it| {
                hash(&(
                    &it.function,
                    it.argument.map(column),
                    it.distinct,
                    it.filter.map(column),
                ))
            });
            (windows, keys[0].iter().copied().chain(calls).collect())
        }
        Operation::Join(join) if join.strategy == JoinStrategy::Regular => {
            let side = |side: usize| inputs[side].columns.iter().map(move |it| hash(&(side, it)));
            let columns: Vec<_> = side(0).chain(side(1)).collect();
            let condition = join.condition.as_ref().map(|it| expression(it, &columns));
            (hash(&(join.kind, &join.null_safe, condition)), columns)
        }
        // The state of any other operation cannot gain a column.
        operation => (hash(&(operation, inputs)), Vec::new()),
    };
    let input_rows: Vec<_> = inputs.iter().map(|it| it.rows).collect();
    let zone = node.window_zone.as_ref().map(|zone| zone.name());
    let rows = hash(&(node.operation.name(), parameters, zone, keys, input_rows));
    let width = node.columns.len();
    // Appended columns, such as a window's bounds, are known by their order.
    columns.extend(0..width as u64);
    Lineage {
        rows,
        columns: columns[..width]
            .iter()
            .map(|it| hash(&(rows, it)))
            .collect(),
    }
}
