//! Reports what the Raft simulation's members do to the invariant checkers: recoveries, event loop rounds, WAL writes, messages,
//! disk tasks and replies.

use std::path::Path;

use quorate_multi_raft_core::{
    Effect, Input, Outcome, PeerBody, PeerMessage, Record, Reply, Task, TaskResult,
};
use quorate_raft::{Body, CorrelationId, MemberId, Role, SnapshotMeta, Term};
use quorate_store::{FileSystem, TornTail};

use super::counters::{COMPACTION, INSTALL, Reached, TRUNCATION};
use super::state::{Event, Requester, World};
use super::wal_model::WalModel;
use crate::harness::{GROUP, GroupEvent};

impl World {
    pub(super) fn observe(&mut self, slot: usize, event: GroupEvent<'_>) {
        let now = self.now();
        let (clock, node) = (self.clock(slot), &mut self.nodes[slot]);
        let (kind, counters) = (&mut self.kind, &mut self.counters);
        let (member, volume) = (node.member.as_ref(), &mut kind.volumes[slot]);
        let raft = member.and_then(|member| member.groups.raft(GROUP));
        if let (GroupEvent::Effect(effect), Some(raft), Some(process)) =
            (&event, raft, &mut node.process)
        {
            process.rules.check_effect(effect, raft);
        }
        match event {
            GroupEvent::Recovered {
                torn,
                is_fresh,
                quarantined,
            } => {
                if is_fresh {
                    volume.wal_model = WalModel::default();
                }
                match (quarantined, volume.damaged) {
                    (true, true) => counters.hit(Reached::DamagedQuarantined),
                    (true, false) => counters.hit(Reached::RemovedQuarantined),
                    (false, _) => {}
                }
                if let Some(torn) = torn {
                    self.check_torn_tail(slot, &torn);
                }
                self.check_recovery(slot);
            }
            GroupEvent::RoundStarted(inputs) => {
                let Some(process) = &mut node.process else {
                    return;
                };
                process.rules.begin_round(raft);
                for input in inputs {
                    if let Input::Peer { from, .. } = input {
                        process.quorum.on_message(*from, clock);
                    }
                }
            }
            GroupEvent::Stepping(input) => {
                if let Some(process) = &mut node.process {
                    process.rules.before_step(input, raft);
                }
            }
            GroupEvent::Stepped => {
                if let Some(process) = &mut node.process {
                    process
                        .rules
                        .after_step(raft, clock, kind.parameters.lag_bound, counters);
                }
            }
            GroupEvent::RoundEnded => {
                if let (Some(raft), Some(process)) = (raft, &mut node.process) {
                    assert!(
                        raft.role() != Role::Leader
                            || volume.wal_model.has_voted(raft.term(), raft.id()),
                        "durability: n-{slot} leads before its own vote is on its disk"
                    );
                    kind.safety.observe(raft, counters);
                    kind.model.on_commit(now, kind.safety.committed());
                    process.quorum.check(raft, clock, counters);
                }
            }
            GroupEvent::Effect(Effect::Log { records, .. }) => {
                let truncates = kind.safety.logged(raft, records, counters);
                if truncates {
                    self.aim_at(TRUNCATION, slot);
                }
            }
            GroupEvent::Effect(Effect::Task {
                task: Task::Apply(entries),
                ..
            }) => kind.attempts.commit(entries),
            GroupEvent::Effect(&Effect::TransferStarted {
                to, degradation, ..
            }) => self.on_auto_transfer(slot, to, degradation),
            GroupEvent::Effect(Effect::Task {
                task: Task::Install { .. },
                ..
            }) => self.aim_at(INSTALL, slot),
            GroupEvent::Effect(Effect::DropSegments { .. }) => self.aim_at(COMPACTION, slot),
            GroupEvent::Appending(records) => {
                volume.wal_model.append(records);
                if records.iter().any(|it| matches!(it, Record::Start { .. })) {
                    self.aim_at(COMPACTION, slot);
                }
            }
            GroupEvent::SyncStarted(writes) => {
                if writes > 2 && std::mem::take(&mut volume.tears) {
                    let power_loss = true;
                    self.after(50, Event::Crash { slot, power_loss });
                }
            }
            GroupEvent::Synced => {
                let entries = volume.wal_model.sync();
                if let Some(id) = node.disk.raft.identity {
                    kind.safety.durable(id, &entries);
                }
            }
            GroupEvent::Sending(to, message) => self.check_message(slot, to, message),
            GroupEvent::Applied(applied) => {
                kind.model.apply(applied.clone(), kind.safety.committed())
            }
            GroupEvent::TaskDone(result) => self.note_result(slot, result),
            GroupEvent::Reply(correlation_id, reply) => self.replied(slot, correlation_id, reply),
            GroupEvent::Effect(_)
            | GroupEvent::Changed
            | GroupEvent::Replicas(_)
            | GroupEvent::Committed(_) => {}
        }
    }

