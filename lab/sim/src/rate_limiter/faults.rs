//! Fault injection for the RateLimiter simulation: crashes, restarts, pauses and wrongful evictions of members. It also records
//! whether a fault can lose usage, because only then may a counter report that its usage is unknown ("in doubt").

use std::collections::BTreeSet;

use quorate_multi_raft_core::metadata::proposal;
use quorate_rate_limiter_core::Sharing;
use quorate_rate_limiter_core::ring::controller::Event as ControllerEvent;
use quorate_rate_limiter_core::ring::{Command, HANDOVER_CONNECT_TIMEOUT, Machine, TAKEOVER_DELAY};
use quorate_store::MemFs;

use super::parameters::Parameters;
use super::state::{BEGIN, Event, RateLimiter, World};
use crate::harness::{Nemesis, Phase};
use crate::queue::{Time, ms};

/// How long a joining member waits for a handover. Evictions, leases, gossip's batches and two short windows take less.
const LONGEST_TIMEOUT: Time =
    (TAKEOVER_DELAY.as_micros() + HANDOVER_CONNECT_TIMEOUT.as_micros()) as Time;

pub(super) fn nemesis(parameters: &Parameters) -> Nemesis<RateLimiter> {
    // A small table overflows only in a handover.
    let shutdown_weight = if parameters.has_room() { 2 } else { 8 };
    Nemesis {
        faults: vec![
            (1, parameters.crashes, |world, at| {
                world.lossy(World::crash, at)
            }),
            (1, parameters.crashes, |world, at| {
                world.lossy(World::power_loss, at)
            }),
            (2, parameters.crashes, |world, at| {
                world.lossy(World::crash_then_leave, at)
            }),
            (4, parameters.partitions, |world, at| {
                world.lossy(World::partition, at)
            }),
            (2, parameters.one_way, |world, at| {
                world.lossy(World::cut_one_way, at)
            }),
            (2, parameters.one_way, |world, at| {
                world.lossy(World::delay_one_way, at)
            }),
            (2, parameters.pauses, |world, at| {
                world.lossy(World::pause_once, at)
            }),
            (1, parameters.long_pauses, |world, at| {
                world.lossy(World::long_pause_once, at)
            }),
            (1, parameters.lost_volumes, World::lose_volume),
            (shutdown_weight, parameters.restarts, World::shut_down),
            (2, parameters.false_evictions, |world, at| {
                let isolates = world.kind.parameters.partitions && world.rng.bool();
                world.evict(world.follower(at), isolates);
            }),
            (2, parameters.false_evictions, |world, at| {
                world.kind.evict_during_read = Some(world.follower(at));
            }),
            (1, parameters.slow_group, World::transfer_leadership),
            (1, parameters.slow_group, World::slow_disk),
            (1, parameters.slow_group, World::stall_disk),
            // A lease outlasts the limit under which it was granted.
            (2, parameters.sharing == Sharing::Owner, World::edit_limits),
        ],
        start: BEGIN + ms(200),
        duration: parameters.faults_for,
        interval: parameters.fault_interval,
        max_downtime: ms(5000),
        max_partition: ms(6000),
        max_pause: ms(3000),
        longest_timeout: LONGEST_TIMEOUT,
    }
}

impl World {
    /// Injects a fault that can lose usage.
    fn lossy(&mut self, fault: fn(&mut Self, usize), at: usize) {
        self.kind.oracle.losses.allow_loss();
        fault(self, at);
    }

    /// Raises or lowers the limits per user and per day. Their counters must keep their usage.
    fn edit_limits(&mut self, _: usize) {
        let [_, user, day] = &mut self.kind.parameters.limits;
        (*user, *day) = (self.rng.u32(1..20), self.rng.u32(1..300));
        self.compile_rules();
        self.counters.add("limits edited");
    }

    /// Never extends a pause, because the oracle bounds the delay of a handover.
    fn pause_once(&mut self, at: usize) {
        if !self.nodes[at].is_paused() {
            self.pause(at);
        }
    }

    fn long_pause_once(&mut self, at: usize) {
        if !self.nodes[at].is_paused() {
            self.long_pause(at);
            self.kind.oracle.allow_delay(LONGEST_TIMEOUT * 3 / 2);
        }
    }

    /// A member crashes and restarts without its checkpoint. It loses its Raft data too, unless the
    /// group would then need a rebuild.
    pub(super) fn lose_volume(&mut self, at: usize) {
        self.counters.add("checkpoints lost with their volume");
        self.kind.oracle.losses.allow_loss();
        self.kind.oracle.on_volume_lost(&self.nodes[at].name);
        if !self.lose_member_volume(at) {
            self.crash(at);
        }
        self.nodes[at].disk.fs = MemFs::default();
    }

    fn shut_down(&mut self, at: usize) {
        self.after_on(0, at, Event::Leave { at });
    }

    /// Crashes a member and shuts it down again after its restart, so that it hands over counters that are still in doubt.
    fn crash_then_leave(&mut self, at: usize) {
        self.counters.add("crashes");
        self.kill(at);
        let downtime = ms(self.rng.u64(1..100));
        self.start_after(downtime, at);
        self.kind.leave_after_join = Some(at);
    }

    /// Schedules the shutdown of [`Self::crash_then_leave`], once the member has seen itself in the ring.
    pub(super) fn leave_if_chosen(&mut self, at: usize) {
        if self.phase == Phase::Faults && self.kind.leave_after_join == Some(at) {
            self.kind.leave_after_join = None;
            let delay = self.rng.u64(..ms(500));
            self.after_on(delay, at, Event::Leave { at });
        }
    }

    /// Handles the stop signal.
    pub(super) fn leave_ring(&mut self, at: usize) {
        if let Some(process) = &mut self.nodes[at].process {
            process.membership.leave();
            process.is_leaving = true;
            self.controller_event(at, ControllerEvent::ReadNow);
        }
    }

    /// The node `at`, or the next one if it is the Raft leader. An isolated leader cannot commit its own eviction.
    fn follower(&self, at: usize) -> usize {
        (at + usize::from(self.group_leader() == Some(at))) % self.nodes.len()
    }

    /// Evicts a healthy member, as a leader with a wrong view of it would. With `isolates`, the member does not learn of it.
    pub(super) fn evict(&mut self, at: usize, isolates: bool) {
        if self.phase != Phase::Faults {
            return;
        }
        self.kind.oracle.losses.allow_loss();
        let id = self.nodes[at].process.as_ref().map(|it| it.id().clone());
        if let (Some(id), Some(leader)) = (id, self.group_leader()) {
            let command = Command::Leave(id);
            let request = proposal(command.level(), Machine::encode(&command));
            self.request_as_operator(leader, request);
        }
        if isolates {
            self.network.split(&BTreeSet::from([at]), true);
            let delay = ms(self.rng.u64(50..6000));
            self.restore_links_after(delay);
        }
    }

    /// Pauses a member that has just sent a ring read, and evicts it while the response waits. The response is then stale.
    ///
    /// The next member then reads the ring early. Members read at almost the same times, so its next read would follow the pause.
    pub(super) fn delay_read(&mut self, at: usize) {
        if self.phase == Phase::Faults && !self.nodes[at].is_paused() {
            self.kind.oracle.losses.allow_loss();
            let duration = ms(self.rng.u64(150..300));
            self.pause_for(duration, at);
            self.after(ms(15), Event::Evict { at });
            let peer = (at + 1) % self.nodes.len();
            self.after_on(ms(30), peer, Event::ReadRing { at: peer });
        }
    }
}
