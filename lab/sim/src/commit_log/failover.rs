//! Multi-step faults of the CommitLog simulation that test partition leader election. Each makes a replica available for election
//! that must not lead unless it has all acknowledged records.

use quorate_commit_log_core::cluster::{Command, Envelope, Message};

use super::state::{BlockedReplication, Event, World};
use crate::harness::Phase;
use crate::queue::{Time, ms};

/// How long a delayed ISR expansion gets to commit before its leader crashes.
const COMMIT_TIME: Time = ms(20);

impl World {
    /// Fault: an outage after which the victim returns last, so the others elect a leader without it. Their disks stall before
    /// the outage.
    pub(super) fn outage_with_late_return(&mut self, at: usize) {
        let nodes = self.nodes.len();
        let delay = self.stall_briefly((0..nodes).filter(|other| *other != at || nodes == 1));
        self.after(delay, Event::TotalOutage { last: at });
    }

    pub(super) fn total_outage(&mut self, last: usize) {
        self.counters.add("outages with a late return");
        for at in 0..self.nodes.len() {
            self.stop(at, true);
            let downtime = match at == last {
                true => self.rng.u64(ms(500)..ms(1000)),
                false => self.rng.u64(ms(1)..ms(100)),
            };
            self.start_after(downtime, at);
        }
    }

    /// Fault: a broker is down until it is fenced and has missed writes. It returns when all others lose power, so it has the
    /// only log that needs no verification.
    pub(super) fn crash_before_outage(&mut self, at: usize) {
        self.kill(at);
        let downtime = self.kind.parameters.session_timeout + self.rng.u64(ms(50)..ms(400));
        self.kind.faults.repaired_at = self.now() + downtime + 1;
        self.after(downtime, Event::PartialOutage { spared: at });
    }

    pub(super) fn partial_outage(&mut self, spared: usize) {
        self.counters.add("outages that spare a stale broker");
        self.start_after(0, spared);
        for at in (0..self.nodes.len()).filter(|at| *at != spared) {
            self.stop(at, true);
            let downtime = self.rng.u64(ms(1)..ms(200));
            self.start_after(downtime, at);
        }
    }

    /// Delays a leader's ISR expansion, while the joining replica misses the next writes. Half of the time the leader restarts
    /// meanwhile, so that the request outlives its process. Returns whether this message was delayed.
    pub(super) fn delay_isr_expansion(&mut self, at: usize, envelope: &Envelope) -> bool {
        let now = self.now();
        let is_enabled = self.kind.parameters.delayed_isr_expansions && self.phase == Phase::Faults;
        if !is_enabled || now < self.kind.faults.repaired_at {
            return false;
        }
        let Some(follower) = self.joining_replica(&envelope.message) else {
            return false;
        };
        let mut delay = self.rng.u64(ms(20)..ms(100));
        // A controller that knew the old process would fence it as soon as the new one registers, so it restarts too.
        // The follower must keep its session.
        if let Some(controller) = self.group_leader().filter(|one| *one != follower)
            && self.rng.bool()
        {
            self.restart_quickly(at);
            self.restart_quickly(controller);
            // Long enough for a Raft election, and for the clients' requests to time out.
            delay += ms(700);
        }
        let until = now + delay + COMMIT_TIME;
        self.kind.faults.blocked_replication = Some(BlockedReplication {
            leader: at,
            follower,
            until,
        });
        self.kind.faults.repaired_at = until + ms(600);
        let envelope = envelope.clone();
        self.after(delay, Event::IsrExpansion { at, envelope });
        true
    }

    /// Delivers a delayed ISR expansion. Its leader crashes soon after.
    pub(super) fn deliver_isr_expansion(&mut self, at: usize, envelope: Envelope) {
        let Some(controller) = self.group_leader() else {
            return;
        };
        self.counters.add("leader crashes during an ISR expansion");
        self.deliver_after(0, at, controller, envelope);
        let generation = self.nodes[at].generation;
        self.after(COMMIT_TIME, Event::Crash { at, generation });
    }

    /// Whether this message is dropped because an ISR expansion is delayed.
    pub(super) fn is_blocked(&self, from: usize, to: usize, message: &Message) -> bool {
        let blocked = self.kind.faults.blocked_replication.as_ref();
        self.phase == Phase::Faults
            && matches!(message, Message::ReplicaFetchResponse(_))
            && blocked.is_some_and(|blocked| {
                (blocked.leader, blocked.follower) == (from, to) && self.now() <= blocked.until
            })
    }

    fn restart_quickly(&mut self, at: usize) {
        let generation = self.nodes[at].generation;
        self.after(1, Event::Crash { at, generation });
        let downtime = self.rng.u64(ms(1)..ms(50));
        self.start_after(downtime, at);
    }

    /// The replica that this message proposes to add to an ISR.
    fn joining_replica(&self, message: &Message) -> Option<usize> {
        let Message::Request(request) = message else {
            return None;
        };
        let mut new = request.commands.iter().filter_map(|command| {
            let Command::AlterIsr(sync) = command else {
                return None;
            };
            let mut topics = self.kind.metadata.topics.values();
            let topic = topics.find(|topic| topic.id == sync.topic)?;
            let known = &topic.partitions.get(sync.index as usize)?.isr;
            sync.isr.keys().find(|one| !known.contains(one))
        });
        new.next().map(|one| *one as usize)
    }
}
