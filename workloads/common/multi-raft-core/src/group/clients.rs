//! Handles client and admin requests to one Raft group, and commands forwarded by followers.

use bytes::Bytes;
use quorate_raft::{Change, CorrelationId, Index, Input as CoreInput, MemberId, Role};

use super::Group;
use crate::command::{Body, Command};
use crate::machine::check_command;
use crate::message::PeerBody;
use crate::pending_requests::{ForwardCopy, Kind, Origin};
use crate::planted::planted;
use crate::request::{Refused, Reply, Request};
use crate::step_context::{Shared, StepContext};

impl Group {
    /// Handles a request. [`Request::Bootstrap`] and [`Request::Quarantine`] are handled earlier, for all groups.
    pub(crate) fn request(
        &mut self,
        correlation_id: CorrelationId,
        request: Request,
        ctx: &mut StepContext<'_>,
    ) {
        if self.is_uninitialized() || (self.is_data && self.self_removed) {
            return ctx.reply(correlation_id, Reply::Refused(Refused::NoGroup(ctx.group)));
        }
        self.wake(ctx);
        if self.self_removed {
            let why = "this member was removed from the group".to_owned();
            return ctx.reply(correlation_id, Reply::Refused(Refused::OutOfService(why)));
        }
        let max_sessions = ctx.shared.config.max_sessions;
        let taken = match request {
            Request::Write(write) => self.command(correlation_id, Body::write(write, 0), ctx),
            Request::VersionedWrite { level, write } => {
                self.command(correlation_id, Body::write(write, level), ctx)
            }
            Request::RaiseLevel { level } => {
                self.command(correlation_id, Body::RaiseLevel(level), ctx)
            }
            Request::OpenSession { lifetime_ms } => {
                let body = Body::Open {
                    lifetime_ms,
                    max_sessions,
                };
                self.command(correlation_id, body, ctx)
            }
            Request::CloseSession { session } => {
                self.command(correlation_id, Body::Close { session }, ctx)
            }
            Request::Read => self.read(correlation_id, ctx),
            Request::StaleRead => {
                let sent = self.reads.stale(ctx.shared, ctx.now);
                ctx.reply(correlation_id, Reply::Stale { sent });
                Ok(())
            }
            Request::Change { expected, change } => {
                self.change(correlation_id, expected, change, ctx)
            }
            Request::Transfer { to } => self
                .admit(Origin::Client(correlation_id), Kind::Transfer, 0, ctx)
                .map(|request_id| {
                    let to = to.or_else(|| Some(self.best_transferee(ctx)?.1));
                    self.step_raft(
                        CoreInput::Transfer {
                            correlation_id: request_id,
                            to,
                        },
                        ctx,
                    );
                }),
            Request::Snapshot => ctx.shared.admit(0).map(|()| {
                self.awaiting_flush.push(correlation_id);
                self.compaction.request(0);
            }),
            Request::Destroy { removed_at } => {
                self.request_destroy(correlation_id, removed_at, ctx)
            }
            // The group already exists.
            Request::Bootstrap { .. } => {
                ctx.reply(correlation_id, Reply::Done);
                Ok(())
            }
            Request::ForceQuorum { .. } => unreachable!("it is handled for all groups"),
            Request::CutLog { .. } => Err(Refused::OutOfService("the log is not damaged".into())),
            Request::Quarantine { .. } => {
                Err(Refused::Quarantine("this member is not damaged".into()))
            }
        };
        if let Err(refused) = taken {
            ctx.reply(correlation_id, Reply::Refused(refused));
        }
    }

    /// Proposes a local client's command if this member leads, and otherwise forwards it to the leader, once.
    fn command(
        &mut self,
        correlation_id: CorrelationId,
        body: Body,
        ctx: &mut StepContext<'_>,
    ) -> Result<(), Refused> {
        let body = self.checked(body, ctx)?;
        if self.raft.role() == Role::Leader {
            return self.propose(Origin::Client(correlation_id), body, ctx);
        }
        let command = Command {
            leader_time_ms: 0,
            body,
        }
        .encode();
        let leader = self.raft.leader().ok_or_else(|| self.no_leader())?;
        let request_id = self.admit(
            Origin::Client(correlation_id),
            Kind::Command,
            command.len(),
            ctx,
        )?;
        self.requests.forwarded(request_id, leader);
        self.forward(leader, request_id, command, ctx);
        Ok(())
    }

    pub(super) fn forward(
        &self,
        leader: MemberId,
        id: u64,
        command: Bytes,
        ctx: &mut StepContext<'_>,
    ) {
        let term = self.raft.term();
        if planted!(ForwardResent) {
            let again = PeerBody::Forward {
                term,
                id: ctx.shared.next_request_id(),
                command: command.clone(),
            };
            self.send(leader, again, None, ctx);
        }
        self.send(leader, PeerBody::Forward { term, id, command }, None, ctx);
    }

    /// Handles a forwarded command. The reply must be true for every duplicate of the message, so only the leader of
    /// `term` accepts it, and only the first copy. A member that may have been that leader before a restart can only reply
    /// `Unknown`.
    pub(super) fn on_forward(
        &mut self,
        from: MemberId,
        term: u64,
        id: u64,
        command: Bytes,
        ctx: &mut StepContext<'_>,
    ) {
        let is_leader = self.raft.role() == Role::Leader && self.raft.term() == term;
        let reply = match self.forward_dedup.classify(is_leader, term, from, id) {
            ForwardCopy::First => match self.accept_forwarded(from, is_leader, id, command, ctx) {
                Ok(()) => return,
                Err(refused) => Reply::Refused(refused),
            },
            ForwardCopy::Duplicate => return,
            ForwardCopy::Unknown => Reply::Unknown,
        };
        self.send_replies([(Origin::Member { from, id }, reply)], ctx);
    }

