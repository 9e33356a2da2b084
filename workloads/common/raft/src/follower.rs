//! Raft log replication on the follower: appends, acknowledgements and snapshot installation (Raft paper, section 5.3).

use crate::io::{Effect, LogStart};
use crate::planted::planted;
use crate::state::{Ack, MAX_INDEX_OR_TERM, Raft, RoleState, SendBarrier};
use crate::status::Ignored;
use crate::types::*;

/// The body of an AppendEntries request.
pub(crate) struct Append {
    pub(crate) prev: Position,
    pub(crate) entries: Vec<Entry>,
    pub(crate) commit: Index,
    pub(crate) read_round: u64,
    /// The leader's match index for this member.
    pub(crate) acknowledged: Index,
}

impl Append {
    /// Whether indexes are consecutive and terms are monotonic and at most the leader's. Only a faulty sender fails this.
    fn is_well_formed(&self, leader_term: Term) -> bool {
        let mut last = self.prev;
        let in_order = self.entries.iter().all(|entry| {
            let follows =
                entry.index == last.index + 1 && entry.term >= last.term && entry.term > 0;
            last = Position {
                index: entry.index,
                term: entry.term,
            };
            follows
        });
        in_order && last.term <= leader_term && (self.prev.index == 0) == (self.prev.term == 0)
    }
}

impl Raft {
    /// Handles an append or heartbeat of the current term.
    pub(crate) fn on_append(&mut self, from: MemberId, append: Append) {
        let two_leaders = self.leader.is_some_and(|leader| leader != from);
        if two_leaders || !append.is_well_formed(self.vote.term) {
            return self.ignore(Ignored::Impossible);
        }
        if !matches!(self.role, RoleState::Follower) || self.leader.is_none() {
            self.become_follower(self.vote.term, Some(from));
        }
        self.leader_heard = self.now;
        self.leader_commit = append.commit;
        self.deferred_campaigns = 0;
        self.clock_on_append(from);
        self.reset_election_timer();
        let (commit, read_round, is_heartbeat) =
            (append.commit, append.read_round, append.entries.is_empty());
        let acknowledged = append.acknowledged;
        match self.try_append(append) {
            Ok(matched) => {
                self.set_commit(self.commit.max(commit.min(matched)));
                // A heartbeat is acknowledged at once with the durable index. Entries that are still being written have
                // their own pending acknowledgement.
                let matched = if is_heartbeat {
                    matched.min(self.disk.durable())
                } else {
                    matched
                };
                self.acknowledge(from, matched, read_round, is_heartbeat);
            }
            // Acknowledged entries were durable and cannot change within a term (log matching), so the disk lost them.
            Err(Some(conflict)) if conflict.rejected <= acknowledged => {
                self.out.push(Effect::LostAckedEntry {
                    index: conflict.rejected,
                });
            }
            Err(Some(conflict)) => {
                self.send(
                    from,
                    Body::AppendReply {
                        result: Err(conflict),
                        read_round,
                    },
                );
            }
            Err(None) => self.ignore(Ignored::Impossible),
        }
    }

    /// Appends the leader's entries, truncating a conflicting suffix. Returns the match index or the conflict. `Err(None)`
    /// means that the append would overwrite committed entries, which a correct leader never does.
    fn try_append(&mut self, append: Append) -> Result<Index, Option<Conflict>> {
        let Append {
            prev, mut entries, ..
        } = append;
        let last = prev.index + entries.len() as u64;
        // Committed entries match every later leader's log (leader completeness), and may already be compacted.
        if last <= self.commit {
            return Ok(self.commit);
        }
        // Backpressure: drop the entries. The leader's window fills up, and a later heartbeat finds where to resume.
        let mut is_full = self.is_full();
        if planted!(UnappliedUnbounded) {
            is_full = false;
        }
        if is_full {
            return Ok(self.commit);
        }
        let mut conflicts =
            prev.index >= self.commit && self.log.term(prev.index) != Some(prev.term);
        if planted!(NoPrevTermCheck) && prev.index <= self.log.last_index() {
            conflicts = false;
        }
        if conflicts {
            return Err(Some(self.conflict(prev)));
        }
        if planted!(AppendTruncatesAlways)
            && (self.commit..self.log.last_index()).contains(&prev.index)
        {
            self.truncate(prev.index + 1);
        }
        // Keep matching entries and their suffix, because a delayed append must not remove acknowledged entries.
        let held = |entry: &Entry| match self.log.term(entry.index) {
            Some(term) => term == entry.term,
            None => entry.index < self.log.start().index,
        };
        let fresh = entries.split_off(entries.iter().take_while(|entry| held(entry)).count());
        if let Some(first) = fresh.first() {
            if first.index <= self.commit {
                return Err(None);
            }
            if first.index <= self.log.last_index() {
                self.truncate(first.index);
            }
        }
        for entry in fresh {
            if let Payload::Configuration(configuration) = &entry.payload {
                self.configurations.push(entry.index, configuration.clone());
            }
            self.clock_on_entry(&entry.payload);
            self.log.push(entry);
        }
        Ok(last)
    }

