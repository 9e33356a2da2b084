//! The Raft simulation's liveness checks, after the faults end: the group reaches the wanted membership, every client makes
//! progress, every request is answered, and all members converge on the same state.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_raft::Index;
use quorate_store::Read;

use super::state::{RebuildStep, Stage, World};
use crate::harness::{GROUP, Phase};

impl World {
    pub(super) fn begin_recovery(&mut self) {
        self.enter(Stage::Recovery);
        self.clear_member_faults();
        for client in &mut self.kind.clients {
            (client.reads_done, client.writes_done) = (0, 0);
        }
    }

    pub(super) fn enter(&mut self, stage: Stage) {
        let now = self.now();
        self.trace
            .event(now, &[7, stage as u64], || format!("-- {stage:?}"));
        (self.kind.stage, self.phase_since) = (stage, now);
    }

    /// Advances the stage, and describes what the current phase still lacks.
    pub(super) fn liveness_problem(&mut self) -> Option<String> {
        let problem = match (self.phase, self.kind.stage) {
            (Phase::Healing, Stage::PartialPartition) => {
                self.step_partial_partition();
                return Some("the partial partition does not end".into());
            }
            (Phase::Healing, Stage::Recovery) => self.recovery_problem(),
            (Phase::Healing, Stage::GrayFailure) => self.failover_problem(),
            _ => self.rebuild_problem().or_else(|| self.quiescence_problem()),
        };
        match (self.phase, self.kind.stage) {
            _ if problem.is_some() => return problem,
            (Phase::Healing, Stage::GrayFailure) => self.end_gray_failure(),
            (Phase::Healing, _) => self.begin_gray_failure(),
            _ => {
                self.compare_states();
                if let Some(method) = self.kind.parameters.rebuild.take() {
                    self.begin_rebuild(method);
                    return self.rebuild_problem();
                }
            }
        }
        let gray_failure = self.kind.gray_failure.as_ref();
        gray_failure.map(|_| "a gray failure has begun".into())
    }

    /// Describes what is missing, unless the group has a leader and exactly the wanted voters.
    pub(super) fn membership_problem(&self) -> Option<String> {
        let Some(leader) = self.group_leader().and_then(|slot| self.raft(slot)) else {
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
        if wanted.len() != self.kind.admin.wanted.len() {
            return Some("a node has no member ID".into());
        }
        None
    }

    fn recovery_problem(&self) -> Option<String> {
        let stuck = self
            .kind
            .clients
            .iter()
            .find(|client| client.reads_done < 1 || client.writes_done < 1);
        self.membership_problem()
            .or_else(|| stuck.map(|client| format!("a client makes no progress: {client:?}")))
    }

    fn rebuild_problem(&self) -> Option<String> {
        let rebuild = self.kind.rebuild.as_ref()?;
        (rebuild.step != RebuildStep::Done)
            .then(|| format!("the rebuild does not end: {rebuild:?}"))
    }

    fn quiescence_problem(&self) -> Option<String> {
        if let Some(client) = self.kind.clients.iter().find(|client| !client.is_idle()) {
            return Some(format!("a client waits: {client:?}"));
        }
        if let Some((correlation_id, pending)) = self.kind.pending_requests.iter().next() {
            return Some(format!(
                "request {correlation_id} was never answered: {pending:?}"
            ));
        }
        let Some(leader) = self.group_leader().and_then(|slot| self.raft(slot)) else {
            return Some("there is no leader".into());
        };
        let behind = self.members().find(|slot| {
            self.raft(*slot)
                .is_none_or(|raft| raft.applied() != leader.last_index())
        });
        behind.map(|slot| format!("{} does not catch up", self.nodes[slot].name))
    }

    fn members(&self) -> impl Iterator<Item = usize> {
        self.kind.admin.wanted.iter().copied()
    }

    fn compare_states(&mut self) {
        let mut first: Option<(Index, BTreeMap<Bytes, Bytes>)> = None;
        for slot in self.members() {
            let applied = self.raft(slot).map_or(0, |raft| raft.applied());
            let mut state = BTreeMap::new();
            let store = &self.nodes[slot].disk.raft.store;
            let scanned = store.scan(
                &GROUP.to_be_bytes(),
                &(GROUP + 1).to_be_bytes(),
                &mut |key, value| {
                    state.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                    true
                },
            );
            assert!(scanned.is_ok(), "{}: {scanned:?}", self.nodes[slot].name);
            let (index, state_of_first) = first.get_or_insert_with(|| (applied, state.clone()));
            assert!(
                *index == applied,
                "{} ends at {applied}, another at {index}",
                self.nodes[slot].name
            );
            assert!(
                *state_of_first == state,
                "state machine safety: {} ends in another state",
                self.nodes[slot].name
            );
        }
        let slot = self.members().next().expect("a member is wanted");
        if self.kind.has_lost_data() {
            self.check_rebuilt_state(slot);
        } else {
            self.compare_with_model(slot);
        }
    }
}
