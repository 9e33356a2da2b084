//! Gray failures in the Raft simulation: the leader still sends heartbeats but its disk is bad. Another member must take over,
//! and clients must make progress while the fault lasts. If all disks are equally bad, the group must keep its leader.

use quorate_multi_raft_core::{Degradation, Input};
use quorate_raft::MemberId;

use super::counters::Reached;
use super::parameters::{DiskFault, MAX_CLOCK_SPEED, STALL_MS};
use super::state::{ActiveGrayFailure, Stage, World};
use crate::queue::{Time, ms};

/// How long a group whose disks are all bad is observed.
const OBSERVATION_PERIOD: Time = ms(1500);
/// The followers' disks fill up this much earlier, because a leader that is full first is right to transfer.
const FOLLOWER_HEAD_START: Time = ms(200);
/// The earliest time at which a stall can be detected, on the fastest clock.
const MIN_STALL_DETECTION: Time = ms(STALL_MS * 1000 / MAX_CLOCK_SPEED);
const FOR_EVER: Time = Time::MAX;

impl World {
    pub(super) fn begin_gray_failure(&mut self) {
        // A group of two cannot make progress without both members.
        let failure = self
            .kind
            .parameters
            .gray_failure
            .filter(|_| self.kind.admin.wanted.len() > 2);
        let (Some(failure), Some(leader)) = (failure, self.group_leader()) else {
            return;
        };
        self.enter(Stage::GrayFailure);
        for client in &mut self.kind.clients {
            client.writes_done = 0;
        }
        let late = failure.everywhere && failure.disk == DiskFault::Full;
        for slot in 0..self.nodes.len() {
            if (failure.everywhere || slot == leader) && !(late && slot == leader) {
                self.inject_disk_fault(slot, failure.disk);
            }
        }
        let leader_affected = !late;
        self.kind.gray_failure = Some(ActiveGrayFailure {
            leader,
            leader_affected,
            failure,
        });
    }

    fn inject_disk_fault(&mut self, slot: usize, disk: DiskFault) {
        let target = &mut self.nodes[slot].disk;
        match disk {
            DiskFault::Hang => {
                (target.sync_stalled_until, target.state_stalled_until) = (FOR_EVER, FOR_EVER)
            }
            DiskFault::StateHang => target.state_stalled_until = FOR_EVER,
            DiskFault::Full => self.push_input(slot, Input::ReadOnly(true)),
            DiskFault::Slow => target.slow_until = FOR_EVER,
        }
    }

    /// Describes what must still happen in this phase, if anything.
    pub(super) fn failover_problem(&mut self) -> Option<String> {
        let passed = self.now() - self.phase_since;
        let active = self.kind.gray_failure.as_mut()?;
        let (leader, failure) = (active.leader, active.failure);
        if failure.everywhere {
            if !active.leader_affected && passed >= FOLLOWER_HEAD_START {
                active.leader_affected = true;
                self.inject_disk_fault(leader, failure.disk);
            }
            return (passed < OBSERVATION_PERIOD)
                .then(|| "the observation period is not over".into());
        }
        if self.group_leader() == Some(leader) {
            return Some(format!(
                "{} still leads although its disk is {:?}",
                self.nodes[leader].name, failure.disk
            ));
        }
        let stuck = self
            .kind
            .clients
            .iter()
            .find(|client| client.writes_done < 1);
        stuck.map(|client| {
            format!(
                "one disk is {:?}, and a client makes no progress: {client:?}",
                failure.disk
            )
        })
    }

    pub(super) fn end_gray_failure(&mut self) {
        if let Some(active) = self.kind.gray_failure.take() {
            self.counters.hit(match active.failure.everywhere {
                true => Reached::GrayOutage,
                false => Reached::GrayFailure,
            });
        }
        self.clear_member_faults();
    }

    /// Counts an automatic leadership transfer and checks that it is justified.
    pub(super) fn on_auto_transfer(&mut self, slot: usize, to: MemberId, degradation: Degradation) {
        self.counters.hit(match degradation {
            Degradation::Stalled => Reached::TransferOnStall,
            Degradation::Full => Reached::TransferOnFull,
            Degradation::Slow => Reached::TransferOnSlow,
        });
        // A slowness or stall from before this phase may be detected only now. An interim leader may also rightly transfer
        // back to a member that it last heard had space.
        let since = self.now() - self.phase_since;
        let before = match degradation {
            Degradation::Stalled => since < MIN_STALL_DETECTION,
            Degradation::Full => since < 2 * FOLLOWER_HEAD_START,
            Degradation::Slow => true,
        };
        let everywhere = |active: &ActiveGrayFailure| active.failure.everywhere && !before;
        // An idle disk shows no fault, so only a transferee that knows of its own degradation could have reported it.
        let successor = self
            .nodes
            .iter()
            .find(|node| node.disk.raft.identity == Some(to));
        let member = successor.and_then(|node| node.member.as_ref());
        let knows = member.is_some_and(|member| member.groups.degradation() >= Some(degradation));
        assert!(
            !(knows && self.kind.gray_failure.as_ref().is_some_and(everywhere)),
            "transfers: {} transfers leadership as {degradation:?}, although no disk is better",
            self.nodes[slot].name
        );
    }
}