    /// Drops every entry from `from` on, and the configurations among them.
    fn truncate(&mut self, from: Index) {
        assert!(from > self.commit, "what is committed is never truncated");
        assert!(
            !matches!(self.role, RoleState::Leader(_)),
            "a leader only appends"
        );
        self.log.truncate(from);
        self.disk.truncated(from - 1);
        self.configurations.truncate(from);
    }

    /// Builds a conflict hint, so that the leader need not probe one entry at a time.
    fn conflict(&self, prev: Position) -> Conflict {
        let hint_index = self
            .log
            .find_conflict_by_term(prev.index.saturating_sub(1), prev.term);
        let hint_term = self.log.term(hint_index).unwrap_or(0);
        Conflict {
            rejected: prev.index,
            hint_index,
            hint_term,
        }
    }

    fn acknowledge(&mut self, to: MemberId, matched: Index, read_round: u64, prompt: bool) {
        match &mut self.ack {
            Some(ack) if ack.to == to => {
                ack.matched = ack.matched.max(matched);
                ack.read_round = ack.read_round.max(read_round);
                ack.prompt |= prompt;
            }
            _ => {
                self.ack = Some(Ack {
                    to,
                    matched,
                    read_round,
                    prompt,
                })
            }
        }
    }

    /// Sends the batch's acknowledgement. The entries and the term must be durable first. A member that forgot the term
    /// could help elect an older leader, and one that forgot the entries could lose committed data.
    pub(crate) fn flush_ack(&mut self) {
        let Some(Ack {
            to,
            matched,
            read_round,
            prompt,
        }) = self.ack.take()
        else {
            return;
        };
        let is_new_read_round = read_round > self.acked_read_round;
        self.acked_read_round = self.acked_read_round.max(read_round);
        let (durable, vote_is_durable) = (self.disk.durable(), self.disk.vote_is_durable());
        let reply = |matched| Body::AppendReply {
            result: Ok(matched),
            read_round,
        };
        let term = self.vote.term;
        let mut is_durable = matched <= durable && vote_is_durable;
        if planted!(AckBeforeSync) {
            is_durable = true;
        }
        if is_durable {
            return self.send_message(
                to,
                Message {
                    term,
                    body: reply(matched),
                },
                SendBarrier::None,
            );
        }
        // A slow disk delays only the match index. Heartbeat and ReadIndex responses go out at once.
        if (prompt || is_new_read_round) && vote_is_durable {
            self.send_message(
                to,
                Message {
                    term,
                    body: reply(durable.min(matched)),
                },
                SendBarrier::None,
            );
        }
        self.send_message(
            to,
            Message {
                term,
                body: reply(matched),
            },
            SendBarrier::AllWritten,
        );
    }

    /// Whether a snapshot is ahead of the applied state and consistent with the committed log. Check this before
    /// accepting an offer and again before installing.
    pub fn wants_snapshot(&self, snapshot: &SnapshotMeta) -> bool {
        let can_be = (1..=MAX_INDEX_OR_TERM).contains(&snapshot.term)
            && snapshot.index <= MAX_INDEX_OR_TERM
            && snapshot.configuration_index <= snapshot.index;
        let agrees = self.log.term(snapshot.index) == Some(snapshot.term);
        can_be && snapshot.index > self.applied && (agrees || snapshot.index > self.commit)
    }

    /// Resets the log and indexes after a snapshot was installed.
    pub(crate) fn installed(&mut self, snapshot: &SnapshotMeta) {
        if snapshot.index <= self.applied {
            return;
        }
        assert!(
            self.wants_snapshot(snapshot),
            "a snapshot contradicts what is committed here"
        );
        if snapshot.term > self.vote.term {
            self.become_follower(snapshot.term, None);
        }
        let mut agrees = self.log.term(snapshot.index) == Some(snapshot.term);
        if planted!(InstallDropsSuffix) {
            agrees = false;
        }
        let start = Position {
            index: snapshot.index,
            term: snapshot.term,
        };
        let reset = LogStart {
            index: start.index,
            term: start.term,
            drop_suffix: !agrees,
        };
        if agrees {
            self.log.compact(snapshot.index);
        } else {
            if matches!(self.role, RoleState::Leader(_)) {
                self.become_follower(self.vote.term, None);
            }
            self.log.reset(start);
            self.configurations.forget_log();
            self.ack = None;
        }
        self.reset_leader_clock();
        self.disk.reset(reset);
        self.configurations.installed(snapshot);
        self.applied = snapshot.index;
        self.applying = self.applying.max(snapshot.index);
        self.set_commit(self.commit.max(snapshot.index));
        self.sync_members();
    }
}
