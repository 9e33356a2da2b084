//! The public API of a Raft node: input dispatch, term handling and accessors.

use std::collections::BTreeMap;

use crate::config::Config;
use crate::election::VoteRequest;
use crate::follower::Append;
use crate::io::{Effect, Input, Refusal};
use crate::log::entry_size;
use crate::readers::ForwardedReads;
use crate::restore::{RestoreError, Restored, recover};
use crate::state::{
    Leader, LeaderClock, MAX_INDEX_OR_TERM, Raft, Reported, RoleState, SendBarrier,
};
use crate::status::{Ignored, MemberProgress, Role};
use crate::types::*;
use crate::write_latency::WriteLatency;

impl Raft {
    /// Starts from the persisted state as a follower without a leader. Entries after the applied index count as
    /// uncommitted until a leader says otherwise. A single voter campaigns at the first tick.
    pub fn new(config: Config, restored: Restored, now: Now) -> Result<Self, RestoreError> {
        config.validate()?;
        let applied = restored.snapshot.index;
        let recovered = recover(restored)?;
        // Mix in the time, so that even a reused seed does not repeat the request ids from before a restart.
        let mut rng = fastrand::Rng::with_seed(config.seed);
        let first_request_id = (rng.u64(..) ^ (now.as_nanos() as u64).rotate_left(24)) >> 1;
        let mut raft = Self {
            config,
            now,
            rng,
            vote: recovered.vote,
            log: recovered.log,
            disk: recovered.disk,
            configurations: recovered.configurations,
            commit: applied,
            applying: applied,
            applied,
            role: RoleState::Follower,
            leader: None,
            leader_heard: now,
            leader_commit: 0,
            leader_clock: LeaderClock::default(),
            election_deadline: now,
            defers_campaign: false,
            deferred_campaigns: 0,
            write_latency: WriteLatency::default(),
            forwarded: ForwardedReads::new(first_request_id),
            transfer: None,
            forced: None,
            ack: None,
            acked_read_round: 0,
            outbox: Vec::new(),
            out: Vec::new(),
            ignored: BTreeMap::new(),
            reported: Reported::default(),
        };
        if !(raft.is_single_voter() && raft.is_voter()) {
            raft.reset_election_timer();
        }
        Ok(raft)
    }

    /// Handles one input. Replies to requests are added to `effects`; everything else comes from [`Raft::flush`].
    pub fn step(&mut self, input: Input, now: Now, effects: &mut Vec<Effect>) {
        self.advance_time(now);
        match input {
            Input::Tick => self.tick(),
            Input::Receive { from, message } => self.receive(from, message),
            Input::Written(id) => self.on_written(id),
            Input::Propose {
                correlation_id,
                command,
            } => self.propose(correlation_id, command),
            Input::Read { correlation_id } => self.read(correlation_id),
            Input::Change {
                correlation_id,
                expected,
                change,
            } => self.change(correlation_id, expected, &change),
            Input::Transfer { correlation_id, to } => self.transfer(correlation_id, to),
            Input::Applied(index) => {
                assert!(index <= self.applying, "{index} was never handed out");
                self.applied = self.applied.max(index);
            }
            Input::Compact(index) => self.log.compact(self.compactable(index)),
            Input::Fetched { to, entries } => self.on_fetched(to, entries),
            Input::SnapshotDone { to, index } => self.on_snapshot_done(to, index),
            Input::Installed(snapshot) => self.installed(&snapshot),
            Input::Unreachable(member) => self.on_unreachable(member),
            Input::DeferCampaign(defer) => self.defers_campaign = defer,
        }
        effects.append(&mut self.out);
    }

    /// Ends an input batch: emits at most one write, the messages and the committed entries for all inputs since the last flush.
    pub fn flush(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.advance_time(now);
        if matches!(self.role, RoleState::Leader(_)) {
            self.advance_commit();
            self.advance_configuration_change();
        }
        self.flush_reads();
        self.flush_transfer();
        effects.append(&mut self.out);
        if let Some(write) = self.disk.take(self.vote, &self.log) {
            self.write_latency.submitted(write.id, self.now);
            effects.push(Effect::Write(write));
        }
        self.flush_ack();
        let all = self.disk.last_pending_write();
        effects.extend(self.outbox.drain(..).map(|(to, message, barrier)| {
            let after = if barrier == SendBarrier::AllWritten {
                all
            } else {
                None
            };
            Effect::Send { to, message, after }
        }));
        self.replicate();
        effects.append(&mut self.out);
        self.emit_committed(effects);
        self.report(effects);
        self.check_invariants();
    }

