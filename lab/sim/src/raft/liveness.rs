//! Liveness checks after the faults end: the group reaches the wanted membership, every client makes progress, every
//! request is answered, and all members converge on the same state.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_raft::Index;
use quorate_store::Read;

use super::GROUP;
use super::world::{Event, Phase, World};
use crate::queue::{Time, ms};

/// How long each recovery phase may take.
const PHASE_TIMEOUT: Time = ms(15_000);

impl World {
    pub(super) fn end_faults(&mut self) {
        self.enter(Phase::Healing);
        self.network.heal();
        self.clear_member_faults();
        for client in &mut self.clients {
            (client.reads_done, client.writes_done) = (0, 0);
        }
        self.queue.after(ms(20), Event::Check);
    }

    pub(super) fn enter(&mut self, phase: Phase) {
        let now = self.now();
        self.trace
            .event(now, &[7, phase as u64], || format!("-- {phase:?}"));
        self.phase = phase;
        self.phase_since = now;
    }

    pub(super) fn check(&mut self) {
        let late = self.now() - self.phase_since > PHASE_TIMEOUT;
        let missing = match self.phase {
            Phase::Healing => self.recovery_problem(),
            Phase::GrayFailure => self.failover_problem(),
            _ => self.quiescence_problem(),
        };
        match missing {
            Some(missing) => assert!(!late, "liveness: {missing}"),
            None if self.phase == Phase::Healing => self.begin_gray_failure(),
            None if self.phase == Phase::GrayFailure => self.end_gray_failure(),
            None => {
                self.compare_states();
                self.enter(Phase::Over);
            }
        }
        self.queue.after(ms(20), Event::Check);
    }

    /// Describes what is missing, unless the group has a leader and exactly the wanted voters.
    pub(super) fn membership_problem(&self) -> Option<String> {
        let Some(leader) = self.leader().and_then(|slot| self.raft(slot)) else {
            return Some("there is no leader".into());
        };
        let wanted = self.wanted_ids();
        let configuration = leader.configuration();
        if configuration.is_joint()
            || !configuration.learners.is_empty()
            || configuration.voters != wanted
        {
            return Some(format!(
                "{wanted:?} are wanted as voters, the configuration is {configuration:?}"
            ));
        }
        if wanted.len() != self.admin.wanted.len() {
            return Some("a slot has no identity".into());
        }
        None
    }

    fn recovery_problem(&self) -> Option<String> {
        let stuck = self
            .clients
            .iter()
            .find(|client| client.reads_done < 1 || client.writes_done < 1);
        self.membership_problem()
            .or_else(|| stuck.map(|client| format!("a client makes no progress: {client:?}")))
    }

    fn quiescence_problem(&self) -> Option<String> {
        if let Some(client) = self.clients.iter().find(|client| !client.is_idle()) {
            return Some(format!("a client waits: {client:?}"));
        }
        if let Some((correlation_id, pending)) = self.pending_requests.iter().next() {
            return Some(format!(
                "request {correlation_id} was never answered: {pending:?}"
            ));
        }
        let Some(leader) = self.leader().and_then(|slot| self.raft(slot)) else {
            return Some("there is no leader".into());
        };
        let behind = self.members().find(|slot| {
            self.raft(*slot)
                .is_none_or(|raft| raft.applied() != leader.last_index())
        });
        behind.map(|slot| format!("{} does not catch up", self.slots[slot].name))
    }

    fn members(&self) -> impl Iterator<Item = usize> {
        self.admin.wanted.iter().copied()
    }

    fn compare_states(&self) {
        let mut first: Option<(Index, BTreeMap<Bytes, Bytes>)> = None;
        for slot in self.members() {
            let applied = self.raft(slot).map_or(0, |raft| raft.applied());
            let mut state = BTreeMap::new();
            let store = &self.slots[slot].store;
            let scanned = store.scan(
                &GROUP.to_be_bytes(),
                &(GROUP + 1).to_be_bytes(),
                &mut |key, value| {
                    state.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                    true
                },
            );
            assert!(scanned.is_ok(), "{}: {scanned:?}", self.slots[slot].name);
            let (index, state_of_first) = first.get_or_insert_with(|| (applied, state.clone()));
            assert!(
                *index == applied,
                "{} ends at {applied}, another at {index}",
                self.slots[slot].name
            );
            assert!(
                *state_of_first == state,
                "state machine safety: {} ends in another state",
                self.slots[slot].name
            );
            self.compare_with_model(slot);
        }
    }
}
