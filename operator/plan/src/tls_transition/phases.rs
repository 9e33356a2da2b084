//! The order of the phases, forwards and backwards.

use quorate_api::TlsPhase::{self, Accepting, Closing, Preparing, Switching};

use super::state::TlsState;
use crate::planted::planted;

impl TlsState {
    fn entering(&self, phase: TlsPhase) -> Self {
        Self {
            phase: Some(phase),
            ..self.clone()
        }
    }

    fn swapped(mut self) -> Self {
        std::mem::swap(&mut self.active, &mut self.standby);
        self
    }

    /// Whether the phase ends by dropping the standby side.
    pub(super) fn is_last_phase(&self) -> bool {
        self.phase == Some(Closing)
            || self.phase == Some(Preparing) && !self.is_target(self.standby.as_ref())
    }

    /// The state after every member runs this one.
    pub(super) fn next(&self) -> Self {
        match self.phase {
            None => Self {
                standby: Some(self.target_source()),
                ..self.entering(Preparing)
            },
            Some(Preparing) if planted!(SkipsAcceptingPhase) && !self.is_last_phase() => {
                self.entering(Switching).swapped()
            }
            Some(Preparing) if !self.is_last_phase() => self.entering(Accepting),
            Some(Accepting) => self.entering(Switching).swapped(),
            Some(Switching) => self.entering(Closing),
            Some(Preparing | Closing) => Self {
                phase: None,
                standby: None,
                ..self.clone()
            },
        }
    }

    /// Skips the phases in which members accept both sides.
    pub(super) fn without_overlap(&self) -> Self {
        self.entering(Closing).swapped()
    }

    /// The way back, if the spec no longer wants the change. It returns to what the members ran
    /// before this phase, so it need not wait for a rollout that may be stuck. From `Switching` on,
    /// a third issuer waits for the end of this change.
    pub(super) fn reverted(&self) -> Option<Self> {
        match (self.phase?, self.is_target(self.standby.as_ref())) {
            (Accepting, false) => Some(self.entering(Closing)),
            (Switching, true) => Some(self.clone().swapped()),
            (Closing, true) => Some(self.entering(Accepting)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::Tls;
    use serde_json::json;

    use super::*;

    /// Whether a peer or a bound client that has the state `client` can connect.
    fn accepts(server: &TlsState, client: &TlsState) -> bool {
        server.active == client.active
            || matches!(server.phase, Some(Accepting | Switching))
                && server.standby == client.active
    }

    /// Tries every sequence of edits. `running` has the states that members may still have.
    fn explore(state: &TlsState, running: &[TlsState], targets: &[Tls], depth: u32) {
        for other in running {
            assert!(
                accepts(state, other) && accepts(other, state),
                "{state:?}\n{other:?}"
            );
        }
        if let Some((active, standby)) = state.active.as_ref().zip(state.standby.as_ref()) {
            let has_same_issuer = active.spec.cert_manager == standby.spec.cert_manager;
            assert_eq!(active.secret == standby.secret, has_same_issuer);
        }
        let steps = std::iter::successors(Some(state.clone()), |it| {
            it.is_changing()
                .then(|| it.reverted().unwrap_or_else(|| it.next()))
        });
        assert!(steps.take(10).count() < 10, "{state:?} never ends");
        for target in targets.iter().filter(|_| depth > 0) {
            let state = TlsState {
                target: target.clone(),
                ..state.clone()
            };
            if let Some(back) = state.reverted() {
                explore(&back, &[running, &[state]].concat(), targets, depth - 1);
            } else if state.is_changing() {
                explore(&state.next(), &[state], targets, depth - 1);
            }
        }
    }

    #[test]
    fn members_can_connect_whenever_the_spec_is_edited() {
        let targets = json!([{}, { "clients": "Plaintext" }, { "certManager": { "issuerRef": { "name": "a" } } }]);
        let targets: Vec<Tls> = serde_json::from_value(targets).unwrap();
        for first in &targets {
            let state = TlsState::of("a".into(), first, None);
            explore(&state, &[], &targets, 7);
            let without_certificate = TlsState {
                active: None,
                ..state
            };
            explore(&without_certificate, &[], &targets, 7);
        }
    }
}
