//! Raft log replication on the leader: sends appends, tracks acknowledgements and advances the commit index (Raft paper, sections
//! 5.3 and 5.4.2; Ongaro's thesis, section 10.2.1 for the leader's own disk).

use crate::io::Effect;
use crate::log::{Log, entry_size};
use crate::planted::planted;
use crate::progress::{Fetch, Progress, State, Window};
use crate::state::{Raft, RoleState, SendBarrier};
use crate::status::Ignored;
use crate::types::*;

/// The values shared by all appends of one flush.
struct Context<'a> {
    log: &'a Log,
    commit: Index,
    read_round: u64,
    max_append_bytes: usize,
    window: Window,
}

impl Raft {
    /// Appends an entry of this leader's term.
    pub(crate) fn append(&mut self, payload: Payload) -> Index {
        assert!(
            matches!(self.role, RoleState::Leader(_)),
            "only a leader makes entries"
        );
        let index = self.log.last_index() + 1;
        if let Payload::Configuration(configuration) = &payload {
            self.configurations.push(index, configuration.clone());
        }
        self.clock_on_entry(&payload);
        let has_new_members = matches!(payload, Payload::Configuration(_));
        self.log.push(Entry {
            index,
            term: self.vote.term,
            payload,
        });
        if has_new_members {
            self.sync_members();
        }
        index
    }

    pub(crate) fn on_append_reply(
        &mut self,
        from: MemberId,
        result: Result<Index, Conflict>,
        read_round: u64,
    ) {
        let last = self.log.last_index();
        let RoleState::Leader(leader) = &mut self.role else {
            return self.ignore(Ignored::WrongRole);
        };
        let begun = leader.reads.read_round();
        let Some(progress) = leader.progress.get_mut(&from) else {
            return self.ignore(Ignored::NotMember);
        };
        if read_round > begun || result.is_ok_and(|matched| matched > last) {
            return self.ignore(Ignored::Impossible);
        }
        progress.last_heard = Some(self.now);
        progress.acked_read_round = progress.acked_read_round.max(read_round);
        match result {
            Ok(matched) => progress.acknowledged(matched),
            // The learner obeyed a delayed removal, and starts again with an empty log.
            Err(Conflict { hint_index: 0, .. })
                if self.config.members_may_rejoin
                    && progress.matched > 0
                    && !self.configurations.current().is_voter(from) =>
            {
                progress.matched = 0;
                progress.probe(1);
            }
            // A later leader has removed this voter, which would reject every new probe too.
            Err(conflict)
                if self.config.members_may_rejoin && conflict.rejected <= progress.matched =>
            {
                self.ignore(Ignored::Stale);
            }
            Err(conflict) => {
                let agree = self
                    .log
                    .find_conflict_by_term(conflict.hint_index, conflict.hint_term);
                if !progress.rejected(conflict.rejected, agree) {
                    self.ignore(Ignored::Stale);
                }
            }
        }
    }

    /// Commits the highest index that a quorum holds durably, if its entry is of this term. An entry of an earlier term
    /// may still be overwritten even if a quorum holds it (paper, section 5.4.2 and figure 8).
    pub(crate) fn advance_commit(&mut self) {
        let reached = self
            .configurations
            .current()
            .quorum_value(|id| self.matched(id))
            .unwrap_or(0);
        let mut own_term = self.log.term(reached) == Some(self.vote.term);
        if planted!(OldTermCommit) {
            own_term = true;
        }
        if reached > self.commit && own_term {
            self.set_commit(reached);
        }
    }

    pub(crate) fn set_commit(&mut self, commit: Index) {
        assert!(commit >= self.commit, "what is committed stays committed");
        assert!(
            commit <= self.log.last_index(),
            "only what the log holds is committed"
        );
        self.commit = commit;
        self.configurations.committed(commit);
    }

    /// The durable match index of a member; this one's own moves only when its disk has reported.
    pub(crate) fn matched(&self, id: MemberId) -> Index {
        if id == self.config.id {
            return if planted!(LeaderCountsItselfEarly) {
                self.log.last_index()
            } else {
                self.disk.durable()
            };
        }
        self.leader_state()
            .and_then(|leader| leader.progress.get(&id))
            .map_or(0, |progress| progress.matched)
    }

