//! The key-value clients of the Raft simulation. They read and write at any member, retry within sessions, and check every reply
//! against a reference model.

use bytes::Bytes;
use fastrand::Rng;
use quorate_multi_raft_core::{Outcome, Refused, Reply, Request, Write, read_state};
use quorate_raft::{CorrelationId, Index, Role};
use quorate_raft_cluster_core::{
    Command, CommandResponse, Condition, Expect, Operation, Verdict, View,
};

use super::state::{Client, Op, Session};
use crate::harness::{DataShape, GROUP, Phase, draw_size};
use crate::queue::{Time, ms};
use crate::raft::counters::Reached;
use crate::raft::parameters::{ELECTION_MS, MAX_CLOCK_SPEED};
use crate::raft::state::{Event, PendingRequest, Requester, World};

fn key(shape: DataShape, rng: &mut Rng) -> Bytes {
    Bytes::from(format!("k{}", shape.pick(5, rng)))
}

impl World {
    pub(in crate::raft) fn client_step(&mut self, number: usize) {
        if self.kind.clients[number].correlation_id.is_some() {
            return;
        }
        if self.kind.clients[number].op.is_none() {
            if self.phase >= Phase::Draining {
                return;
            }
            let op = self.choose(number);
            self.kind.clients[number].op = Some(op);
        }
        self.attempt(number);
    }

    fn choose(&mut self, number: usize) -> Op {
        let unique_id = self.next_id();
        let short = self.kind.parameters.short_sessions;
        let floor = self.kind.model.floor();
        let (even, shape) = (self.kind.parameters.even_values, self.shape);
        let (client, rng) = (&mut self.kind.clients[number], &mut self.rng);
        let Some(session) = client.session else {
            if rng.u8(..3) > 0 {
                return Op::Open {
                    // Unique lifetimes let the checker tell the open requests apart.
                    lifetime_ms: if short {
                        rng.u64(20..400)
                    } else {
                        60_000 + unique_id
                    },
                };
            }
            // The session table may be full.
            if rng.bool() {
                return Op::Write {
                    command: command(client, unique_id, even, shape, rng),
                    session: None,
                    maybe: false,
                };
            }
            return Op::Read {
                key: key(shape, rng),
                floor,
            };
        };
        let choice = match (client.reads_done, client.writes_done) {
            // The liveness checks wait for one operation of each type.
            (0, 1..) => 0,
            (1.., 0) => u8::MAX,
            _ => rng.u8(..20),
        };
        match choice {
            0..=5 => Op::Read {
                key: key(shape, rng),
                floor,
            },
            6..=8 => Op::Stale {
                key: key(shape, rng),
            },
            9..=10 => Op::Write {
                command: command(client, unique_id, even, shape, rng),
                session: None,
                maybe: false,
            },
            11 if rng.u8(..4) == 0 => Op::Close {
                session: session.id,
            },
            _ => {
                let command = command(client, unique_id, even, shape, rng);
                client.session = Some(Session {
                    next: session.next + 1,
                    ..session
                });
                Op::Write {
                    command,
                    session: Some((session.id, session.next)),
                    maybe: false,
                }
            }
        }
    }

    fn attempt(&mut self, number: usize) {
        let now = self.now();
        let slot = self.some_slot();
        let Some(op) = self.kind.clients[number].op.clone() else {
            return;
        };
        if self.nodes[slot].process.is_none() {
            // The connection is refused.
            let delay = ms(self.rng.u64(1..10));
            return self.after(delay, Event::Client { client: number });
        }
        let request = match &op {
            Op::Read { .. } => Request::Read,
            Op::Stale { .. } => Request::StaleRead,
            Op::Write {
                command, session, ..
            } => Request::Write(Write {
                session: *session,
                command: command.clone(),
            }),
            Op::Open { lifetime_ms } => Request::OpenSession {
                lifetime_ms: *lifetime_ms,
            },
            Op::Close { session } => Request::CloseSession { session: *session },
        };
        let correlation_id = self.send_request(
            slot,
            Requester::Client {
                client: number,
                op,
                since: now,
            },
            request,
        );
        self.kind.clients[number].correlation_id = Some(correlation_id);
        let timeout = ms(self.rng.u64(50..900));
        self.after(
            timeout,
            Event::ClientTimeout {
                client: number,
                correlation_id,
            },
        );
    }

