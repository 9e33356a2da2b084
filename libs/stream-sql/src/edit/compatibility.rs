//! Decides whether an edited script can continue from the state of the running one.

use std::collections::{BTreeMap, BTreeSet};

use super::matching::{Successor, has_state, successors, widths};
use crate::connector::SourceConnector;
use crate::explain;
use crate::plan::{Node, Operation, Plan, Window, Windowing};

/// The effect of an edit on sources and stateful nodes, which are listed by ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Compatibility {
    /// Nodes that keep their state or offsets.
    pub kept: Vec<String>,
    /// Nodes that start empty.
    pub added: Vec<String>,
    /// Nodes whose state is discarded.
    pub dropped: Vec<String>,
    /// Why the edit needs a reset.
    pub conflicts: Vec<String>,
    /// Which rows each added aggregate or `INSERT` covers.
    pub notes: Vec<String>,
    /// By a new node's fingerprint, that of the node whose state it takes. `None` starts empty.
    pub predecessors: BTreeMap<u64, Option<u64>>,
    pub(super) successors: Vec<Successor>,
    /// The new sink tables that need their own readers of updating tables.
    pub(super) rereading: BTreeSet<String>,
}

impl Compatibility {
    /// Whether the job can continue without a reset.
    pub fn is_compatible(&self) -> bool {
        self.conflicts.is_empty()
    }
}

/// Compares the running plan with an edited one.
pub fn compare(old: &Plan, new: &Plan) -> Compatibility {
    let successors = successors(old, new);
    let mut result = Compatibility::default();
    let mut added = Vec::new();
    for (index, node) in new.nodes.iter().enumerate().filter(|(_, it)| has_state(it)) {
        let before = successors
            .iter()
            .find(|it| it.new == index)
            .map(|it| &old.nodes[it.old]);
        result
            .predecessors
            .insert(node.fingerprint, before.map(|it| it.fingerprint));
        if before.is_none() {
            added.push(node);
        }
    }
    for (index, before) in old.nodes.iter().enumerate().filter(|(_, it)| has_state(it)) {
        let conflict = if let Some(successor) = successors.iter().find(|it| it.old == index) {
            let after = &new.nodes[successor.new];
            let conflict = other_cluster(before, after)
                .or_else(|| cannot_widen(old, new, successor, &successors));
            if conflict.is_none() {
                result.kept.push(after.id.clone());
                result.notes.extend(describe_additions(new, successor));
            }
            conflict.map(str::to_owned)
        } else if let Some(namesake) = added.iter().position(|it| it.id == before.id) {
            added.remove(namesake);
            Some(changed(before).to_owned())
        } else {
            result.dropped.push(before.id.clone());
            removed(before, new, &added)
        };
        result
            .conflicts
            .extend(conflict.map(|conflict| format!("{} {conflict}", before.id)));
    }
    result.added = added.iter().map(|node| node.id.clone()).collect();
    result.successors = successors;
    check_added(old, new, &mut result);
    result
}

/// A new node must not get the retraction of a row that it never got.
fn check_added(old: &Plan, new: &Plan, result: &mut Compatibility) {
    let is_new = |table: &str| old.sinks().all(|(_, sink)| sink.table != table);
    // Whether each node can retract rows that it emitted before the edit.
    let mut has_history: Vec<bool> = Vec::new();
    for node in &new.nodes {
        let continues = node.inputs.iter().any(|input| has_history[input.node]);
        if continues && result.added.contains(&node.id) {
            if is_new(node.owner()) && !node.reads_table() {
                result.rereading.insert(node.owner().to_owned());
            } else {
                result.conflicts.push(format!(
                    "{} is new, and would miss the existing rows of its updating input",
                    node.id
                ));
            }
        }
        let existed =
            result.kept.contains(&node.id) || node.reads_table() && find(old, &node.id).is_some();
        has_history.push(node.updating && (continues || existed));
    }
    for (_, sink) in new.sinks().filter(|(_, sink)| is_new(&sink.table)) {
        let start = if result.rereading.contains(&sink.table) {
            "rereads its updating tables from the start, and gets other running tables from this edit on"
        } else {
            "gets the rows of running tables from this edit on"
        };
        result.notes.push(format!("`{}` {start}", sink.table));
    }
}

