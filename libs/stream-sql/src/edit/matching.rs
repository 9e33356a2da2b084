//! Finds the node of an edited plan that can continue with the state of each running node.

use super::lineage::{self, Filters, Lineage};
use crate::plan::{Node, Operation, Plan, Widths};

/// Two nodes with the same rows. The new one has all columns of the old one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Successor {
    /// The index in the running plan.
    pub old: usize,
    /// The index in the edited plan.
    pub new: usize,
    /// For each input, the new position of each old column.
    pub inputs: Vec<Vec<usize>>,
    /// The new position of each old aggregate call.
    pub calls: Vec<usize>,
}

pub(super) fn has_state(node: &Node) -> bool {
    node.is_stateful() || matches!(node.operation, Operation::Source(_))
}

pub(super) fn widths(plan: &Plan, node: &Node) -> Widths {
    Widths {
        inputs: node
            .inputs
            .iter()
            .map(|it| plan.nodes[it.node].columns.len())
            .collect(),
        output: node.columns.len(),
    }
}

pub(super) fn successors(old: &Plan, new: &Plan) -> Vec<Successor> {
    let mut found: Vec<Successor> = Vec::new();
    // Another INSERT into the same table can renumber the nodes, and may differ only in a filter.
    // So a node with the same filters is preferred to one with the same ID.
    for (filters, same_id) in [
        (Filters::All, true),
        (Filters::All, false),
        (Filters::Updating, true),
    ] {
        let lineages = [old, new].map(|plan| lineage::of_plan(plan, filters));
        for (from, before) in old.nodes.iter().enumerate().filter(|(_, it)| has_state(it)) {
            for (to, after) in new.nodes.iter().enumerate().filter(|(_, it)| has_state(it)) {
                if before.owner() != after.owner() || (before.id == after.id) != same_id {
                    continue;
                }
                let has_same_rows = lineages[0][from].rows == lineages[1][to].rows
                    || filters == Filters::Updating && before.fingerprint == after.fingerprint;
                if has_same_rows && found.iter().all(|it| it.old != from && it.new != to) {
                    found.extend(map_columns([from, to], [before, after], &lineages));
                }
            }
        }
    }
    found
}

fn map_columns(
    [old, new]: [usize; 2],
    [before, after]: [&Node; 2],
    lineages: &[Vec<Lineage>; 2],
) -> Option<Successor> {
    let inputs = before.inputs.iter().zip(&after.inputs).map(|(from, to)| {
        positions(
            &lineages[0][from.node].columns,
            &lineages[1][to.node].columns,
        )
    });
    Some(Successor {
        old,
        new,
        inputs: inputs.collect::<Option<_>>()?,
        calls: positions(
            calls(before, &lineages[0][old]),
            calls(after, &lineages[1][new]),
        )?,
    })
}

fn calls<'a>(node: &Node, lineage: &'a Lineage) -> &'a [u64] {
    match node.operation.group_calls().len() {
        0 => &[],
        count => &lineage.columns[node.key_width()..][..count],
    }
}

/// A distinct position in `new` for each item of `old`.
fn positions(old: &[u64], new: &[u64]) -> Option<Vec<usize>> {
    let mut unused: Vec<_> = new.iter().map(Some).collect();
    old.iter()
        .map(|item| {
            let position = unused.iter().position(|it| *it == Some(item))?;
            unused[position] = None;
            Some(position)
        })
        .collect()
}
