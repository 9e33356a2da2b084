//! Group commit: the responses that wait for a sync of the pending store or of the Raft state.

use std::collections::BTreeMap;

use quorate_raft::{MemberId, Now};
use quorate_store::StateError;

use super::Eventual;
use super::message::{Body, CollectRequest, ReplicateResponse};
use crate::context::Context;

/// The most responses that wait for the next sync of either store. Senders retry beyond it.
const MAX_WAITING: usize = 16_384;

type Responses = Vec<(MemberId, ReplicateResponse)>;
type Barriers = BTreeMap<(MemberId, u64), CollectRequest>;

/// For each store, the one sync in progress and what waits for the next.
#[derive(Default)]
pub(super) struct Syncs {
    pending_sync: Option<(u64, Responses)>,
    responses: Responses,
    state_sync: Option<(u64, Barriers)>,
    barriers: Barriers,
    state_sync_started: Now,
}

impl Syncs {
    pub fn is_congested(&self) -> bool {
        self.responses.len() >= MAX_WAITING
    }

    pub fn respond_after_sync(&mut self, to: MemberId, response: ReplicateResponse) {
        self.responses.push((to, response));
    }

    pub fn collect_after_state_sync(&mut self, from: MemberId, request: CollectRequest) {
        let key = (from, request.id);
        let is_waiting = self
            .state_sync
            .as_ref()
            .is_some_and(|(_, barriers)| barriers.contains_key(&key));
        if !is_waiting && self.barriers.len() < MAX_WAITING {
            self.barriers.insert(key, request);
        }
    }
}

impl Eventual {
    pub(super) fn start_syncs(&mut self, ctx: &mut Context) {
        if self.syncs.pending_sync.is_none() && !self.syncs.responses.is_empty() {
            let id = self.next_id();
            self.syncs.pending_sync = Some((id, std::mem::take(&mut self.syncs.responses)));
            ctx.sync(id);
        }
        let is_cleanup_due = self.pending.has_folded()
            && ctx.now >= self.syncs.state_sync_started + self.config.cleanup_interval;
        if self.syncs.state_sync.is_none() && (is_cleanup_due || !self.syncs.barriers.is_empty()) {
            let id = self.next_id();
            self.syncs.state_sync = Some((id, std::mem::take(&mut self.syncs.barriers)));
            self.syncs.state_sync_started = ctx.now;
            ctx.sync_state(id);
        }
    }

    /// Handles the completion of a sync of either store.
    pub fn on_synced(&mut self, id: u64, _ctx: &mut Context) -> Result<(), StateError> {
        if let Some((_, responses)) = self.syncs.pending_sync.take_if(|(sync, _)| *sync == id) {
            for (to, response) in responses {
                self.send(to, Body::ReplicateResponse(response));
            }
        }
        if let Some((_, barriers)) = self.syncs.state_sync.take_if(|(sync, _)| *sync == id) {
            self.pending.remove_folded(self.syncs.state_sync_started)?;
            for ((from, _), request) in barriers {
                self.respond_to_collect(from, request)?;
            }
        }
        Ok(())
    }
}