/// Why the stored rows of a node cannot gain the columns that the edit adds.
fn cannot_widen(
    old: &Plan,
    new: &Plan,
    successor: &Successor,
    all: &[Successor],
) -> Option<&'static str> {
    let before = &old.nodes[successor.old];
    let after = &new.nodes[successor.new];
    if after.operation == Operation::Normalize {
        // `copy_reader` cannot copy the projections that another order would need.
        let kept = &successor.inputs[0];
        let is_prefix = kept.iter().copied().eq(0..kept.len());
        return (!is_prefix)
            .then_some("stores whole rows, so its table can gain columns only at the end");
    }
    if !after.is_stateful() || widths(old, before) == widths(new, after) {
        return None;
    }
    let adds_aggregate = all.iter().any(|it| {
        let node = &new.nodes[it.new];
        node.owner() == after.owner() && node.operation.group_calls().len() > it.calls.len()
    });
    // An aggregate skips the nulls of earlier rows. A plain column would publish them as values.
    if !adds_aggregate {
        return Some(changed(before));
    }
    let Operation::WindowAggregate(Windowing::Assign(_, window), _) = after.operation else {
        return None;
    };
    let is_mergeable = |node: &Node| {
        node.operation
            .group_calls()
            .iter()
            .all(|it| it.is_mergeable(false))
    };
    if matches!(window, Window::Hop { size, slide, .. } if size == slide) {
        None
    } else if new.nodes[after.inputs[0].node].updating {
        Some("cannot gain an aggregate: on updating rows, only TUMBLE windows can")
    } else {
        (is_mergeable(before) != is_mergeable(after)).then_some("merges partial windows, so it can gain only COUNT, SUM, AVG, MIN and MAX without DISTINCT")
    }
}

fn describe_additions(new: &Plan, successor: &Successor) -> Vec<String> {
    let node = &new.nodes[successor.new];
    let mut notes = Vec::new();
    if let Operation::Join(_) | Operation::Normalize = node.operation {
        for (input, kept) in node.inputs.iter().zip(&successor.inputs) {
            let columns = new.nodes[input.node].columns.iter().enumerate();
            notes.extend(
                columns
                    .filter(|(index, _)| !kept.contains(index))
                    .map(|(_, column)| {
                        format!(
                            "`{}` is NULL in the rows that {} already stores",
                            column.name, node.id
                        )
                    }),
            );
        }
    }
    let calls = node.operation.group_calls();
    for index in (0..calls.len()).filter(|it| !successor.calls.contains(it)) {
        let input = &new.nodes[node.inputs[0].node];
        let text = |call: usize| {
            explain::aggregate(&calls[call], &|column| input.columns[column].name.clone())
        };
        let coverage = if calls[index].counts_rows() {
            "also counts the earlier rows".to_owned()
        } else if let Some(other) = successor
            .calls
            .iter()
            .find(|it| calls[index].follows_from(&calls[**it]))
        {
            format!("covers the same rows as {}", text(*other))
        } else if input.updating {
            "counts the rows inserted or updated from this edit on".to_owned()
        } else {
            "counts from this edit on".to_owned()
        };
        notes.push(format!("{} in {} {coverage}", text(index), node.id));
    }
    notes
}

fn find<'a>(plan: &'a Plan, id: &str) -> Option<&'a Node> {
    plan.nodes.iter().find(|node| node.id == id)
}

fn kafka_source(node: &Node) -> Option<&crate::KafkaTable> {
    match &node.operation {
        Operation::Source(source) if let SourceConnector::Kafka(kafka) = &source.connector => {
            Some(&kafka.table)
        }
        _ => None,
    }
}

fn other_cluster(before: &Node, after: &Node) -> Option<&'static str> {
    let old = &kafka_source(before)?.bootstrap_servers;
    let new = &kafka_source(after)?.bootstrap_servers;
    let same_cluster = old == new || old.iter().any(|server| new.contains(server));
    (!same_cluster).then_some("keeps none of its bootstrap servers, so its offsets may not apply")
}

fn changed(before: &Node) -> &'static str {
    match before.operation {
        Operation::Source(_) => "reads different topics, or changes to or from a Debezium format",
        Operation::Aggregate(_) => "has a different key, aggregate or input",
        Operation::WindowAggregate(..) => "has a different window, key, aggregate or input",
        Operation::Join(_) => "has a different condition or input, or stores different columns",
        _ => "has a different key, order or input, or stores different columns",
    }
}

/// Removing an `INSERT` may discard its state. A rewrite or a rename must not do so unnoticed.
fn removed(before: &Node, new: &Plan, added: &[&Node]) -> Option<String> {
    if let Some(table) = kafka_source(before) {
        let rereads = |node: &&&Node| {
            kafka_source(node).is_some_and(|other| {
                other
                    .topics
                    .iter()
                    .any(|topic| table.topics.contains(topic))
            })
        };
        return added
            .iter()
            .find(rereads)
            .map(|node| format!("is replaced by {}, which would lose its offsets", node.id));
    }
    let owner = before.is_stateful().then(|| before.owner())?;
    if before.operation != Operation::Normalize && new.sinks().any(|(_, sink)| sink.table == owner)
    {
        return Some(format!("is removed, but `{owner}` is still written"));
    }
    let successor = added
        .iter()
        .find(|node| node.operation.name() == before.operation.name())?;
    Some(format!(
        "is replaced by {}, which would start empty; if they are unrelated, remove and add them in separate edits",
        successor.id
    ))
}