    /// Like [`Input::Compact`], but returns the entries that leave the memory. The caller keeps them
    /// for [`Effect::NeedEntries`], until [`Raft::offloaded_start`] has passed them.
    pub fn offload(&mut self, index: Index) -> Vec<Entry> {
        self.log.offload(self.compactable(index))
    }

    /// Unsubmitted entries must still be written, and unapplied ones are still needed.
    fn compactable(&self, index: Index) -> Index {
        index.min(self.applied).min(self.disk.submitted())
    }

    /// When [`Input::Tick`] is due at the latest; may lie in the past.
    pub fn deadline(&self) -> Now {
        let role = match &self.role {
            RoleState::Leader(leader) => leader.next_heartbeat,
            _ => self.election_deadline,
        };
        let transfer = self.transfer.as_ref().map(|transfer| transfer.deadline);
        [transfer, self.forwarded.deadline()]
            .into_iter()
            .flatten()
            .fold(role, Now::min)
    }

    fn on_written(&mut self, id: WriteId) {
        let was_durable = self.disk.vote_is_durable();
        self.disk.written(id);
        self.write_latency.written(id, self.now);
        if !was_durable && self.disk.vote_is_durable() && self.leader.is_none() {
            self.election_deadline += self.write_latency.allowance(self.config.election_timeout);
        }
        self.count_votes();
    }

    fn tick(&mut self) {
        self.expire_transfer();
        self.refuse_late_reads();
        match &mut self.role {
            RoleState::Leader(leader) if leader.next_heartbeat <= self.now => {
                leader.next_heartbeat = self.now + self.config.heartbeat_interval;
                leader.heartbeat_due = true;
                self.check_quorum();
            }
            RoleState::Leader(_) => {}
            _ if self.election_deadline <= self.now => self.on_election_timeout(),
            _ => {}
        }
    }

    fn propose(&mut self, correlation_id: CorrelationId, command: bytes::Bytes) {
        let payload = Payload::Command(command);
        let reason = match self.role {
            RoleState::Leader(_) if self.transfer.is_some() || !self.is_voter() => {
                Refusal::Transferring
            }
            RoleState::Leader(_) => {
                let waiting = self.log.bytes(self.applied, self.log.last_index()) as usize;
                let limit = self.config.max_uncommitted_bytes;
                if waiting == 0 || waiting.saturating_add(entry_size(&payload) as usize) <= limit {
                    let index = self.append(payload);
                    return self.out.push(Effect::Proposed {
                        correlation_id,
                        index,
                        term: self.vote.term,
                    });
                }
                Refusal::Busy(waiting)
            }
            _ => Refusal::NotLeader(self.leader),
        };
        self.out.push(Effect::Refused {
            correlation_id,
            reason,
        });
    }

    fn receive(&mut self, from: MemberId, message: Message) {
        let Message { term, body } = message;
        if from == self.config.id || term == 0 || term > MAX_INDEX_OR_TERM || !body_is_sane(&body) {
            return self.ignore(Ignored::Impossible);
        }
        if term < self.vote.term {
            return self.reject_stale_term(from, &body);
        }
        if term > self.vote.term && !self.raise_term(from, term, &body) {
            return;
        }
        match body {
            Body::RequestVote {
                pre,
                last_index,
                last_term,
                ..
            } => {
                let last = Position {
                    index: last_index,
                    term: last_term,
                };
                self.on_request_vote(from, term, &VoteRequest { pre, last });
            }
            Body::VoteReply { pre, granted } => self.on_vote_reply(from, term, pre, granted),
            Body::Append {
                prev_index,
                prev_term,
                entries,
                commit,
                read_round,
                acknowledged,
            } => {
                let prev = Position {
                    index: prev_index,
                    term: prev_term,
                };
                self.on_append(
                    from,
                    Append {
                        prev,
                        entries,
                        commit,
                        read_round,
                        acknowledged,
                    },
                );
            }
            Body::AppendReply { result, read_round } => {
                self.on_append_reply(from, result, read_round)
            }
            Body::TimeoutNow => self.on_timeout_now(from),
            Body::ReadIndex { correlation_id } => self.on_read_index(from, correlation_id),
            Body::ReadIndexReply {
                correlation_id,
                index,
            } => self.on_read_index_reply(correlation_id, index),
        }
    }

