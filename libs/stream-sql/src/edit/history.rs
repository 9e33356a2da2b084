//! Fits the plan of a script to the state that earlier versions of the script have left.
//!
//! An edit rewrites no state. A node instead keeps its columns in the order in which they were
//! added, so a stored row is a prefix of a current one. Projections around the node convert between
//! that order and the planner's.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::compatibility::Compatibility;
use super::matching::widths;
use crate::connector::{SourceConnector, Startup};
use crate::expr::Expr;
use crate::physical::fingerprint::hash;
use crate::plan::{Calc, Input, Node, Operation, Plan, Time, Widths, Windowing};

/// How the state of a job differs from that of a job that started with the current script.
/// Checkpoints store its serialized form.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct EditHistory {
    /// By node ID.
    orders: BTreeMap<String, StoredOrder>,
    /// The sink tables that have their own readers of updating tables.
    rereading: BTreeSet<String>,
}

/// The planner's position of each stored input column and aggregate call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct StoredOrder {
    inputs: Vec<Vec<usize>>,
    calls: Vec<usize>,
    earlier_widths: Vec<Widths>,
}

impl EditHistory {
    /// The history after a compatible edit. Both plans are as compiled.
    pub fn after(&self, old: &Plan, new: &Plan, edit: &Compatibility) -> Self {
        assert!(edit.is_compatible());
        let mut orders = BTreeMap::new();
        for successor in edit
            .successors
            .iter()
            .filter(|it| new.nodes[it.new].is_stateful())
        {
            let before = &old.nodes[successor.old];
            let after = &new.nodes[successor.new];
            let mut order = self
                .orders
                .get(&before.id)
                .cloned()
                .unwrap_or_else(|| StoredOrder::planned(old, before));
            let current = widths(new, after);
            for (side, columns) in order.inputs.iter_mut().enumerate() {
                extend(columns, &successor.inputs[side], current.inputs[side]);
            }
            extend(
                &mut order.calls,
                &successor.calls,
                after.operation.group_calls().len(),
            );
            order
                .earlier_widths
                .extend(Some(widths(old, before)).filter(|it| *it != current));
            if order != StoredOrder::planned(new, after) {
                orders.insert(after.id.clone(), order);
            }
        }
        let mut rereading = &self.rereading | &edit.rereading;
        rereading.retain(|table| new.sinks().any(|(_, sink)| sink.table == *table));
        Self { orders, rereading }
    }

    /// [`Compatibility::predecessors`], also for the readers that this history has copied.
    pub fn predecessors(&self, edit: &Compatibility) -> BTreeMap<u64, Option<u64>> {
        let mut all = edit.predecessors.clone();
        for sink in &self.rereading {
            let of_copy = |fingerprint| fingerprint_of_copy(fingerprint, sink);
            all.extend(
                edit.predecessors
                    .iter()
                    .map(|(new, old)| (of_copy(*new), old.map(of_copy))),
            );
        }
        all
    }

    /// The plan that the workers run.
    pub fn apply(&self, compiled: &Plan) -> Plan {
        let mut plan = Plan {
            nodes: Vec::new(),
            ..compiled.clone()
        };
        let mut positions = Vec::new();
        for mut node in compiled.nodes.iter().cloned() {
            let rereader = self
                .rereading
                .get(node.owner())
                .filter(|_| !node.reads_table());
            for input in &mut node.inputs {
                input.node = positions[input.node];
                let producer = &plan.nodes[input.node];
                if let Some(sink) = rereader.filter(|_| producer.reads_table() && producer.updating)
                {
                    input.node = copy_reader(&mut plan.nodes, input.node, sink);
                }
            }
            match self.orders.get(&node.id) {
                Some(order) => order.push(&mut plan.nodes, node),
                None => plan.nodes.push(node),
            }
            positions.push(plan.nodes.len() - 1);
        }
        remove_unused_readers(&mut plan.nodes);
        plan
    }
}

/// Moves each item to its new position, and appends the other positions below `width`.
fn extend(order: &mut Vec<usize>, moved: &[usize], width: usize) {
    order.iter_mut().for_each(|it| *it = moved[*it]);
    order.extend((0..width).filter(|it| !moved.contains(it)));
}

fn inverse(order: &[usize]) -> Vec<usize> {
    let mut positions: Vec<_> = (0..order.len()).collect();
    positions.sort_by_key(|it| order[*it]);
    positions
}

impl StoredOrder {
    fn planned(plan: &Plan, node: &Node) -> Self {
        Self {
            inputs: widths(plan, node)
                .inputs
                .into_iter()
                .map(|width| (0..width).collect())
                .collect(),
            calls: (0..node.operation.group_calls().len()).collect(),
            earlier_widths: Vec::new(),
        }
    }

