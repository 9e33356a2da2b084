//! Retries of increments with an idempotency key. A retry counts once if it sees the first attempt,
//! through its session or through a quorum. A fault that can hide that attempt exempts only the
//! retries that are open at the time.

use quorate_check::geo_store::Update;
use quorate_geo_store_core::api::{Operation, Request};

use super::state::GeoStore;

impl GeoStore {
    /// Makes a client repeat an acknowledged operation, if that must have no effect.
    pub(super) fn schedule_retry(&mut self, client: usize, index: usize, request: &Request) {
        let operation = &self.history[index];
        let is_visible = match request.session {
            Some(_) => !operation.is_exempt_from_session,
            None => operation.write_quorum.is_some(),
        };
        let is_idempotent = |it: &Operation| {
            matches!(
                it,
                Operation::Increment {
                    idempotency_key: Some(_),
                    ..
                }
            )
        };
        if is_visible
            && !operation.may_be_lost
            && self.keys[operation.key as usize].only_grows()
            && request.operations().any(is_idempotent)
        {
            self.clients[client].retry = Some((request.clone(), index));
        }
    }

    /// Lets the open retries count twice: those that rely on a quorum, and optionally all others.
    pub(super) fn exempt_retries(&mut self, includes_sessions: bool) {
        let unsent = self.clients.iter().filter_map(|it| it.retry.as_ref());
        let unsent = unsent.map(|(_, index)| index);
        for &index in unsent.chain(self.sent_retries.values()) {
            let operation = &self.history[index];
            if let Some(Update::Add(_, tag)) = operation.update
                && (includes_sessions || operation.session.is_none())
            {
                self.keys[operation.key as usize].may_repeat.insert(tag);
            }
        }
    }
}
