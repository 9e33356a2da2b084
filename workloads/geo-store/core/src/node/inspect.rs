//! Shows a node's messages and progress to the simulator's checks and traces.

use bytes::Bytes;
use quorate_store::Read;

use super::io::PartitionStatus;
use super::message::{self, Message, RowsResponse};
use super::partition::Recovery;
use super::progress::Phase;
use super::state::Node;
use crate::causal::Partition;
use crate::partition_set::PartitionSet;
use crate::replica::Replica;

/// What a checker needs to know of a message between members.
#[derive(Clone, Copy, Debug)]
pub struct MessageSummary {
    pub kind: MessageKind,
    /// The sources whose tagged keys the sender had moved.
    pub moved: PartitionSet,
}

/// The types of message that checkers tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    PageRequest {
        id: u64,
    },
    /// Any other request, a report or a notification.
    Unsolicited,
    DeltasAck,
    /// One of the responses to a quorum read, which share an ID.
    ReadResponse,
    /// A page of anti-entropy.
    Page {
        id: u64,
        row_bytes: u64,
        has_only_changes: bool,
    },
    /// The only response to any other request.
    OtherResponse,
}

/// Decodes a message between members. `None` if it is malformed or has an unknown type.
#[must_use]
pub fn summarize_message(bytes: &Bytes) -> Option<MessageSummary> {
    let envelope = message::decode(bytes.clone())?;
    let kind = match envelope.message? {
        Message::PageRequest(request) => MessageKind::PageRequest { id: request.id },
        Message::DeltasAck(_) => MessageKind::DeltasAck,
        Message::ReadResponse(_) => MessageKind::ReadResponse,
        Message::PageResponse(RowsResponse { id, rows }) => {
            let rows = rows?;
            MessageKind::Page {
                id,
                // The first byte is the format version.
                row_bytes: rows.page.rows.len().saturating_sub(1) as u64,
                has_only_changes: rows.has_only_changes,
            }
        }
        Message::TreeResponse(_) | Message::ForwardResponse(_) | Message::BarrierResponse(_) => {
            MessageKind::OtherResponse
        }
        Message::Gossip(_)
        | Message::Report(_)
        | Message::Deltas(_)
        | Message::Forward(_)
        | Message::Read(_)
        | Message::TreeRequest(_)
        | Message::Barrier(_)
        | Message::Busy(())
        | Message::Publish(_) => MessageKind::Unsolicited,
    };
    let moved = PartitionSet(envelope.moved.unwrap_or(0));
    Some(MessageSummary { kind, moved })
}

/// A message between members as text, for traces.
#[must_use]
pub fn describe_message(bytes: &Bytes) -> String {
    match message::decode(bytes.clone()).and_then(|envelope| envelope.message) {
        Some(Message::Gossip(_)) => "Gossip".to_owned(),
        Some(message) => format!("{message:?}"),
        None => "an unknown message".to_owned(),
    }
}

impl<S: Read> Node<S> {
    /// The local replica, for checkers.
    pub fn replica(&mut self) -> &mut Replica<S> {
        &mut self.replica
    }

    /// The state of a partition, for checkers.
    pub fn partition_status(&self, partition: Partition) -> PartitionStatus<'_> {
        let state = self.state(partition);
        PartitionStatus {
            is_owned: self.owned.contains(partition),
            is_recovered: state.global_recovery == Recovery::Done,
            stable: &state.stable,
            frontier: &state.frontier,
            full_transfers: state.full_transfers,
        }
    }

    /// Lists everything that waits for a peer's response, and the effects that are not taken yet.
    pub fn describe_progress(&self) -> String {
        let exchanges = self
            .partitions
            .iter()
            .map(|it| Some(it.exchange.as_ref()?.id));
        let hints = self.peers.iter().map(|peer| peer.hints.pending());
        let barriers = self.peers.iter().flat_map(|peer| &peer.barriers);
        let barriers = barriers.filter_map(|barrier| match barrier.phase {
            Phase::Requested { id, .. } => Some(id),
            Phase::Idle | Phase::CatchingUp { .. } => None,
        });
        format!(
            "exchanges {:?}, hints {:?}, barriers {:?}, forwarded {:?}, {} requests, {} effects",
            Vec::from_iter(exchanges),
            Vec::from_iter(hints.filter(|it| !it.is_empty())),
            Vec::from_iter(barriers),
            self.pending.forwarded.keys(),
            self.pending.count(),
            self.effects.len()
        )
    }
}
