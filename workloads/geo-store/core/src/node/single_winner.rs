//! Decides whether a member may run the requests that promise one winner, such as `SET NX`.
//!
//! Replicas hold no election. Even within a region, two of them can each reach a quorum while they
//! cannot reach each other, and both would grant the same lock. So only a store's sole member runs
//! such requests. A member that joins it refuses them from its start, so there is one winner also
//! while the first member has not yet loaded the new topology.

use quorate_store::Read;

use super::state::Node;
use crate::api::{Operation, Request};

impl<S: Read> Node<S> {
    /// Members that are leaving are peers until they have handed off their data.
    pub(super) fn refuses_conditional_writes(&self) -> bool {
        self.config.requires_single_winner && !self.peers.is_empty()
    }
}

impl Request {
    /// Whether it writes under a precondition. Redis commands are checked as they run.
    pub(super) fn is_conditional_write(&self) -> bool {
        let is_condition = |it: &Operation| matches!(it, Operation::Require { .. });
        self.operations().any(is_condition) && self.is_write()
    }
}