    /// When a member last responded; now for this member itself.
    pub(crate) fn last_heard(&self, id: MemberId) -> Option<Now> {
        if id == self.config.id {
            return Some(self.now);
        }
        self.leader_state()
            .and_then(|leader| leader.progress.get(&id))
            .and_then(|progress| progress.last_heard)
    }

    pub(crate) fn is_active(&self, id: MemberId) -> bool {
        self.last_heard(id)
            .is_some_and(|last_heard| self.now < last_heard + self.config.election_timeout)
    }

    /// The other active voter with the highest match index.
    pub(crate) fn best_voter(&self) -> Option<MemberId> {
        let voters = self.configuration().voters.iter().copied();
        voters
            .filter(|id| *id != self.config.id && self.is_active(*id))
            .max_by_key(|id| (self.matched(*id), *id))
    }

    /// Sends each follower its new entries or a due heartbeat, and requests snapshots where needed.
    pub(crate) fn replicate(&mut self) {
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        let heartbeat = std::mem::take(&mut leader.heartbeat_due);
        let context = Context {
            log: &self.log,
            commit: self.commit,
            read_round: leader.reads.read_round(),
            max_append_bytes: self.config.max_append_bytes,
            window: Window {
                appends: self.config.max_inflight_appends,
                bytes: self.config.max_inflight_bytes as u64,
            },
        };
        let configuration = self.configurations.current();
        let term = self.vote.term;
        for (to, progress) in &mut leader.progress {
            assert!(
                progress.matched < progress.next && progress.matched <= context.log.last_index(),
                "a match index lies within the leader's log, before the next entry to send"
            );
            let active = progress
                .last_heard
                .is_some_and(|last_heard| self.now < last_heard + self.config.election_timeout);
            let at_least = context.log.offloaded_start();
            let lacks = progress.next <= at_least;
            let waits = matches!(progress.state, State::Snapshot { .. });
            if lacks && !waits && active && progress.last_heard > progress.snapshot_failed {
                progress.await_snapshot(at_least);
                if !std::mem::replace(&mut progress.snapshot_requested, true) {
                    self.out.push(Effect::NeedSnapshot { to: *to, at_least });
                }
            }
            let needs_read_round =
                configuration.is_voter(*to) && progress.sent_read_round < context.read_round;
            let mut send = |body| {
                let message = Message { term, body };
                self.out.push(Effect::Send {
                    to: *to,
                    message,
                    after: None,
                });
            };
            context.send_appends(progress, heartbeat || needs_read_round, &mut send);
            if context.needs_offloaded(progress) && matches!(progress.fetch, Fetch::Idle) {
                progress.fetch = Fetch::Pending;
                let from = progress.next;
                self.out.push(Effect::NeedEntries { to: *to, from });
            }
        }
    }

    pub(crate) fn on_fetched(&mut self, to: MemberId, entries: Vec<Entry>) {
        if let RoleState::Leader(leader) = &mut self.role
            && let Some(progress) = leader.progress.get_mut(&to)
        {
            progress.fetch = Fetch::Done(entries);
        }
    }

    /// Falls back to probing, because pipelined appends may have been lost.
    pub(crate) fn on_unreachable(&mut self, member: MemberId) {
        if let RoleState::Leader(leader) = &mut self.role
            && let Some(progress) = leader.progress.get_mut(&member)
            && progress.state == State::Replicate
        {
            progress.probe(progress.matched + 1);
            // Probe with the next heartbeat, because there may be no connection yet.
            progress.state = State::Probe { waiting: true };
        }
    }

    pub(crate) fn on_snapshot_done(&mut self, member: MemberId, index: Option<Index>) {
        let last = self.log.last_index();
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        let Some(progress) = leader.progress.get_mut(&member) else {
            return;
        };
        progress.snapshot_requested = false;
        if !matches!(progress.state, State::Snapshot { .. }) {
            return;
        }
        match index {
            Some(_) if planted!(GapAfterSnapshot) => {
                progress.acknowledged(self.log.start().index);
            }
            Some(index) => progress.probe(index.min(last) + 1),
            None => {
                progress.probe(progress.matched + 1);
                progress.snapshot_failed = Some(self.now);
            }
        }
    }

