//! Rebuilds. After the group has converged, it gets more writes and then loses a majority of its
//! volumes, or the end of a sole member's log. Survivors lose power while the operator rebuilds it.
//!
//! Only the entries that no survivor has may be lost. The state machine must learn of the loss, and
//! the group must return to its size while it takes writes.

use std::sync::Arc;

use bytes::Bytes;
use quorate_multi_raft_core::{Context, FIRST_LEVEL, Import, Request, apply_whole_log, export};
use quorate_raft::{MemberId, Raft};
use quorate_raft_cluster_core::KeyValue;
use quorate_store::{Disk, MapStore, MemFs, Position, StateError};
use quorate_wire::MemberState;

use super::counters::Reached;
use super::parameters::{ELECTION_MS, RebuildMethod};
use super::state::{Event, Rebuild, RebuildStep, Requester, Stage, World};
use crate::harness::GROUP;
use crate::queue::ms;

/// The number of writes before the loss.
const WRITES: u8 = 12;

impl World {
    pub(super) fn begin_rebuild(&mut self, method: RebuildMethod) {
        let mut survivors = Vec::from_iter(self.kind.admin.wanted.iter().copied());
        let voters = survivors.len();
        let method = match method {
            RebuildMethod::ForceQuorum if voters == 1 => RebuildMethod::CutLog,
            method => method,
        };
        let has_two = method == RebuildMethod::ForceQuorum && voters >= 4 && self.rng.u8(..4) > 0;
        self.rng.shuffle(&mut survivors);
        survivors.truncate(if has_two { 2 } else { 1 });
        self.enter(Stage::Rebuild);
        self.kind.rebuild = Some(Rebuild {
            method,
            step: RebuildStep::Writing(WRITES),
            survivors,
            kept: 0,
            intact_until: None,
            crashes_left: self.rng.u8(..4),
            was_needed: method != RebuildMethod::CutLog,
        });
        self.after(0, Event::Rebuild);
    }

    fn rebuild(&mut self) -> &mut Rebuild {
        self.kind.rebuild.as_mut().expect("a rebuild has begun")
    }

    pub(super) fn step_rebuild(&mut self) {
        let step = self.rebuild().step;
        match step {
            // The clients' writes must survive, because the checks expect only new keys to be lost.
            RebuildStep::Writing(WRITES) if !self.are_logs_synced() => {}
            RebuildStep::Writing(0) => self.lose_data(),
            RebuildStep::Writing(left) => self.write_before_loss(left),
            RebuildStep::Lost(until) if self.now() < until => {}
            RebuildStep::Lost(_) => self.restore_leader(),
            RebuildStep::Growing if self.membership_problem().is_none() => {
                self.rebuild().step = RebuildStep::Done;
            }
            // One write at a time, like a client. More could keep a learner beyond a tiny lag bound.
            RebuildStep::Growing
                if self.kind.pending_requests.is_empty() && self.rng.u8(..8) == 0 =>
            {
                self.write_new_key();
            }
            RebuildStep::Growing => {}
            RebuildStep::Done => return,
        }
        let delay = self.rng.u64(..ms(6));
        self.after(delay, Event::Rebuild);
    }

    fn are_logs_synced(&self) -> bool {
        let is_synced = |raft: &Raft| raft.durable() == raft.last_index();
        let mut members = self.kind.admin.wanted.iter();
        members.all(|slot| self.raft(*slot).is_some_and(is_synced))
    }

    fn write_before_loss(&mut self, left: u8) {
        self.rebuild().step = RebuildStep::Writing(left - 1);
        self.write_new_key();
        let survivors = self.rebuild().survivors.clone();
        if self.kind.admin.wanted.len() > 1 {
            // The survivors fall behind, or get entries that are never committed.
            if self.rng.u8(..WRITES) == 0 {
                let slot = survivors[self.rng.usize(..survivors.len())];
                self.network.split(&[slot].into(), true);
            }
        } else if left == WRITES / 2
            && let Some(member) = &self.nodes[survivors[0]].member
        {
            let position = member.log.as_ref().map(|it| it.log().position());
            let durable = member.groups.raft(GROUP).map_or(0, Raft::durable);
            self.rebuild().intact_until = position;
            self.rebuild().kept = durable;
        }
    }

    fn lose_data(&mut self) {
        self.end_log_replay();
        let rebuild = self.rebuild().clone();
        let first = rebuild.survivors[0];
        // A leader among the survivors steps down meanwhile.
        self.rebuild().step = RebuildStep::Lost(self.now() + ms(2 * ELECTION_MS));
        self.trace
            .event(self.now(), &[9], || format!("-- {rebuild:?}"));
        if let Some(position) = rebuild.intact_until {
            self.damage_log_from(first, position);
        } else {
            let rafts = rebuild.survivors.iter().filter_map(|slot| self.raft(*slot));
            let kept = rafts.map(|raft| raft.durable().min(raft.commit())).max();
            self.rebuild().kept = kept.expect("the survivors run");
        }
        for slot in (0..self.nodes.len()).filter(|slot| !rebuild.survivors.contains(slot)) {
            self.kill(slot);
            self.wipe(slot);
        }
        if rebuild.method == RebuildMethod::Import {
            let power_loss = self.rng.bool();
            self.stop(first, power_loss);
            let old = std::mem::take(&mut self.nodes[first].disk.raft);
            self.kind.quarantined = Some((old.fs, old.store));
        }
        self.heal();
    }

