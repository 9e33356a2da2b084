//! Long commands, which block a Cache node while its controller and its keepalive continue. A busy
//! primary must keep its shard, and a hung or dead one must lose it in time.

use std::time::Duration;

use quorate_cache_core::cluster::member::Input;
use quorate_cache_core::cluster::{Message, Role};

use super::parameters::MAX_STALL;
use super::state::{Event, World};
use crate::queue::{Time, ms};

/// Two leases: one to expire, and one for the poll of the candidates and the commit.
const FAILOVER_TIME: Time = ms(600);

impl World {
    /// Fault: a command runs for longer than a lease, or hangs.
    pub(super) fn stall(&mut self, at: usize) {
        let hangs = self.rng.u8(..3) == 0;
        let length = if hangs {
            MAX_STALL + FAILOVER_TIME
        } else {
            self.rng.u64(ms(100)..MAX_STALL - ms(100))
        };
        let (now, since, undisturbed) = (self.now(), self.clock(at), self.undisturbed_primary(at));
        let process = self.nodes[at].process.as_mut();
        let Some(process) = process.filter(|it| it.stalled.is_none()) else {
            return;
        };
        process.stalled = Some(Vec::new());
        self.trace.event(now, &[10, at as u64], || {
            format!("n-{at} is blocked for {} ms", length / 1000)
        });
        self.after_on(0, at, Event::Keepalive { at });
        self.after_on(length, at, Event::EndStall { at, since });
        match undisturbed {
            Some(role) if hangs => self.after(length, Event::ExpectFailover { role }),
            Some(role) => self.after(length + 1, Event::ExpectPrimary { at, role }),
            None => {}
        }
    }

    /// Fault: the only stall of a run.
    pub(super) fn stall_primary(&mut self, victim: usize) {
        let primary = (0..self.nodes.len()).rfind(|at| self.undisturbed_primary(*at).is_some());
        self.stall(primary.unwrap_or(victim));
    }

    /// Fault: the only crash of a run.
    pub(super) fn crash_once(&mut self, at: usize) {
        // The loss of the controller adds an election, which has no upper bound.
        if let Some(role) = self.undisturbed_primary(at)
            && self.group_leader() != Some(at)
        {
            self.after(FAILOVER_TIME, Event::ExpectFailover { role });
        }
        self.crash(at);
    }

    /// The role of a serving primary, if no other fault can hasten or delay its failover.
    fn undisturbed_primary(&self, at: usize) -> Option<Role> {
        let node = &self.nodes[at].process.as_ref()?.node;
        let is_serving = matches!(node.role(), Role::Primary { .. })
            && node.admits(true, self.clock(at)).is_ok();
        (self.kind.parameters.one_crash && is_serving && self.not_replicated().is_none())
            .then(|| node.role())
    }

    /// The events that wait for a node, while it is blocked.
    pub(super) fn stalled_events(&mut self, at: usize) -> Option<&mut Vec<Event>> {
        self.nodes[at].process.as_mut()?.stalled.as_mut()
    }

    pub(super) fn tick_keepalive(&mut self, at: usize) {
        let clock = self.clock(at);
        let process = self.nodes[at].process.as_mut();
        let Some(process) = process.filter(|it| it.stalled.is_some()) else {
            return;
        };
        if matches!(process.node.role(), Role::Primary { .. })
            && process.keepalive.deadline() <= clock
            && let Some(renewal) = process.keepalive.tick(clock)
        {
            for voter in self.kind.parameters.settings.group.clone() {
                self.send_to(at, &voter, Message::Request(renewal.clone()));
            }
        }
        self.after_on(ms(5), at, Event::Keepalive { at });
    }

    pub(super) fn end_stall(&mut self, at: usize, since: Duration) {
        let clock = self.clock(at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        process.node.on_stall(clock - since, clock);
        let events = process.stalled.take().expect("the node is blocked");
        // The worst order: the timers run before any message is read.
        self.end_round(at);
        for event in events {
            self.after_on(2, at, event);
        }
    }

    pub(super) fn read_waiting_input(&mut self, at: usize, input: Input) {
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        process.unread_inputs -= 1;
        self.step_node(at, input);
    }

    pub(super) fn check_still_primary(&mut self, at: usize, role: Role) {
        let (clock, process) = (self.clock(at), self.nodes[at].process.as_ref());
        let node = &process.expect("the run has no crash").node;
        assert!(
            self.kind.map.role(node.id()) == role
                && (node.awaits_grant(clock) || node.admits(false, clock).is_ok()),
            "busy primary: n-{at} loses its shard, or refuses requests"
        );
        self.counters.add("busy primaries checked");
    }

    pub(super) fn check_failed_over(&mut self, role: Role) {
        let shard = role.shard(&self.kind.map).expect("the run does not scale");
        assert!(
            matches!(role, Role::Primary { epoch, .. } if epoch < shard.epoch),
            "failover time: {role:?} is not replaced within two leases"
        );
        self.counters.add("failover times checked");
    }
}