    /// Picks a node that should be a member, or occasionally any node.
    fn some_slot(&mut self) -> usize {
        let nth = self.rng.usize(..self.kind.admin.wanted.len());
        let wanted = self
            .kind
            .admin
            .wanted
            .iter()
            .nth(nth)
            .copied()
            .filter(|_| self.rng.u8(..10) > 0);
        wanted.unwrap_or_else(|| self.rng.usize(..self.nodes.len()))
    }

    /// Sends a request to a member.
    pub(in crate::raft) fn send_request(
        &mut self,
        slot: usize,
        requester: Requester,
        request: Request,
    ) -> CorrelationId {
        let correlation_id = self.next_id();
        let pending = PendingRequest {
            requester,
            slot,
            committed: self.kind.safety.committed(),
        };
        self.kind.pending_requests.insert(correlation_id, pending);
        self.kind.attempts.record_request(correlation_id, &request);
        self.group_request(slot, correlation_id, request);
        correlation_id
    }

    /// Fault: the leader gets many new keys at once. Half of the time it is partitioned first, so that its log diverges.
    pub(in crate::raft) fn write_burst(&mut self, _: usize) {
        let Some(leader) = self.group_leader() else {
            return;
        };
        self.counters.add("write bursts");
        if self.rng.bool() {
            self.partition(leader);
        }
        let max_writes = if self.shape.is_large { 128 } else { 7 };
        for _ in 0..draw_size(&mut self.rng, max_writes) {
            self.write_new_key();
        }
    }

    /// Fault: writes follow each other so closely that commit notices wait for the next append.
    pub(in crate::raft) fn write_steadily(&mut self, _: usize) {
        for number in 0..24 {
            self.after(ms(5 * number), Event::Write);
        }
    }

    pub(in crate::raft) fn write_new_key(&mut self) {
        let Some(leader) = self.group_leader() else {
            return;
        };
        let key = Bytes::from(format!("burst-{}", self.next_id()));
        let put = Operation::Put {
            ttl: None,
            value: key.clone(),
            key,
        };
        let write = Write {
            session: None,
            command: Command::single(Vec::new(), put).encode(),
        };
        self.send_request(leader, Requester::Burst, Request::Write(write));
    }

    /// Fault: a recent session write arrives again, or another command with its sequence number.
    pub(in crate::raft) fn replay_write(&mut self, slot: usize) {
        let unique_id = self.next_id();
        let client = &self.kind.clients[self.rng.usize(..self.kind.clients.len())];
        let recent = self
            .rng
            .choice(client.answered.iter().rev().take(2))
            .cloned();
        let Some((sequence, mut sent)) = recent.filter(|_| self.nodes[slot].process.is_some())
        else {
            return;
        };
        if self.rng.bool() {
            sent = command(client, unique_id, true, self.shape, &mut self.rng);
            self.kind.model.refuse(sent.clone());
        }
        self.counters.hit(Reached::Replayed);
        let write = Write {
            session: Some(sequence),
            command: sent.clone(),
        };
        self.send_request(slot, Requester::Replay(sent), Request::Write(write));
    }

    fn next_id(&mut self) -> u64 {
        self.kind.last_id += 1;
        self.kind.last_id
    }

    /// Times out a request, whose outcome is then unknown.
    pub(in crate::raft) fn on_client_timeout(
        &mut self,
        number: usize,
        correlation_id: CorrelationId,
    ) {
        if self.kind.clients[number].correlation_id == Some(correlation_id) {
            self.kind.clients[number].correlation_id = None;
            self.unknown(number);
        }
    }

    fn unknown(&mut self, number: usize) {
        self.counters.hit(Reached::Unknown);
        match &mut self.kind.clients[number].op {
            Some(Op::Write {
                session: Some(_),
                maybe,
                ..
            }) => *maybe = true,
            Some(Op::Write { session: None, .. }) => return self.finish(number),
            _ => {}
        }
        self.retry_later(number);
    }

