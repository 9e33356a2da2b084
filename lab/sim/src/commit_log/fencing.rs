//! Checks that the controller fences a broker neither too late nor too early.

use quorate_commit_log_core::cluster::{Command, Envelope, Message};

use super::state::World;
use crate::queue::{Time, ms};

/// How long the metadata group may take to commit a fencing.
const COMMIT_TIME: Time = ms(400);

impl World {
    /// Notes the heartbeats and the controlled shutdowns that reach a controller.
    pub(super) fn observe_heartbeat(&mut self, at: usize, envelope: &Envelope) {
        let now = self.now();
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        match &envelope.message {
            Message::Heartbeat(_) => {
                process
                    .heartbeats
                    .insert(envelope.from, (envelope.session, now));
            }
            Message::Request(request) if matches!(request.commands[..], [Command::Fence(_)]) => {
                process.leaving.insert(envelope.session);
            }
            _ => {}
        }
    }

    /// Checks that a broker has had a full session timeout to reach the proposing controller.
    pub(super) fn check_proposal(&self, at: usize, command: &Command) {
        if let (Command::Fence(target), Some(process)) = (command, &self.nodes[at].process)
            && !process.leaving.contains(&target.session)
        {
            let heartbeat = process
                .heartbeats
                .get(&target.broker)
                .filter(|it| it.0 == target.session);
            let silence = self.now() - heartbeat.map_or(0, |it| it.1).max(process.inactive_at);
            assert!(
                silence >= self.kind.parameters.session_timeout,
                "fencing: controller {at} fences {target:?} after only {silence} microseconds"
            );
        }
    }

    /// Checks that a controller with a working group has fenced the brokers that are long dead.
    pub(super) fn check_failover_time(&mut self, at: usize) {
        let leader = self.raft(at).filter(|raft| raft.is_ready());
        let Some(term) = leader.map(|raft| raft.term()) else {
            return;
        };
        let is_scripted = self.is_scripted();
        let (now, parameters, faults) = (self.now(), &self.kind.parameters, &mut self.kind.faults);
        if faults.term.0 != term {
            faults.term = (term, now);
        }
        // These faults can delay a dead broker's last heartbeat, or the controller, for long.
        let has_delays = is_scripted
            || parameters.one_way
            || parameters.partitioned
            || parameters.pauses
            || parameters.slow_disks
            || parameters.slowness > 0
            || parameters.network.delay > 0;
        if has_delays
            || now
                < faults.last_exit_at.max(faults.term.1) + parameters.session_timeout + COMMIT_TIME
        {
            return;
        }
        for (broker, _) in (0..)
            .zip(&self.nodes)
            .filter(|(_, it)| it.process.is_none())
        {
            assert!(
                !self.kind.metadata.is_live(broker),
                "failover time: broker {broker} is not fenced after its session timeout"
            );
            self.counters.add("failover times checked");
        }
    }
}