    /// Sends a message of the current term that waits for no write.
    pub(crate) fn send(&mut self, to: MemberId, body: Body) {
        self.send_message(
            to,
            Message {
                term: self.vote.term,
                body,
            },
            SendBarrier::None,
        );
    }
}

impl Context<'_> {
    /// Whether the follower can take another append, and its next entry is offloaded.
    fn needs_offloaded(&self, progress: &Progress) -> bool {
        let offloaded = self.log.offloaded_start() + 1..=self.log.start().index;
        progress.state == State::Replicate
            && progress.has_room(self.window)
            && offloaded.contains(&progress.next)
    }

    /// Sends the offloaded entries that were read, if the follower still needs them.
    fn send_fetched(&self, progress: &mut Progress, send: &mut impl FnMut(Body)) {
        let Fetch::Done(entries) = &mut progress.fetch else {
            return;
        };
        let mut entries = std::mem::take(entries);
        progress.fetch = Fetch::Idle;
        // An acknowledgement or a rejection may have moved `next` during the read.
        entries.retain(|entry| entry.index >= progress.next);
        let is_next = entries.first().is_some_and(|it| it.index == progress.next);
        if is_next && self.needs_offloaded(progress) {
            let bytes = entries.iter().map(|it| entry_size(&it.payload)).sum();
            let last = progress.next - 1 + entries.len() as u64;
            send(self.append(progress, entries));
            progress.sent(last, bytes);
        }
    }

    /// Sends the appends that the follower's state allows. With `force_heartbeat`, sends at least an empty one.
    fn send_appends(
        &self,
        progress: &mut Progress,
        force_heartbeat: bool,
        send: &mut impl FnMut(Body),
    ) {
        self.send_fetched(progress, send);
        let mut silent = true;
        let known = progress.next > self.log.start().index;
        match progress.state {
            // A probe among the offloaded entries is empty, so that it needs no read.
            State::Probe { waiting: false } if progress.next > self.log.offloaded_start() => {
                self.send_from(progress, self.max_append_bytes, send);
                silent = false;
            }
            // After a failed snapshot, an empty follower's heartbeat response also leads to this state.
            State::Replicate if known => {
                while progress.next <= self.log.last_index() && progress.has_room(self.window) {
                    self.send_from(progress, self.max_append_bytes, send);
                    silent = false;
                }
            }
            State::Probe { .. } | State::Replicate | State::Snapshot { .. } => {}
        }
        let commit_known = self.commit.min(progress.next - 1);
        let commit_advanced =
            progress.state == State::Replicate && progress.sent_commit < commit_known;
        if silent && (force_heartbeat || commit_advanced) {
            self.send_from(progress, 0, send);
        }
    }

    /// Sends one append from `next`, empty if `max_bytes` is 0. If the previous entry is compacted, `prev_index` is 0,
    /// which matches every log and still gets a response.
    fn send_from(&self, progress: &mut Progress, max_bytes: usize, send: &mut impl FnMut(Body)) {
        if max_bytes == 0 {
            return send(self.append(progress, Vec::new()));
        }
        let previous = progress.next - 1;
        let entries = self.log.slice(progress.next, Index::MAX, max_bytes);
        let last = previous + entries.len() as u64;
        send(self.append(progress, entries));
        progress.sent(last, self.log.bytes(previous, last));
    }

    /// Builds the append of `entries`, which begin at `next`.
    fn append(&self, progress: &mut Progress, entries: Vec<Entry>) -> Body {
        let compares = !matches!(progress.state, State::Snapshot { .. });
        let previous = progress.next - 1;
        let (prev_index, prev_term) = match self.log.any_term(previous) {
            Some(term) if compares => (previous, term),
            _ => (0, 0),
        };
        let last = prev_index + entries.len() as u64;
        progress.sent_read_round = self.read_round;
        progress.sent_commit = progress.sent_commit.max(self.commit.min(last));
        Body::Append {
            prev_index,
            prev_term,
            entries,
            commit: self.commit,
            read_round: self.read_round,
            acknowledged: progress.matched,
        }
    }
}