    /// Handles the higher term of a message. Returns false if the message must be ignored.
    fn raise_term(&mut self, from: MemberId, term: Term, body: &Body) -> bool {
        match body {
            // Pre-vote messages carry a term that may never start.
            Body::RequestVote { pre: true, .. }
            | Body::VoteReply {
                pre: true,
                granted: true,
            } => return true,
            // Within the leader lease, ignore vote requests, so that a removed or partitioned member cannot depose the
            // leader. Only a leadership transfer overrides this (thesis, section 4.2.3).
            Body::RequestVote {
                transfer: false, ..
            } if self.in_leader_lease() => {
                self.ignore(Ignored::LeaderHeard);
                return false;
            }
            Body::AppendReply { .. } | Body::VoteReply { .. } | Body::ReadIndex { .. }
                if !self.configuration().contains(from) =>
            {
                self.ignore(Ignored::NotMember);
                return false;
            }
            Body::Append { .. } => self.become_follower(term, Some(from)),
            _ => self.become_follower(term, None),
        }
        true
    }

    /// Rejects a message with a lower term, so that its sender learns the current term. Otherwise a member whose failed
    /// campaign raised its term above the leader's would never accept the leader's appends again.
    fn reject_stale_term(&mut self, from: MemberId, body: &Body) {
        let reply = match *body {
            Body::RequestVote { pre, .. } => Body::VoteReply {
                pre,
                granted: false,
            },
            Body::Append { prev_index, .. } => {
                let last = self.log.last();
                let conflict = Conflict {
                    rejected: prev_index,
                    hint_index: last.index.min(prev_index),
                    hint_term: last.term,
                };
                Body::AppendReply {
                    result: Err(conflict),
                    read_round: 0,
                }
            }
            _ => return self.ignore(Ignored::Stale),
        };
        self.send(from, reply);
    }

    /// Emits committed entries for apply, in batches.
    fn emit_committed(&mut self, effects: &mut Vec<Effect>) {
        while self.applying < self.commit {
            let entries =
                self.log
                    .slice(self.applying + 1, self.commit, self.config.max_apply_bytes);
            assert!(!entries.is_empty(), "what is not applied is in the log");
            self.applying += entries.len() as u64;
            effects.push(Effect::Apply(entries));
        }
    }

    fn report(&mut self, effects: &mut Vec<Effect>) {
        let now = Reported {
            role: Some(self.role()),
            term: self.vote.term,
            leader: self.leader,
            configuration: self.configurations.index(),
            configuration_committed: self.configuration_committed(),
            transferee: self.lead_transferee(),
        };
        if now != self.reported {
            self.reported = now;
            effects.push(Effect::Changed);
        }
    }

    fn check_invariants(&self) {
        let (start, last) = (self.log.start().index, self.log.last_index());
        assert!(
            start <= self.applying && self.applied <= self.applying,
            "only entries emitted for apply are compacted or applied"
        );
        assert!(
            self.applying <= self.commit && self.commit <= last,
            "only committed entries are applied"
        );
        assert!(
            self.disk.durable() <= last && self.disk.submitted() == last,
            "a flush submits the whole log to the disk"
        );
        let me = Some(self.config.id);
        assert!(
            self.role() != Role::Leader || (self.leader, self.vote.voted_for) == (me, me),
            "a leader supports no other member in its term"
        );
        assert!(
            self.log.last().term <= self.vote.term,
            "no entry has a term above the current one"
        );
    }

    pub(crate) fn send_message(&mut self, to: MemberId, message: Message, barrier: SendBarrier) {
        self.outbox.push((to, message, barrier));
    }

    pub(crate) fn ignore(&mut self, why: Ignored) {
        *self.ignored.entry(why).or_default() += 1;
    }

    pub(crate) fn leader_state(&self) -> Option<&Leader> {
        match &self.role {
            RoleState::Leader(leader) => Some(leader),
            _ => None,
        }
    }
}

/// Whether the indexes in a message are small enough that arithmetic cannot overflow.
fn body_is_sane(body: &Body) -> bool {
    match body {
        Body::Append {
            prev_index, commit, ..
        } => *prev_index <= MAX_INDEX_OR_TERM && *commit <= MAX_INDEX_OR_TERM,
        Body::AppendReply {
            result: Ok(matched),
            ..
        } => *matched <= MAX_INDEX_OR_TERM,
        Body::AppendReply {
            result: Err(conflict),
            ..
        } => conflict.rejected <= MAX_INDEX_OR_TERM && conflict.hint_index <= conflict.rejected,
        _ => true,
    }
}