    fn accept_forwarded(
        &mut self,
        from: MemberId,
        is_leader: bool,
        id: u64,
        command: Bytes,
        ctx: &mut StepContext<'_>,
    ) -> Result<(), Refused> {
        if !is_leader || !super::is_member(self.raft.configuration(), from) {
            return Err(self.no_leader());
        }
        // An undecodable entry in the log would stop every member.
        let command = Command::decode(command).map_err(|error| {
            Refused::OutOfService(format!("the forwarded command cannot be decoded: {error}"))
        })?;
        let body = self.checked(command.body, ctx)?;
        self.propose(Origin::Member { from, id }, body, ctx)
    }

    /// Has the state machine validate a write, and records the required feature level in the command.
    fn checked(&self, mut body: Body, ctx: &StepContext<'_>) -> Result<Body, Refused> {
        let (needed, level) = (ctx.shared.min_level, self.level);
        if matches!(body, Body::Write { .. }) && level < needed {
            return Err(Refused::TooNew { needed, level });
        }
        if let Body::Write { command, level, .. } = &mut body
            && let Some(machine) = &ctx.shared.machine
        {
            *level = check_command(&**machine, command, self.level)?.max(*level);
        }
        Ok(body)
    }

    /// Whether this member and a quorum are above the reserve. Every member must store the log.
    pub(crate) fn has_space(&self, shared: &Shared) -> bool {
        let has_room = |id| id == shared.id || !shared.health.is_peer_full(id);
        !shared.health.is_full() && self.raft.configuration().is_quorum(has_room)
    }

    fn check_free_space(&self, body: &Body, ctx: &StepContext<'_>) -> Result<(), Refused> {
        if self.has_space(ctx.shared) {
            return Ok(());
        }
        match (body, &ctx.shared.machine) {
            (Body::Write { command, .. }, Some(machine)) if !machine.needs_space(command) => Ok(()),
            // A delete may need a session, and their number is limited.
            (Body::Open { .. } | Body::Close { .. }, _) => Ok(()),
            _ => Err(Refused::ReadOnly),
        }
    }

    /// Refuses commands above the group's feature level, even if this build supports them, because every member must
    /// apply them. A raise is limited to the level of this build.
    fn check_level(&self, body: &Body, ctx: &StepContext<'_>) -> Result<(), Refused> {
        let known = ctx.shared.config.feature_level;
        let (needed, level) = match body {
            Body::Write { level, .. } => (*level, self.level),
            Body::RaiseLevel(level) => (*level, known),
            Body::Open { .. } | Body::Close { .. } | Body::Rebuilt => return Ok(()),
        };
        match needed <= level {
            true => Ok(()),
            false => Err(Refused::TooNew { needed, level }),
        }
    }

    /// Proposes a command, stamped with this leader's time regardless of which member received it.
    fn propose(
        &mut self,
        origin: Origin,
        body: Body,
        ctx: &mut StepContext<'_>,
    ) -> Result<(), Refused> {
        self.check_free_space(&body, ctx)?;
        self.check_level(&body, ctx)?;
        let command = Command {
            leader_time_ms: self.leader_time_ms(ctx),
            body,
        }
        .encode();
        let correlation_id = self.admit(origin, Kind::Command, command.len(), ctx)?;
        self.step_raft(
            CoreInput::Propose {
                correlation_id,
                command,
            },
            ctx,
        );
        Ok(())
    }

    pub(super) fn leader_time_ms(&self, ctx: &StepContext<'_>) -> u64 {
        let leader_time = if planted!(SessionsByOwnClock) {
            ctx.now
        } else {
            self.raft.leader_time(ctx.now).unwrap_or_default()
        };
        u64::try_from(leader_time.as_millis()).unwrap_or(u64::MAX)
    }

    fn read(
        &mut self,
        correlation_id: CorrelationId,
        ctx: &mut StepContext<'_>,
    ) -> Result<(), Refused> {
        ctx.shared.admit(0)?;
        self.reads.enqueue(ctx.shared, ctx.now, correlation_id);
        Ok(())
    }

    pub(super) fn release_reads(&mut self, ctx: &mut StepContext<'_>) {
        if self.level < ctx.shared.min_level {
            return;
        }
        for correlation_id in self.reads.release(self.raft.applied()) {
            ctx.shared.release(0);
            ctx.reply(correlation_id, Reply::Ready);
        }
    }

    fn change(
        &mut self,
        correlation_id: CorrelationId,
        expected: Index,
        change: Change,
        ctx: &mut StepContext<'_>,
    ) -> Result<(), Refused> {
        if let Change::AddLearner(id, member_address) = &change
            && self.removed.contains(id)
        {
            // A member removed before it learned the configuration contacts no peer, so it has not been notified yet.
            ctx.send(*id, member_address.clone(), PeerBody::RemovalNotice, None);
            return Err(Refused::Removed(*id));
        }
        let correlation_id = self.admit(Origin::Client(correlation_id), Kind::Change, 0, ctx)?;
        self.step_raft(
            CoreInput::Change {
                correlation_id,
                expected,
                change,
            },
            ctx,
        );
        Ok(())
    }

    fn admit(
        &mut self,
        origin: Origin,
        kind: Kind,
        bytes: usize,
        ctx: &mut StepContext<'_>,
    ) -> Result<u64, Refused> {
        self.requests
            .admit(ctx.shared, ctx.now, origin, kind, bytes)
    }
}
