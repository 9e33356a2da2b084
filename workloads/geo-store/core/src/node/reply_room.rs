//! Keeps each response within [`Request::reply_room`].
//!
//! A response's size is known only after its request has run. So a request that does not fit is
//! undone within its step, before any other request or replica has seen its writes.

use quorate_store::Read;

use super::partition::is_stable;
use super::pending::Origin;
use super::state::Node;
use crate::api::{Error, Operation, Outcome, Request};
use crate::causal::{Dependencies, Dot, Partition};
use crate::replica::{Executed, ReplicaError};

/// The responses for other members that one round makes before it allows only short ones. Their
/// room is reserved on those members, and all reads that wait for one barrier run in one round.
const MAX_RELAYED_BYTES: usize = 4 << 20;
const SHORT_REPLY_BYTES: usize = 4 << 10;

impl<S: Read> Node<S> {
    pub(super) fn reply_room(&self, origin: Origin, request: &Request) -> usize {
        match (request.reply_room, origin) {
            (None, _) => usize::MAX,
            (Some(room), Origin::Member { .. })
                if self.pending.relayed_bytes > MAX_RELAYED_BYTES =>
            {
                room.min(SHORT_REPLY_BYTES)
            }
            (Some(room), _) => room,
        }
    }

    /// Runs a request other than Redis commands.
    pub(super) fn execute_within_room(
        &mut self,
        origin: Origin,
        request: &Request,
        session: Option<&Dependencies>,
    ) -> Result<Executed, ReplicaError> {
        let room = self.reply_room(origin, request);
        // Without a `Get`, the response of a write takes no room.
        let is_get = |it: &Operation| matches!(it, Operation::Get { .. });
        let may_undo = request.is_write() && request.operations().any(is_get);
        let scope = may_undo.then(|| self.replica.begin());
        let is_stable = |of: Partition, dot: Dot| is_stable(&self.partitions, of, dot);
        let result = self
            .replica
            .execute(&request.command, session, &is_stable, self.now.unix_ms);
        let result = result.and_then(|executed| {
            let bytes: usize = executed.outcomes.iter().map(Outcome::bytes).sum();
            if bytes > room {
                return Err(Error::NeedsReplyRoom(bytes).into());
            }
            Ok(executed)
        });
        if let Some(scope) = scope {
            self.replica.end(scope, result.is_err());
        }
        result
    }
}
