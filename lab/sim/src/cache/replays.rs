//! The replies that the harness delivers again, and the state that they must leave unchanged.
//!
//! A node may have ignored the first delivery, because it lacked a map or an earlier message. The
//! replay may then do what the first delivery would have done, and no more.

use std::time::Duration;

use quorate_cache_core::cluster::{ControllerResponse, Message, ReplicationMessage};

use super::state::World;

/// Whether a reply names its request or its version. The others are advice that each heartbeat renews.
pub fn is_reply(message: &Message) -> bool {
    matches!(
        message,
        Message::Response(ControllerResponse::Lease { .. } | ControllerResponse::Map(_))
            | Message::Replication(
                ReplicationMessage::Data { .. } | ReplicationMessage::Ack { .. }
            )
            | Message::ReadIndex(_)
    )
}

impl World {
    pub(super) fn state_for_replay(&self, at: usize, reply: &Message) -> String {
        let process = self.nodes[at].process.as_ref().expect("the node runs");
        // The first delivery may still wait behind a long command.
        if process.stalled.is_some() || process.unread_inputs > 0 {
            return String::new();
        }
        let node = &process.node;
        let incarnation = node.id().incarnation;
        let mut lease_at = self.clock(at);
        let mut damage = node.damage();
        match *reply {
            Message::Response(ControllerResponse::Map(ref map)) => {
                return node.map().version.max(map.version).to_string();
            }
            Message::Response(ControllerResponse::Lease { to, sent, .. }) if to == incarnation => {
                let end = Duration::from_micros(sent) + self.kind.parameters.settings.lease;
                lease_at = lease_at.max(end);
            }
            Message::Replication(ReplicationMessage::Data {
                to,
                stream_id,
                sequence,
                ..
            }) if to == incarnation
                && process
                    .stream
                    .is_some_and(|it| it.id == stream_id && it.acked <= sequence) =>
            {
                return String::new();
            }
            Message::ReadIndex(index) if index.to == incarnation => damage = None,
            _ => {}
        }
        format!(
            "{:?} at {:?}, lease {:?}, replicas {:?}, {:?}, damage {damage:?}",
            node.role(),
            node.position(),
            node.admits(false, lease_at),
            Vec::from_iter(node.replicas()),
            node.transfer_statistics(),
        )
    }
}
