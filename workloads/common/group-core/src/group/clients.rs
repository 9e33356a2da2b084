//! Handles client and admin requests to one group, and commands forwarded by followers.

use bytes::Bytes;
use quorate_raft::{Change, Index, Input as CoreInput, MemberId, Role, Ticket};

use super::Group;
use crate::ask::{Refused, Reply, Request};
use crate::command::{Body, Command};
use crate::machine::check_command;
use crate::message::PeerBody;
use crate::planted::planted;
use crate::requests::{Copy, Kind, Origin};
use crate::round::Round;

impl Group {
    /// Handles a request. [`Request::Bootstrap`] and [`Request::Quarantine`] are handled earlier, for all groups.
    pub(crate) fn request(&mut self, ticket: Ticket, request: Request, round: &mut Round<'_>) {
        if self.gone {
            let why = "this member was removed from the group".to_owned();
            return round.reply(ticket, Reply::Refused(Refused::OutOfService(why)));
        }
        let max_sessions = round.shared.config.max_sessions;
        let taken = match request {
            Request::Write(write) => self.command(ticket, Body::write(write, 0), round),
            Request::NewWrite { level, write } => {
                self.command(ticket, Body::write(write, level), round)
            }
            Request::Raise { level } => self.command(ticket, Body::Raise(level), round),
            Request::OpenSession { lifetime_ms } => {
                let body = Body::Open {
                    lifetime_ms,
                    max_sessions,
                };
                self.command(ticket, body, round)
            }
            Request::CloseSession { session } => {
                self.command(ticket, Body::Close { session }, round)
            }
            Request::Read => self.read(ticket, round),
            Request::StaleRead => {
                let sent = self.reads.stale(round.shared, round.now);
                round.reply(ticket, Reply::Stale { sent });
                Ok(())
            }
            Request::Change { expected, change } => self.change(ticket, expected, change, round),
            Request::Transfer { to } => self
                .admit(Origin::Client(ticket), Kind::Transfer, 0, round)
                .map(|mark| {
                    let to = to.or_else(|| Some(self.successor(round)?.1));
                    self.core(CoreInput::Transfer { ticket: mark, to }, round);
                }),
            Request::Snapshot => round.shared.admit(0).map(|()| {
                self.flush_first.push(ticket);
                self.compaction.ask(0);
            }),
            // The group already exists.
            Request::Bootstrap { .. } => {
                round.reply(ticket, Reply::Done);
                Ok(())
            }
            Request::SetAside { .. } => Err(Refused::SetAside("this member is not damaged".into())),
        };
        if let Err(refused) = taken {
            round.reply(ticket, Reply::Refused(refused));
        }
    }

    /// Proposes a local client's command if this member leads, and otherwise forwards it to the leader, once.
    fn command(
        &mut self,
        ticket: Ticket,
        body: Body,
        round: &mut Round<'_>,
    ) -> Result<(), Refused> {
        let body = self.checked(body, round)?;
        if self.raft.role() == Role::Leader {
            self.check_room(round)?;
            return self.propose(Origin::Client(ticket), body, round);
        }
        let command = Command { led_ms: 0, body }.encode();
        let leader = self.raft.leader().ok_or_else(|| self.no_leader())?;
        let mark = self.admit(Origin::Client(ticket), Kind::Command, command.len(), round)?;
        self.requests.forwarded(mark, leader);
        self.forward(leader, mark, command, round);
        Ok(())
    }

    fn forward(&self, leader: MemberId, id: u64, command: Bytes, round: &mut Round<'_>) {
        let term = self.raft.term();
        if planted!(ForwardResent) {
            let again = PeerBody::Forward {
                term,
                id: round.shared.mark(),
                command: command.clone(),
            };
            self.send(leader, again, None, round);
        }
        self.send(leader, PeerBody::Forward { term, id, command }, None, round);
    }

    /// Handles a forwarded command. The reply must be true for every duplicate of the message, so only the leader of
    /// `term` accepts it, and only the first copy. A member that may have been that leader before a restart can only reply
    /// `Unknown`.
    pub(super) fn forwarded(
        &mut self,
        from: MemberId,
        term: u64,
        id: u64,
        command: Bytes,
        round: &mut Round<'_>,
    ) {
        let leads = self.raft.role() == Role::Leader && self.raft.term() == term;
        let reply = match self.seen.copy(leads, term, from, id) {
            Copy::First => match self.take_forwarded(from, leads, id, command, round) {
                Ok(()) => return,
                Err(refused) => Reply::Refused(refused),
            },
            Copy::Again => return,
            Copy::Unknown => Reply::Unknown,
        };
        self.answer([(Origin::Member { from, id }, reply)], round);
    }

