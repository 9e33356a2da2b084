//! Checks that the controller fences a broker neither too late nor too early.

use quorate_commit_log_core::cluster::{Command, Envelope, Message};
use quorate_multi_raft_core::metadata::Outcome;

use super::state::World;
use crate::harness::GroupEvent;
use crate::queue::{Time, ms};

/// A proposal that takes longer excuses a late fencing.
const COMMIT_TIME: Time = ms(40);
/// After a proposal this slow, a controller gives the brokers more time to create new logs.
const SLOW_COMMIT_TIME: Time = ms(100);

impl World {
    /// Notes the heartbeats, registrations and controlled shutdowns that reach a controller.
    pub(super) fn observe_heartbeat(&mut self, at: usize, envelope: &Envelope) {
        let now = self.now();
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let history = &mut process.controller_history;
        match &envelope.message {
            Message::Heartbeat(_) => {
                history.heartbeats.insert(envelope.session, now);
            }
            Message::Request(request) => match request.commands.last() {
                Some(Command::Fence(_)) => {
                    history.ended_sessions.insert(envelope.session);
                }
                Some(Command::Register(register)) => {
                    history.heartbeats.insert(envelope.session, now);
                    history.ended_sessions.insert(register.replaces);
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Notes when a controller is inactive, and how its proposals end.
    pub(super) fn observe_controller(&mut self, at: usize, event: &GroupEvent<'_>) {
        let now = self.now();
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let history = &mut process.controller_history;
        if process
            .controller
            .as_ref()
            .is_some_and(|it| !it.controller().is_active())
        {
            history.inactive_at = now;
        }
        if let GroupEvent::Reply(id, reply) = event
            && let Some((_, proposed_at)) = history.proposal.take_if(|it| it.0 == *id)
        {
            let outcome: Outcome = reply.clone().into();
            if now > proposed_at + COMMIT_TIME || !matches!(outcome, Outcome::Applied(_)) {
                history.delayed_at = now;
            }
            if now >= proposed_at + SLOW_COMMIT_TIME {
                history.first_slow_proposal_at.get_or_insert(proposed_at);
            }
        }
    }

    /// Checks that a broker has had a full session timeout to reach the proposing controller.
    pub(super) fn check_proposal(&mut self, at: usize, id: u64, commands: &[Command]) {
        let now = self.now();
        let process = self.nodes[at].process.as_mut().expect("it proposes");
        let history = &mut process.controller_history;
        history.proposal = Some((id, now));
        for command in commands {
            if let Command::Fence(target) = command
                && !history.ended_sessions.contains(&target.session)
            {
                let silence = now - history.silent_since(target.session);
                assert!(
                    silence >= self.kind.parameters.session_timeout,
                    "fencing: controller {at} fences {target:?} after only {silence} microseconds"
                );
            }
        }
    }

    /// Checks that a controller with a working group has fenced the brokers that are long silent.
    pub(super) fn check_failover_time(&mut self, at: usize) {
        let now = self.now();
        let timeout = self.kind.parameters.session_timeout;
        let leads =
            self.group_leader() == Some(at) && self.raft(at).is_some_and(|it| it.is_ready());
        // A plan can move the clocks.
        if self.is_scripted() {
            return;
        }
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let history = &mut process.controller_history;
        let was_paused = now > std::mem::replace(&mut history.ticked_at, now) + timeout / 4;
        if !leads || was_paused || history.proposal.is_some_and(|it| now > it.1 + COMMIT_TIME) {
            history.delayed_at = now;
        }
        if history
            .first_slow_proposal_at
            .is_some_and(|it| it <= self.kind.faults.partition_added_at)
        {
            return;
        }
        for (broker, registration) in &self.kind.metadata.brokers {
            // The fencing waits for a tick and for one earlier proposal.
            let due =
                (history.silent_since(registration.session) + timeout).max(history.delayed_at);
            if now > due + timeout / 4 + 2 * COMMIT_TIME {
                assert!(
                    registration.is_fenced,
                    "failover time: broker {broker} is not fenced after its session timeout"
                );
                self.counters.add("failover times checked");
            }
        }
    }
}