    /// Adds the node in this order. The last added node emits the planner's columns.
    fn push(&self, nodes: &mut Vec<Node>, mut node: Node) {
        // The columns of all inputs, numbered through.
        let mut columns = Vec::new();
        for (side, (input, order)) in node.inputs.iter_mut().zip(&self.inputs).enumerate() {
            input.node = project(
                nodes,
                input.node,
                order,
                format!("{}-input{}", node.id, side + 1),
            );
            let stored = inverse(order);
            input
                .key
                .iter_mut()
                .flatten()
                .for_each(|it| *it = stored[*it]);
            let offset = columns.len();
            columns.extend(order.iter().map(|it| offset + it));
        }
        let stored = inverse(&columns);
        let renumber = |column: &mut usize| *column = stored[*column];
        match &mut node.operation {
            Operation::WindowAggregate(Windowing::Assign(Time::Event(time), _), _) => {
                renumber(time)
            }
            Operation::WindowAggregate(Windowing::Attached(bounds), _) => {
                renumber(&mut bounds.start);
                renumber(&mut bounds.end);
            }
            Operation::Join(join) => {
                join.condition = join
                    .condition
                    .as_ref()
                    .map(|it| it.renumber(&|column| stored[column]))
            }
            _ => {}
        }
        let key = node.key_width();
        let width = node.columns.len();
        if let Operation::Aggregate(calls) | Operation::WindowAggregate(_, calls) =
            &mut node.operation
        {
            *calls = self.calls.iter().map(|it| calls[*it].clone()).collect();
            calls
                .iter_mut()
                .flat_map(|it| it.argument.iter_mut().chain(&mut it.filter))
                .for_each(renumber);
            columns = (0..key)
                .chain(self.calls.iter().map(|it| key + it))
                .chain(key + calls.len()..width)
                .collect();
        }
        // A semi join emits only its left input.
        columns.truncate(width);
        node.columns = columns.iter().map(|it| node.columns[*it].clone()).collect();
        node.earlier_widths.clone_from(&self.earlier_widths);
        let id = format!("{}-output", node.id);
        let index = nodes.len();
        nodes.push(node);
        project(nodes, index, &inverse(&columns), id);
    }
}

/// A node that emits the columns of `input` in another order.
fn project(nodes: &mut Vec<Node>, input: usize, order: &[usize], id: String) -> usize {
    if order.is_sorted() {
        return input;
    }
    let fields = &nodes[input].columns;
    let projection = order
        .iter()
        .map(|it| Expr::column(*it, fields[*it].data_type.clone()))
        .collect();
    let node = Node {
        window_zone: None,
        fingerprint: hash(&id),
        id,
        operation: Operation::Calc(Calc {
            filter: None,
            projection,
        }),
        inputs: vec![Input {
            node: input,
            key: None,
            state_ttl_ms: None,
        }],
        columns: order.iter().map(|it| fields[*it].clone()).collect(),
        updating: nodes[input].updating,
        earlier_widths: Vec::new(),
    };
    nodes.push(node);
    nodes.len() - 1
}

fn fingerprint_of_copy(original: u64, sink: &str) -> u64 {
    hash(&(original, sink))
}

/// A copy of the nodes that read a table, with offsets and state of its own.
fn copy_reader(nodes: &mut Vec<Node>, index: usize, sink: &str) -> usize {
    let mut copy = nodes[index].clone();
    copy.fingerprint = fingerprint_of_copy(copy.fingerprint, sink);
    if let Some(existing) = nodes
        .iter()
        .position(|it| it.fingerprint == copy.fingerprint)
    {
        return existing;
    }
    let table = format!("{}@{sink}", copy.owner());
    copy.id = format!("{table}{}", &copy.id[copy.owner().len()..]);
    for input in &mut copy.inputs {
        input.node = copy_reader(nodes, input.node, sink);
    }
    if let Operation::Source(source) = &mut copy.operation {
        source.table = table;
        if let SourceConnector::Kafka(kafka) = &mut source.connector {
            // The group's offsets are those of the first reader.
            kafka.group_id = None;
            if !matches!(kafka.startup, Startup::Timestamp(_)) {
                kafka.startup = Startup::Earliest;
            }
        }
    }
    nodes.push(copy);
    nodes.len() - 1
}

fn remove_unused_readers(nodes: &mut Vec<Node>) {
    for index in (0..nodes.len()).rev() {
        if nodes[index].reads_table()
            && nodes
                .iter()
                .flat_map(|it| &it.inputs)
                .all(|it| it.node != index)
        {
            nodes.remove(index);
            for input in nodes.iter_mut().flat_map(|it| &mut it.inputs) {
                input.node -= usize::from(input.node > index);
            }
        }
    }
}
