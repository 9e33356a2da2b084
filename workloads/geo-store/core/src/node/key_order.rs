//! Keeps a key's requests in order while a write waits for its quorum read. The reads of a
//! pipeline still run in parallel, and its writes share an fsync.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::pending::{Accepted, Ticket};
use super::state::Node;
use crate::api::{Command, Error};

impl<S: Read> Node<S> {
    /// Gives a request a ticket if later ones must wait for it, or if it must wait itself.
    pub(super) fn enqueue(&mut self, accepted: &mut Accepted, reads_first: bool) {
        let command = &accepted.request.command;
        if let Command::Key { key, .. } = command
            && (reads_first && command.overwrites() || self.first_queued(key).is_some())
        {
            let ticket = (key.clone(), self.next_id());
            self.pending.queues.insert(ticket.clone(), None);
            accepted.ticket = Some(ticket);
        }
    }

    /// Runs a request once the earlier ones for its key have run or failed.
    pub(super) fn execute_in_order(&mut self, mut accepted: Accepted) -> Result<(), StateError> {
        let Some((key, position)) = accepted.ticket.take() else {
            return self.execute(accepted);
        };
        self.pending
            .queues
            .insert((key.clone(), position), Some(accepted));
        self.run_queue(&key)
    }

    /// Fails a request, and runs those that waited for it.
    pub(super) fn fail_queued(
        &mut self,
        accepted: Accepted,
        error: Error,
    ) -> Result<(), StateError> {
        self.respond(accepted.origin, Err(error));
        let Some(ticket) = accepted.ticket else {
            return Ok(());
        };
        self.pending.queues.remove(&ticket);
        self.run_queue(&ticket.0)
    }

    fn first_queued(&self, key: &Bytes) -> Option<Ticket> {
        let (first, _) = self.pending.queues.range((key.clone(), 0)..).next()?;
        (first.0 == key).then(|| first.clone())
    }

    fn run_queue(&mut self, key: &Bytes) -> Result<(), StateError> {
        while let Some(ticket) = self.first_queued(key)
            && let Some(accepted) = self.pending.queues.get_mut(&ticket).and_then(Option::take)
        {
            self.pending.queues.remove(&ticket);
            if self.serves(accepted.partition) {
                self.execute(accepted)?;
            } else {
                self.block(accepted, "this key is moving between members");
            }
        }
        Ok(())
    }
}
