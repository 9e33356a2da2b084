//! The plan as a worker runs it.

use quorate_stream_processor_operators::{Change, Operator, Rejected, Rejection, Timers};
use quorate_stream_sql::{Operation, Plan, SinkConnector};

use crate::group_set::KEY_GROUPS;
use crate::io::NodeStatus;
use crate::merge_queue::MergeQueue;
use crate::message::Lateness;
use crate::metadata::Metadata;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Source,
    Stateless,
    /// Its input is shuffled, and its state is in this slot.
    Stateful(u32),
    Sink,
}

/// One node of the plan.
pub struct Vertex {
    pub role: Role,
    pub operator: Operator,
    pub inputs: Vec<usize>,
    /// Each consumer, with the number of its input.
    pub consumers: Vec<(usize, usize)>,
    /// The highest number of shuffles on a path from a source.
    pub stage: u32,
    /// By key group, for a stateful node.
    pub timers: Vec<Timers>,
    /// The watermark of a stateful node's input. It never decreases.
    pub watermark: i64,
    /// The time up to which its timers may fire. It follows the watermark, and never decreases.
    pub horizon: i64,
    /// How many more bytes its timers and joins may read and emit in this poll.
    pub budget: usize,
    /// Whether its rows reach a topic without another shuffle.
    pub feeds_topic: bool,
    /// Whether its rows reach a topic without waiting for a timer, and so need ordered input.
    pub is_merged: bool,
    /// The rows that wait for earlier ones, by worker and input.
    pub queue: MergeQueue<(u64, usize), Queued>,
    /// The time of the last row from `queue`, which its timers and paused work take too.
    pub row_time: i64,
    /// The watermark behind the queued rows.
    pub arrival_watermark: i64,
    /// The latest row count and output watermark, for the status.
    pub status: NodeStatus,
    /// By input.
    pub lateness: Vec<Lateness>,
}

pub struct Queued {
    pub input: usize,
    pub group: usize,
    pub change: Change,
    /// The watermark at its arrival. The node's stays there, so that waiting makes no row late.
    pub watermark: i64,
}

impl Queued {
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&self.change.row[..])
    }
}

impl Vertex {
    /// Notes whether a row was late, given what the operator rejected while processing it.
    pub fn note_arrival(&mut self, input: usize, rejected: &[Rejected], now: i64) {
        let lateness = &mut self.lateness[input];
        if rejected
            .last()
            .is_some_and(|it| it.input == input && it.reason == Rejection::Late)
        {
            lateness.late_rows += 1;
            lateness.late_ms = Some(now);
        } else {
            lateness.late_rows = 0;
            lateness.on_time_ms = Some(now);
        }
    }
}

pub fn build(
    plan: &Plan,
    metadata: &Metadata,
    state_ttl_ms: Option<i64>,
) -> Result<Vec<Vertex>, String> {
    let mut vertices: Vec<Vertex> = Vec::new();
    for (index, node) in plan.nodes.iter().enumerate() {
        let role = match (&node.operation, metadata.slots.get(&node.fingerprint)) {
            (Operation::Source(_), _) => Role::Source,
            (Operation::Sink(_), _) => Role::Sink,
            (_, Some(slot)) => Role::Stateful(*slot),
            _ if node.is_stateful() => {
                return Err(format!("the state of {} has another layout", node.id));
            }
            _ => Role::Stateless,
        };
        let mut stage = 0;
        for (number, input) in node.inputs.iter().enumerate() {
            vertices[input.node].consumers.push((index, number));
            stage = stage.max(vertices[input.node].stage + u32::from(node.is_stateful()));
        }
        let groups = if node.is_stateful() { KEY_GROUPS } else { 0 };
        vertices.push(Vertex {
            role,
            operator: Operator::new(plan, index, state_ttl_ms),
            inputs: node.inputs.iter().map(|input| input.node).collect(),
            consumers: Vec::new(),
            stage,
            timers: std::iter::repeat_with(Timers::default)
                .take(groups)
                .collect(),
            watermark: i64::MIN,
            horizon: i64::MIN,
            budget: 0,
            feeds_topic: matches!(&node.operation, Operation::Sink(sink)
                if matches!(sink.connector, SinkConnector::Kafka(_))),
            is_merged: false,
            queue: MergeQueue::default(),
            row_time: i64::MIN,
            arrival_watermark: i64::MIN,
            status: NodeStatus {
                slot: match role {
                    Role::Stateful(slot) => Some(slot),
                    _ => None,
                },
                ..NodeStatus::default()
            },
            lateness: (0..node.inputs.len() as u32)
                .map(|input| Lateness {
                    node: node.id.clone(),
                    input,
                    ..Lateness::default()
                })
                .collect(),
        });
    }
    for index in (0..vertices.len()).rev() {
        let vertex = &vertices[index];
        let mut consumers = vertex.consumers.iter();
        let is_needed = vertex.role == Role::Sink && vertex.feeds_topic
            || consumers.any(|(it, _)| vertices[*it].is_merged);
        vertices[index].is_merged = is_needed && vertex.operator.emits_on_arrival();
        if vertices[index].feeds_topic && !matches!(vertices[index].role, Role::Stateful(_)) {
            for input in &plan.nodes[index].inputs {
                vertices[input.node].feeds_topic = true;
            }
        }
    }
    Ok(vertices)
}