    fn retry_later(&mut self, number: usize) {
        let delay = ms(self.rng.u64(1..30));
        self.after(delay, Event::Client { client: number });
    }

    fn finish(&mut self, number: usize) {
        self.kind.clients[number].op = None;
        let delay = self.rng.u64(..2 * self.kind.parameters.think_time);
        self.after(delay, Event::Client { client: number });
    }

    pub(in crate::raft) fn on_client_reply(
        &mut self,
        number: usize,
        correlation_id: CorrelationId,
        slot: usize,
        op: &Op,
        since: Time,
        reply: Reply,
    ) {
        let current = self.kind.clients[number].correlation_id == Some(correlation_id);
        if current {
            self.kind.clients[number].correlation_id = None;
        }
        match (op, reply) {
            (Op::Write { command, .. }, Reply::Outcome { index, outcome }) => {
                self.write_answered(number, slot, op, command, index, outcome, since, current);
            }
            // The client has timed out, so it ignores other replies.
            _ if !current => {}
            (_, Reply::Unknown) => self.unknown(number),
            (op, Reply::Refused(why)) => self.refused(number, op, &why),
            (Op::Read { key, floor }, Reply::Ready) => self.read(number, slot, key, *floor, true),
            (Op::Stale { key }, Reply::Stale { sent }) => {
                if let Some(sent) = sent {
                    self.counters.hit(Reached::StaleRead);
                    let sent_at = self.nodes[slot].clock.time_of(sent).saturating_sub(1);
                    let floor = self.kind.model.floor_at(sent_at);
                    self.read(number, slot, key, floor, false);
                } else {
                    self.finish(number);
                }
            }
            (
                Op::Open { .. },
                Reply::Outcome {
                    outcome:
                        Outcome::Opened {
                            session,
                            lifetime_ms,
                        },
                    ..
                },
            ) => {
                self.kind.clients[number].session = Some(Session {
                    id: session,
                    next: 1,
                    lifetime_ms,
                    renewed: since,
                });
                self.finish(number);
            }
            (
                Op::Open { .. },
                Reply::Outcome {
                    outcome: Outcome::SessionsFull,
                    ..
                },
            ) => self.finish(number),
            (
                Op::Close { .. },
                Reply::Outcome {
                    outcome: Outcome::Closed | Outcome::SessionGone,
                    ..
                },
            ) => {
                self.kind.clients[number].session = None;
                self.finish(number);
            }
            (op, reply) => panic!("{reply:?} is not a valid reply to {op:?}"),
        }
    }