/// Accessors.
impl Raft {
    /// This member.
    pub fn id(&self) -> MemberId {
        self.config.id
    }

    /// The current role.
    pub fn role(&self) -> Role {
        match self.role {
            RoleState::Follower => Role::Follower,
            RoleState::PreCandidate(_) => Role::PreCandidate,
            RoleState::Candidate(_) => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        }
    }

    /// The current term.
    pub fn term(&self) -> Term {
        self.vote.term
    }

    /// Its term and its vote in it, durable or not.
    pub fn vote(&self) -> Vote {
        self.vote
    }

    /// The leader of the current term, if known. May be this member.
    pub fn leader(&self) -> Option<MemberId> {
        self.leader
    }

    /// Whether this member leads and has committed an entry of its term, so that its commit index is up to date.
    pub fn is_ready(&self) -> bool {
        self.leader_state()
            .is_some_and(|leader| self.commit >= leader.first_index)
    }

    /// The last entry of the log.
    pub fn last(&self) -> Position {
        self.log.last()
    }

    /// The index of the last entry of the log.
    pub fn last_index(&self) -> Index {
        self.log.last_index()
    }

    /// The entry before the first that the log still holds.
    pub fn log_start(&self) -> Position {
        self.log.start()
    }

    /// The index before the first entry that is in the log or offloaded.
    pub fn offloaded_start(&self) -> Index {
        self.log.offloaded_start()
    }

    /// All entries after the log's start.
    pub fn entries(&self) -> Vec<Entry> {
        self.log
            .slice(self.log.start().index + 1, Index::MAX, usize::MAX)
    }

    /// The term of the entry at an index, from the log's start on.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.log.term(index)
    }

    /// The last index that is durable on this member.
    pub fn durable(&self) -> Index {
        self.disk.durable()
    }

    /// The commit index.
    pub fn commit(&self) -> Index {
        self.commit
    }

    /// The highest index known to be committed. A lagging follower's log may end before it.
    pub fn group_commit(&self) -> Index {
        self.commit.max(self.leader_commit)
    }

    /// The last index emitted in an [`Effect::Apply`].
    pub fn applying(&self) -> Index {
        self.applying
    }

    /// The applied index, as reported by the state machine.
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// Whether the apply backlog is so large that a follower stops accepting entries. Only committed entries count, because
    /// uncommitted ones may need later entries in order to commit at all.
    pub fn is_full(&self) -> bool {
        let limit = (self.config.max_uncommitted_bytes).min(self.config.max_unapplied_bytes);
        self.log.bytes(self.applied, self.commit) > limit as u64
    }

    /// The size of the in-memory log in bytes.
    pub fn bytes_held(&self) -> u64 {
        self.log.bytes_held()
    }

    /// The current configuration: the latest in the log, committed or not.
    pub fn configuration(&self) -> &Configuration {
        self.configurations.current()
    }

    /// The log index of the current configuration.
    pub fn configuration_index(&self) -> Index {
        self.configurations.index()
    }

    /// Whether the current configuration is known to be committed.
    pub fn configuration_committed(&self) -> bool {
        self.configurations.index() <= self.commit
    }

    /// Whether two majorities must agree now.
    pub fn is_joint(&self) -> bool {
        self.configuration().is_joint()
    }

    /// Whether this member votes.
    pub fn is_voter(&self) -> bool {
        self.configuration().is_voter(self.config.id)
    }

    /// Whether one member alone makes a quorum.
    pub fn is_single_voter(&self) -> bool {
        self.configuration().voters.len() == 1 && !self.is_joint()
    }

    /// The target of the leadership transfer in progress.
    pub fn lead_transferee(&self) -> Option<MemberId> {
        self.transfer.as_ref().map(|transfer| transfer.to)
    }

    /// The leader's replication progress for every other member; empty on a non-leader.
    pub fn progress(&self) -> Vec<MemberProgress> {
        let Some(leader) = self.leader_state() else {
            return Vec::new();
        };
        let seen = leader.progress.iter().map(|(id, progress)| MemberProgress {
            id: *id,
            matched: progress.matched,
            caught_up: self.check_caught_up(*id).is_ok(),
            active: self.is_active(*id),
            needs_snapshot: progress.needs_snapshot(),
        });
        seen.collect()
    }

    /// How many messages were ignored, by reason.
    pub fn ignored(&self) -> impl Iterator<Item = (Ignored, u64)> + '_ {
        self.ignored.iter().map(|(why, count)| (*why, *count))
    }
}