    /// Checks that a torn tail was zeroed. Leftover frames would become valid again behind a frame of the same length.
    fn check_torn_tail(&mut self, slot: usize, torn: &TornTail) {
        self.counters.hit(Reached::TornTail);
        if torn.intact_batches > 0 {
            self.counters.hit(Reached::TornBefore);
        }
        let path = format!("log/{:020}.log", torn.at.segment);
        let mut rest = vec![0; torn.bytes as usize];
        let file = self.nodes[slot].disk.raft.fs.open(Path::new(&path));
        let read = file.and_then(|file| file.read_at(torn.at.offset, &mut rest));
        assert!(
            read.is_ok() && rest.iter().all(|byte| *byte == 0),
            "recovery: n-{slot} left data behind a torn frame: {torn:?}"
        );
    }

    /// Checks that a started member has all its durable data or reports damage.
    fn check_recovery(&mut self, slot: usize) {
        let (node, volume) = (&self.nodes[slot], &mut self.kind.volumes[slot]);
        let Some(member) = &node.member else { return };
        if member.log.is_none() {
            assert!(
                volume.damaged,
                "recovery: n-{slot} reports damage where there is none: {:?}",
                member.groups.reason()
            );
            return self.counters.hit(Reached::Damaged);
        }
        // Any damage hit padding, or a file that recovery does not read (a snapshot).
        volume.damaged = false;
        let raft = member.groups.raft(GROUP);
        let entries = volume.wal_model.restart(raft);
        if let Some(id) = node.disk.raft.identity {
            let start = raft.map_or(0, |raft| raft.log_start().index);
            self.kind.safety.restarted(id, &entries, start);
        }
    }

    fn check_message(&mut self, slot: usize, to: MemberId, message: &PeerMessage) {
        let (Some(from), Some(member)) = (self.identity(slot), &self.nodes[slot].member) else {
            return;
        };
        assert!(
            member.log.is_some() || !makes_promise(message),
            "n-{slot} is damaged but sends {message:?}"
        );
        if let Some((term, candidate)) = vote_in(message, from, to) {
            assert!(
                self.kind.volumes[slot].wal_model.has_voted(term, candidate),
                "durability: n-{slot} sends its vote for {candidate} in term {term}, which is not on its disk"
            );
        }
        if let PeerBody::Raft(message) = &message.body
            && let Body::AppendReply { result: Ok(_), .. } = message.body
        {
            assert!(
                self.kind.volumes[slot].wal_model.term() >= message.term,
                "durability: n-{slot} sends {message:?}, whose term is not on its disk"
            );
        }
        self.kind.safety.sent(from, to, message);
        if let PeerBody::SnapshotChunk { snapshot, .. } = &message.body
            && self
                .raft(slot)
                .is_some_and(|raft| raft.log_start().index > snapshot.meta.index)
        {
            self.counters.hit(Reached::CompactedBeyondSnapshot);
        }
    }