    /// Cuts a member's power, and flips a synced bit of its log at or after `start`.
    fn damage_log_from(&mut self, slot: usize, start: Position) {
        let member = self.nodes[slot].member.as_ref();
        let log = member.and_then(|it| it.log.as_ref()).expect("it is intact");
        let end = log.log().confirmed_durable();
        self.stop(slot, true);
        let first = if end.segment == start.segment {
            start.offset
        } else {
            0
        };
        if end.segment >= start.segment && first < end.offset {
            let path = format!("log/{:020}.log", end.segment);
            let (offset, bit) = (self.rng.u64(first..end.offset), self.rng.u8(..8));
            self.nodes[slot]
                .disk
                .raft
                .fs
                .flip(path.as_ref(), offset, bit);
        }
    }

    /// Starts a new cluster with a survivor's data, as RaftCluster's server does.
    fn import_survivor(&mut self, slot: usize, id: MemberId, fs: MemFs, old_store: &MapStore) {
        self.kill(slot);
        self.start_after(ms(1), slot);
        let disk: Disk = Arc::new(fs);
        let context = Context {
            disk: &disk,
            store: old_store,
            machine: &KeyValue,
            feature_level: FIRST_LEVEL,
            group: GROUP,
        };
        let store = &self.nodes[slot].disk.raft.store;
        let imported = apply_whole_log(&context).and_then(|()| {
            let mut import = Import::begin(store, &KeyValue, GROUP, FIRST_LEVEL, 0)?;
            export::<StateError>(old_store, GROUP, |key, value| {
                import.write(vec![(
                    Bytes::copy_from_slice(key),
                    Bytes::copy_from_slice(value),
                )])
            })?;
            import.commit(id, self.member_address(slot))
        });
        assert!(imported.is_ok(), "rebuild: the import fails: {imported:?}");
    }

    /// Repeats the operator's request until the survivors have a leader, and crashes them meanwhile.
    fn restore_leader(&mut self) {
        let leader = self.group_leader().and_then(|slot| self.raft(slot));
        if leader.is_some_and(|raft| raft.is_ready() && raft.applied() == raft.last_index()) {
            self.rebuild().step = RebuildStep::Growing;
            return;
        }
        let Rebuild {
            method,
            survivors,
            crashes_left,
            ..
        } = self.rebuild().clone();
        let slot = survivors[self.rng.usize(..survivors.len())];
        let Some(member) = &self.nodes[slot].member else {
            return;
        };
        let is_damaged = member.groups.state() == MemberState::Damaged;
        let member_id = member.groups.id();
        if let Some((fs, store)) = self.kind.quarantined.take() {
            return self.import_survivor(slot, member_id, fs, &store);
        }
        if crashes_left > 0 && self.rng.u8(..if member.io.is_syncing { 2 } else { 50 }) == 0 {
            self.rebuild().crashes_left -= 1;
            self.counters.hit(Reached::RebuildInterrupted);
            self.stop(slot, true);
            // The next start then fails halfway.
            self.nodes[slot].disk.fail_next_sync(is_damaged);
            return self.start_after(ms(1), slot);
        }
        self.rebuild().was_needed |= is_damaged;
        let request = match (method, self.rng.u8(..8)) {
            (RebuildMethod::ForceQuorum, 0) => Request::ForceQuorum {
                survivors: survivors
                    .iter()
                    .filter_map(|it| self.identity(*it))
                    .collect(),
            },
            (RebuildMethod::CutLog, 0) if is_damaged => Request::CutLog { member_id },
            (RebuildMethod::CutLog, 1) if is_damaged => {
                self.kill(slot);
                return self.start_after(ms(1), slot);
            }
            _ => return,
        };
        self.send_request(slot, Requester::Admin, request);
    }

    /// Checks a member's final state against the writes before the loss.
    pub(super) fn check_rebuilt_state(&mut self, slot: usize) {
        let (revision, found) = self.stored_keys(slot);
        let Rebuild {
            method,
            kept,
            was_needed,
            ..
        } = *self.rebuild();
        let model = &self.kind.model;
        let mut committed = Vec::from_iter(model.state(model.revision()));
        committed.sort_by_key(|(_, (revision, _))| *revision);
        let mut has_gap = false;
        for (key, (written_at, value)) in &committed {
            let is_present = found.get(key).is_some_and(|(_, it)| it == value);
            assert!(
                is_present || *written_at > model.revision_at(kept),
                "rebuild: {key:?} is lost, although a survivor had entry {kept}"
            );
            assert!(
                !(is_present && has_gap),
                "rebuild: a write before {key:?} is lost"
            );
            has_gap |= !is_present;
        }
        // The writes of this stage have their key as their value.
        for (key, (_, value)) in &found {
            assert!(
                key == value || committed.iter().any(|(it, _)| it == key),
                "rebuild: the deleted key {key:?} is back"
            );
        }
        // Revisions count the writes, until a rebuild moves them to the log index.
        let min_revision = match method {
            RebuildMethod::Import => self.kind.safety.committed(),
            _ => kept,
        };
        assert!(
            !was_needed || revision > min_revision,
            "rebuild: the state machine has no notice, and is at revision {revision}"
        );
        if has_gap {
            self.counters.hit(Reached::RebuildLostWrites);
        }
        if was_needed {
            self.counters.hit(match method {
                RebuildMethod::ForceQuorum => Reached::QuorumForced,
                RebuildMethod::CutLog => Reached::LogCut,
                RebuildMethod::Import => Reached::SurvivorImported,
            });
        }
    }
}
