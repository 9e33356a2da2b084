//! Decides whether an edited script can continue from the state of the running one.

use crate::connector::SourceConnector;
use crate::plan::{Node, Operation, Plan};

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
}

impl Compatibility {
    /// Whether the job can continue without a reset.
    pub fn is_compatible(&self) -> bool {
        self.conflicts.is_empty()
    }
}

/// Compares the running plan with an edited one.
pub fn compare(old: &Plan, new: &Plan) -> Compatibility {
    let mut result = Compatibility::default();
    let missing_from = |plan: &Plan, node: &Node| has_state(node) && find(plan, &node.id).is_none();
    let added: Vec<_> = new
        .nodes
        .iter()
        .filter(|node| missing_from(old, node))
        .collect();
    for before in old.nodes.iter().filter(|node| has_state(node)) {
        let conflict = match find(new, &before.id) {
            Some(after) => {
                let conflict = changed(before, after);
                if conflict.is_none() {
                    result.kept.push(before.id.clone());
                }
                conflict.map(str::to_owned)
            }
            None => {
                result.dropped.push(before.id.clone());
                removed(before, new, &added)
            }
        };
        result
            .conflicts
            .extend(conflict.map(|conflict| format!("{} {conflict}", before.id)));
    }
    // Whether each node can retract rows that it emitted before the edit.
    let mut has_history: Vec<bool> = Vec::new();
    for node in &new.nodes {
        let continues = node.inputs.iter().any(|input| has_history[input.node]);
        if continues && missing_from(old, node) {
            result.conflicts.push(format!(
                "{} is new, and would miss the existing rows of its updating input",
                node.id
            ));
        }
        has_history.push(node.updating && (continues || result.kept.contains(&node.id)));
    }
    result.added = added.iter().map(|node| node.id.clone()).collect();
    result
}

fn has_state(node: &Node) -> bool {
    node.is_stateful() || matches!(node.operation, Operation::Source(_))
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

fn changed(before: &Node, after: &Node) -> Option<&'static str> {
    if before.fingerprint == after.fingerprint {
        let (old, new) = (
            &kafka_source(before)?.bootstrap_servers,
            &kafka_source(after)?.bootstrap_servers,
        );
        let same_cluster = old == new || old.iter().any(|server| new.contains(server));
        return (!same_cluster)
            .then_some("keeps none of its bootstrap servers, so its offsets may not apply");
    }
    Some(match before.operation {
        Operation::Source(_) => "reads different topics",
        Operation::Aggregate(_) => "has a different key, aggregate or input",
        Operation::WindowAggregate(..) => "has a different window, key, aggregate or input",
        Operation::Join(_) => "has a different condition or input, or stores different columns",
        _ => "has a different key, order or input, or stores different columns",
    })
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
    let (owner, _) = before
        .id
        .rsplit_once('.')
        .filter(|_| before.is_stateful())?;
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