    #[expect(
        clippy::too_many_arguments,
        reason = "a reply with the full context of its request"
    )]
    fn write_answered(
        &mut self,
        number: usize,
        slot: usize,
        op: &Op,
        command: &Bytes,
        index: Index,
        outcome: Outcome,
        since: Time,
        current: bool,
    ) {
        match outcome {
            Outcome::Response(response) => {
                self.note_written(slot);
                if self.kind.model.on_response(command, index, &response) {
                    self.counters.hit(Reached::RetryAnswered);
                }
                let Ok((revision, verdict)) = CommandResponse::from_bytes(&response) else {
                    panic!("the answer cannot be read")
                };
                if matches!(verdict, Verdict::Failed(_)) {
                    self.counters.hit(Reached::ConditionFailed);
                }
                let client = &mut self.kind.clients[number];
                client.revision = client.revision.max(revision);
                if current {
                    client.writes_done += 1;
                    if let (
                        Some(session),
                        Op::Write {
                            session: Some(sequence),
                            ..
                        },
                    ) = (&mut client.session, op)
                    {
                        session.renewed = session.renewed.max(since);
                        client.answered.push((*sequence, command.clone()));
                    }
                    self.finish(number);
                }
            }
            Outcome::SessionGone if current => {
                self.session_gone(number);
                self.counters.hit(Reached::SessionExpired);
                if let Op::Write { maybe: false, .. } = op {
                    self.kind.model.refuse(command.clone());
                }
                self.kind.clients[number].session = None;
                self.finish(number);
            }
            // An attempt that timed out may arrive after the session ended, or after later writes.
            Outcome::SessionGone => {}
            Outcome::SequenceTooLow { .. } if !current => {}
            outcome => panic!("{outcome:?} is not a valid outcome of {op:?}"),
        }
    }

    /// Checks that a session did not expire early.
    fn session_gone(&self, number: usize) {
        let Some(session) = self.kind.clients[number].session else {
            return;
        };
        let idle_ms = (self.now() - session.renewed).div_ceil(1000);
        // A leader's clock may be a little fast, and a jump of it counts for an election timeout at most.
        let jumped = self.kind.nemesis.jumps_since(session.renewed) * ELECTION_MS;
        let min = (session.lifetime_ms * 1000 / MAX_CLOCK_SPEED).saturating_sub(jumped);
        assert!(
            idle_ms >= min,
            "sessions: {} expired after {idle_ms} ms of {}",
            session.id,
            session.lifetime_ms
        );
    }

    fn note_written(&mut self, slot: usize) {
        self.counters.hit(Reached::Written);
        if !self.leads(slot) {
            self.counters.hit(Reached::Forwarded);
        }
    }

    pub(in crate::raft) fn leads(&self, slot: usize) -> bool {
        self.raft(slot)
            .is_some_and(|raft| raft.role() == Role::Leader)
    }

    fn refused(&mut self, number: usize, op: &Op, why: &Refused) {
        self.counters.hit(Reached::Refused);
        if *why == Refused::ReadOnly {
            self.counters.hit(Reached::ReadOnly);
        }
        if let Op::Write {
            command,
            session,
            maybe: false,
        } = op
            && (session.is_none() || self.rng.u8(..3) == 0)
        {
            self.kind.model.refuse(command.clone());
            if let (Some(session), Some((_, number_used))) =
                (&mut self.kind.clients[number].session, session)
            {
                // A refused write does not consume its sequence number.
                session.next = *number_used;
            }
            return self.finish(number);
        }
        self.retry_later(number);
    }

    fn read(&mut self, number: usize, slot: usize, key: &Bytes, floor: Index, linearizable: bool) {
        let found = match read_state(&self.nodes[slot].disk.raft.store, GROUP) {
            Ok(Some(state)) => {
                let view = View::new(state.as_ref(), GROUP);
                view.revision()
                    .and_then(|revision| Ok((revision, view.get(key)?)))
            }
            Ok(None) if linearizable => {
                panic!("a member serves reads while a snapshot is being installed")
            }
            Ok(None) => return self.finish(number),
            Err(error) => Err(error),
        };
        let Ok((revision, record)) = found else {
            assert!(self.kind.volumes[slot].damaged, "a read failed: {found:?}");
            return self.retry_later(number);
        };
        self.kind.model.read(
            floor,
            key,
            revision,
            record.map(|record| (record.mod_revision, record.value)),
        );
        let client = &mut self.kind.clients[number];
        client.revision = client.revision.max(revision);
        if linearizable {
            client.reads_done += 1;
            let leads = self.leads(slot);
            self.counters.hit(if leads {
                Reached::ReadByLeader
            } else {
                Reached::ReadByFollower
            });
        }
        self.finish(number);
    }
}

/// Builds a unique command. With `even`, values are padded to about the same length.
fn command(client: &Client, unique_id: u64, even: bool, shape: DataShape, rng: &mut Rng) -> Bytes {
    let rest = "x".repeat(if even { 20 } else { rng.usize(..40) });
    let value = Bytes::from(format!("{}-{unique_id}-{rest}", client.number));
    let put = key(shape, rng);
    let mut command = Command::single(
        Vec::new(),
        Operation::Put {
            ttl: None,
            key: put.clone(),
            value,
        },
    );
    let delete = key(shape, rng);
    if rng.u8(..4) == 0 && delete != put {
        command.operations.push(Operation::Delete { key: delete });
    }
    if rng.u8(..4) == 0 {
        let expect = match rng.u8(..3) {
            0 => Expect::Missing,
            1 => Expect::Exists,
            _ => Expect::Revision(client.revision),
        };
        command.conditions.push(Condition {
            key: key(shape, rng),
            expect,
        });
    }
    command.encode()
}
