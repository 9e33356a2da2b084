//! Raft leadership transfer (Ongaro's thesis, section 3.10). The leader stops accepting proposals and catches the transferee up.
//! The transferee then campaigns at once, bypassing pre-vote and the leader lease. A transfer lasts at most one election timeout,
//! plus an allowance for slow writes.

use crate::io::{Effect, Refusal, TransferOutcome};
use crate::state::{Raft, Transfer};
use crate::types::*;

impl Raft {
    pub(crate) fn transfer(&mut self, correlation_id: CorrelationId, to: Option<MemberId>) {
        match self.pick_transferee(to) {
            Ok(to) => {
                let timeout = self.config.election_timeout;
                let deadline = self.now + timeout + self.write_latency.allowance(timeout);
                self.transfer = Some(Transfer {
                    correlation_id,
                    to,
                    deadline,
                    timeout_now_sent: false,
                });
            }
            Err(reason) => self.out.push(Effect::Refused {
                correlation_id,
                reason,
            }),
        }
    }

    fn pick_transferee(&self, to: Option<MemberId>) -> Result<MemberId, Refusal> {
        if self.leader_state().is_none() {
            return Err(Refusal::NotLeader(self.leader));
        }
        if self.transfer.is_some() {
            return Err(Refusal::Transferring);
        }
        let me = self.config.id;
        let to = to.or_else(|| self.best_voter()).unwrap_or(me);
        if to == me {
            return Err(Refusal::NoSuccessor);
        }
        if !self.configuration().voters.contains(&to) {
            return Err(Refusal::NoSuchMember(to));
        }
        self.check_caught_up(to)?;
        if !self.is_active(to) {
            let matched = self.matched(to);
            let lag = self.log.last_index().saturating_sub(matched);
            return Err(Refusal::Lagging {
                member: to,
                matched,
                lag,
            });
        }
        Ok(to)
    }

    /// Sends `TimeoutNow` once the transferee holds the whole log, which makes its log as up to date as any other.
    pub(crate) fn flush_transfer(&mut self) {
        let Some(transfer) = self
            .transfer
            .as_ref()
            .filter(|transfer| !transfer.timeout_now_sent)
        else {
            return;
        };
        let to = transfer.to;
        if self.leader_state().is_none() || self.matched(to) != self.log.last_index() {
            return;
        }
        self.send(to, Body::TimeoutNow);
        if let Some(transfer) = &mut self.transfer {
            transfer.timeout_now_sent = true;
        }
    }

    pub(crate) fn on_timeout_now(&mut self, from: MemberId) {
        if self.leader != Some(from) || !self.is_voter() {
            return self.ignore(crate::Ignored::WrongRole);
        }
        self.campaign(true);
    }

    /// Ends the transfer when a leader is known: another member, or this one in a later term.
    pub(crate) fn end_transfer_on_new_leader(&mut self) {
        if self.leader.is_some() {
            self.end_transfer();
        }
    }

    /// Ends a transfer that timed out. A member that is still the leader accepts proposals again.
    pub(crate) fn expire_transfer(&mut self) {
        if self
            .transfer
            .as_ref()
            .is_some_and(|transfer| transfer.deadline <= self.now)
        {
            self.end_transfer();
        }
    }

    fn end_transfer(&mut self) {
        if let Some(Transfer {
            correlation_id,
            timeout_now_sent,
            ..
        }) = self.transfer.take()
        {
            let another = self.leader.is_some_and(|leader| leader != self.config.id);
            let outcome = match (another, timeout_now_sent) {
                (true, _) => TransferOutcome::Done,
                (false, false) => TransferOutcome::Failed,
                (false, true) => TransferOutcome::Unknown,
            };
            self.out.push(Effect::Transferred {
                correlation_id,
                outcome,
            });
        }
    }
}
