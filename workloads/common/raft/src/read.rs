//! ReadIndex: linearizable Raft reads without a log entry (Ongaro's thesis, section 6.4). The leader records its commit index,
//! confirms its leadership with a round of appends, and serves the read once that index is applied. Followers request a read
//! index from the leader and serve the read themselves.

use crate::io::{Effect, Refusal};
use crate::planted::planted;
use crate::readers::{ForwardedBatch, LeaderReads, Reader};
use crate::state::{Raft, RoleState, SendBarrier};
use crate::status::Ignored;
use crate::types::*;

/// Maximum number of pending reads. A follower's batch counts as one on the leader.
const MAX_PENDING_READS: usize = 100_000;

impl Raft {
    pub(crate) fn read(&mut self, correlation_id: CorrelationId) {
        match &mut self.role {
            RoleState::Leader(_) => self.read_as_leader(Reader::Local(correlation_id)),
            _ if self.leader.is_none() => self.refuse_read(correlation_id),
            _ if self.forwarded.arrived.len() >= MAX_PENDING_READS => {
                self.refuse_busy(correlation_id)
            }
            _ => self.forwarded.arrived.push(correlation_id),
        }
    }

    fn read_as_leader(&mut self, reader: Reader) {
        if planted!(ReadWithoutRound) {
            return self.answer_read(reader, Some(self.commit));
        }
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        if leader.reads.waiting() < MAX_PENDING_READS {
            return leader.reads.add(reader);
        }
        match reader {
            Reader::Local(correlation_id) => self.refuse_busy(correlation_id),
            Reader::Remote(..) => self.answer_read(reader, None),
        }
    }

    pub(crate) fn on_read_index(&mut self, from: MemberId, request_id: CorrelationId) {
        let reader = Reader::Remote(from, request_id);
        match self.role {
            RoleState::Leader(_) if self.configuration().contains(from) => {
                self.read_as_leader(reader)
            }
            RoleState::Leader(_) => self.ignore(Ignored::NotMember),
            _ => self.answer_read(reader, None),
        }
    }

    pub(crate) fn on_read_index_reply(&mut self, request_id: CorrelationId, index: Option<Index>) {
        let Some(batch) = self.forwarded.in_flight.remove(&request_id) else {
            return self.ignore(Ignored::Stale);
        };
        for correlation_id in batch.correlation_ids {
            match index {
                Some(index) => self.out.push(Effect::Read {
                    correlation_id,
                    index,
                }),
                None => self.refuse_read(correlation_id),
            }
        }
    }

    /// Completes the confirmed reads, then begins the next round. A round needs a committed entry of this term, because
    /// until then the leader's commit index may be out of date (thesis, section 6.4).
    pub(crate) fn flush_reads(&mut self) {
        self.confirm_reads();
        let mut may_begin = self.is_ready();
        if planted!(ReadBeforeFirstCommit) {
            may_begin = true;
        }
        let commit = self.commit;
        if let RoleState::Leader(leader) = &mut self.role
            && may_begin
            && leader.reads.begin(commit)
        {
            // A single voter is its own quorum.
            self.confirm_reads();
        }
        self.forward_reads();
    }

    fn confirm_reads(&mut self) {
        let me = self.config.id;
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        if leader.reads.in_flight.is_empty() {
            return;
        }
        let (read_round, progress) = (leader.reads.read_round, &leader.progress);
        let echoed = |id| {
            if id == me {
                read_round
            } else {
                progress
                    .get(&id)
                    .map_or(0, |progress| progress.acked_read_round)
            }
        };
        let confirmed = self
            .configurations
            .current()
            .quorum_value(echoed)
            .unwrap_or(0);
        let confirmed_reads: Vec<(Reader, Index)> = leader.reads.confirm(confirmed).collect();
        for (reader, index) in confirmed_reads {
            self.answer_read(reader, Some(index));
        }
    }

    fn forward_reads(&mut self) {
        if self.forwarded.arrived.is_empty() {
            return;
        }
        let correlation_ids = std::mem::take(&mut self.forwarded.arrived);
        let Some(leader) = self.leader.filter(|leader| *leader != self.config.id) else {
            return correlation_ids
                .into_iter()
                .for_each(|correlation_id| self.refuse_read(correlation_id));
        };
        let request_id = self.forwarded.next_request_id;
        self.forwarded.next_request_id += 1;
        let deadline = self.now + self.config.election_timeout;
        self.forwarded.in_flight.insert(
            request_id,
            ForwardedBatch {
                correlation_ids,
                deadline,
            },
        );
        self.send(
            leader,
            Body::ReadIndex {
                correlation_id: request_id,
            },
        );
    }

    fn answer_read(&mut self, reader: Reader, index: Option<Index>) {
        match (reader, index) {
            (Reader::Local(correlation_id), Some(index)) => self.out.push(Effect::Read {
                correlation_id,
                index,
            }),
            (Reader::Local(correlation_id), None) => self.refuse_read(correlation_id),
            (Reader::Remote(from, correlation_id), index) => {
                let message = Message {
                    term: self.vote.term,
                    body: Body::ReadIndexReply {
                        correlation_id,
                        index,
                    },
                };
                self.send_message(from, message, SendBarrier::None);
            }
        }
    }

    fn refuse_read(&mut self, correlation_id: CorrelationId) {
        let reason = Refusal::NotLeader(self.leader);
        self.out.push(Effect::Refused {
            correlation_id,
            reason,
        });
    }

    fn refuse_busy(&mut self, correlation_id: CorrelationId) {
        let reason = Refusal::Busy(MAX_PENDING_READS * size_of::<Reader>());
        self.out.push(Effect::Refused {
            correlation_id,
            reason,
        });
    }

    /// Fails the pending reads of a leader that steps down.
    pub(crate) fn refuse_reads(&mut self, reads: LeaderReads) {
        let LeaderReads {
            arrived,
            in_flight: under_way,
            ..
        } = reads;
        let readers = under_way
            .into_iter()
            .flat_map(|read_round| read_round.readers)
            .chain(arrived);
        for reader in readers.collect::<Vec<_>>() {
            self.answer_read(reader, None);
        }
    }

    /// Fails the forwarded reads after a leader change.
    pub(crate) fn refuse_forwarded_reads(&mut self) {
        for correlation_id in self.forwarded.take_all() {
            self.refuse_read(correlation_id);
        }
    }

    /// Fails the forwarded reads that timed out, because the request or response may be lost.
    pub(crate) fn refuse_late_reads(&mut self) {
        for correlation_id in self.forwarded.take_late(self.now) {
            self.refuse_read(correlation_id);
        }
    }
}