    fn take_forwarded(
        &mut self,
        from: MemberId,
        leads: bool,
        id: u64,
        command: Bytes,
        round: &mut Round<'_>,
    ) -> Result<(), Refused> {
        if !leads || !super::is_member(self.raft.configuration(), from) {
            return Err(self.no_leader());
        }
        self.check_room(round)?;
        // An undecodable entry in the log would stop every member.
        let command = Command::decode(command).map_err(|error| {
            Refused::OutOfService(format!("the forwarded command cannot be decoded: {error}"))
        })?;
        let body = self.checked(command.body, round)?;
        self.propose(Origin::Member { from, id }, body, round)
    }

    /// Has the state machine validate a write, and records the required feature level in the command.
    fn checked(&self, mut body: Body, round: &Round<'_>) -> Result<Body, Refused> {
        if let Body::Write { command, level, .. } = &mut body
            && let Some(machine) = &round.shared.machine
        {
            *level = check_command(&**machine, command, self.level)?.max(*level);
        }
        Ok(body)
    }

    /// Refuses writes unless the leader and a quorum have free space. Every member must store what is in the log, and a
    /// member exits when its disk is completely full.
    fn check_room(&self, round: &Round<'_>) -> Result<(), Refused> {
        let (me, fitness) = (round.shared.id, &round.shared.fitness);
        let has_room = |id| id == me || !fitness.is_peer_full(id);
        match !fitness.is_full() && self.raft.configuration().is_quorum(has_room) {
            true => Ok(()),
            false => Err(Refused::ReadOnly),
        }
    }

    /// Refuses commands above the group's feature level, even if this build supports them, because every member must
    /// apply them. A raise is limited to the level of this build.
    fn check_level(&self, body: &Body, round: &Round<'_>) -> Result<(), Refused> {
        let known = round.shared.config.feature_level;
        let (needed, level) = match body {
            Body::Write { level, .. } => (*level, self.level),
            Body::Raise(level) => (*level, known),
            Body::Open { .. } | Body::Close { .. } => return Ok(()),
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
        round: &mut Round<'_>,
    ) -> Result<(), Refused> {
        self.check_level(&body, round)?;
        let led = if planted!(SessionsByOwnClock) {
            round.now
        } else {
            self.raft.led(round.now).unwrap_or_default()
        };
        let led_ms = u64::try_from(led.as_millis()).unwrap_or(u64::MAX);
        let command = Command { led_ms, body }.encode();
        let ticket = self.admit(origin, Kind::Command, command.len(), round)?;
        self.core(CoreInput::Propose { ticket, command }, round);
        Ok(())
    }

    fn read(&mut self, ticket: Ticket, round: &mut Round<'_>) -> Result<(), Refused> {
        round.shared.admit(0)?;
        self.reads.arrive(round.shared, round.now, ticket);
        Ok(())
    }

    pub(super) fn release_reads(&mut self, round: &mut Round<'_>) {
        for ticket in self.reads.release(self.raft.applied()) {
            round.shared.discharge(0);
            round.reply(ticket, Reply::Ready);
        }
    }

    fn change(
        &mut self,
        ticket: Ticket,
        expected: Index,
        change: Change,
        round: &mut Round<'_>,
    ) -> Result<(), Refused> {
        if let Change::AddLearner(id, contact) = &change
            && self.removed.contains(id)
        {
            // A member removed before it learned the configuration contacts no peer, so it has not been notified yet.
            round.send(*id, contact.clone(), PeerBody::YouWereRemoved, None);
            return Err(Refused::Removed(*id));
        }
        let ticket = self.admit(Origin::Client(ticket), Kind::Change, 0, round)?;
        self.core(
            CoreInput::Change {
                ticket,
                expected,
                change,
            },
            round,
        );
        Ok(())
    }

    fn admit(
        &mut self,
        origin: Origin,
        kind: Kind,
        bytes: usize,
        round: &mut Round<'_>,
    ) -> Result<u64, Refused> {
        self.requests
            .admit(round.shared, round.now, origin, kind, bytes)
    }
}