    fn note_result(&mut self, slot: usize, result: &TaskResult) {
        match result {
            TaskResult::Applied { outcomes, .. } => self.kind.model.outcomes(outcomes),
            TaskResult::SnapshotTaken(file) => {
                self.counters.hit(Reached::SnapshotTaken);
                self.kind.safety.check_snapshot(&file.meta);
            }
            TaskResult::Installed { meta, .. } => {
                self.counters.hit(Reached::SnapshotInstalled);
                self.count_install(slot, meta);
                if let Some(id) = self.identity(slot) {
                    self.kind.safety.installed(id, meta);
                }
            }
            TaskResult::OffloadedRead { .. } => self.counters.hit(Reached::OffloadedRead),
            TaskResult::Fatal(why) => {
                assert!(
                    self.kind.volumes[slot].damaged,
                    "{}: {why}",
                    self.nodes[slot].name
                );
                self.counters.hit(Reached::Damaged);
            }
            _ => {}
        }
    }

    /// Counts whether an installed snapshot keeps a log suffix or covers a pending command.
    fn count_install(&mut self, slot: usize, meta: &SnapshotMeta) {
        let Some(raft) = self.raft(slot) else { return };
        let agrees = raft.term_at(meta.index) == Some(meta.term);
        let keeps = agrees && raft.last_index() > meta.index;
        let id = raft.id();
        let mut pending = self
            .kind
            .pending_requests
            .iter()
            .filter(|(_, pending)| pending.slot == slot);
        let waits = pending.any(|(correlation_id, _)| {
            let mut positions = self.kind.attempts.positions(*correlation_id).iter();
            positions.any(|(index, term)| {
                *index <= meta.index && self.kind.safety.leader_of(*term) == Some(id)
            })
        });
        if keeps {
            self.counters.hit(Reached::SuffixKept);
        }
        if waits {
            self.counters.hit(Reached::Covered);
        }
    }

    fn replied(&mut self, slot: usize, correlation_id: CorrelationId, reply: Reply) {
        let Some(pending) = self.kind.pending_requests.remove(&correlation_id) else {
            panic!("request {correlation_id} was answered twice, or was never made: {reply:?}")
        };
        if let (Reply::Ready, Some(raft)) = (&reply, self.raft(slot)) {
            assert!(
                raft.applied() >= pending.committed,
                "read index: n-{slot} serves a read at {}, but {} was committed before it began",
                raft.applied(),
                pending.committed
            );
        }
        match reply {
            Reply::Refused(_) => self.kind.attempts.refuse(correlation_id),
            Reply::Done => self.kind.attempts.check_change_done(correlation_id),
            Reply::Outcome { index, .. } => self.kind.attempts.check_outcome(correlation_id, index),
            _ => {}
        }
        match pending.requester {
            Requester::Client { client, op, since } => {
                self.on_client_reply(client, correlation_id, slot, &op, since, reply)
            }
            Requester::Admin => self.on_admin_reply(correlation_id, reply),
            Requester::Nemesis => self.on_nemesis_reply(reply),
            Requester::Plan(call) => self.on_plan_reply(slot, call, reply),
            Requester::Replay(command) => {
                if let Reply::Outcome {
                    index,
                    outcome: Outcome::Response(response),
                } = reply
                {
                    self.kind.model.on_response(&command, index, &response);
                }
            }
            Requester::Burst => {}
        }
    }
}

/// The vote that a message depends on: a candidate's own, or a granted one.
fn vote_in(message: &PeerMessage, from: MemberId, to: MemberId) -> Option<(Term, MemberId)> {
    let PeerBody::Raft(message) = &message.body else {
        return None;
    };
    match message.body {
        Body::RequestVote { pre: false, .. } => Some((message.term, from)),
        Body::VoteReply {
            pre: false,
            granted: true,
        } => Some((message.term, to)),
        _ => None,
    }
}

/// Whether the message makes a promise that a damaged member must not make.
fn makes_promise(message: &PeerMessage) -> bool {
    let PeerBody::Raft(message) = &message.body else {
        return false;
    };
    matches!(
        message.body,
        Body::VoteReply { granted: true, .. }
            | Body::AppendReply { result: Ok(_), .. }
            | Body::Append { .. }
            | Body::RequestVote { .. }
            | Body::ReadIndexReply { index: Some(_), .. }
    )
}
