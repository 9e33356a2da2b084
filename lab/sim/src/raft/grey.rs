//! Gray failures: the leader still sends heartbeats but its disk is bad. Another member must take over, and clients must
//! make progress while the fault lasts. If all disks are equally bad, the group must keep its leader.

use fastrand::Rng;
use quorate_group_core::{Ailment, Input};
use quorate_raft::MemberId;

use super::counters::Reached;
use super::process::{CLOCK_SPEEDS, STILL_MS};
use super::world::{Phase, World};
use crate::queue::{Time, ms};

/// A disk fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    /// No I/O completes.
    Frozen,
    /// WAL writes complete, but state I/O stalls.
    FrozenState,
    /// Free space is below the reserve.
    Full,
    /// I/O takes many times longer than usual.
    Slow,
}

/// The gray failure of a seed.
#[derive(Clone, Copy, Debug)]
pub struct Grey {
    disk: Disk,
    /// Affects every member's disk, not only the leader's.
    everywhere: bool,
}

impl Grey {
    /// Draws a gray failure for half of the seeds.
    pub fn draw(rng: &mut Rng) -> Option<Self> {
        let disks = [Disk::Frozen, Disk::FrozenState, Disk::Full, Disk::Slow];
        let disk = disks[rng.usize(..disks.len())];
        // Measured latencies vary too much in so short a run for all disks to look equally slow.
        let everywhere = rng.u8(..4) == 0 && disk != Disk::Slow;
        rng.bool().then_some(Grey { disk, everywhere })
    }
}

/// A gray failure in progress.
#[derive(Debug)]
pub(super) struct Patient {
    /// The leader's slot when the failure began.
    leader: usize,
    /// Whether the leader's disk has the fault yet. It may come late, so that the others have time to report theirs.
    ill: bool,
    grey: Grey,
}

/// How long a group whose disks are all bad is observed.
const WATCHED: Time = ms(1500);
/// The followers' disks fill up this much earlier, because a leader that is full first is right to transfer.
const EARLIER: Time = ms(200);
/// The earliest time at which a stall can be detected, on the fastest clock.
const STILL_AT_LEAST: Time = ms(STILL_MS * 1000 / CLOCK_SPEEDS.end);
const FOR_EVER: Time = Time::MAX;

impl World {
    pub(super) fn begin_grey(&mut self) {
        // A group of two cannot make progress without both members.
        let grey = self.swarm.grey.filter(|_| self.admin.wanted.len() > 2);
        let (Some(grey), Some(leader)) = (grey, self.leader()) else {
            return self.enter(Phase::Draining);
        };
        self.enter(Phase::Grey);
        for client in &mut self.clients {
            client.writes_done = 0;
        }
        let late = grey.everywhere && grey.disk == Disk::Full;
        for slot in 0..self.slots.len() {
            if (grey.everywhere || slot == leader) && !(late && slot == leader) {
                self.sicken(slot, grey.disk);
            }
        }
        let ill = !late;
        self.patient = Some(Patient { leader, ill, grey });
    }

    fn sicken(&mut self, slot: usize, disk: Disk) {
        match disk {
            Disk::Frozen => self.slots[slot].frozen = (FOR_EVER, false),
            Disk::FrozenState => self.slots[slot].frozen = (FOR_EVER, true),
            Disk::Full => self.give(slot, Input::ReadOnly(true)),
            Disk::Slow => self.slots[slot].slow_until = FOR_EVER,
        }
    }

    /// Describes what must still happen in this phase, if anything.
    pub(super) fn not_given_way(&mut self) -> Option<String> {
        let passed = self.now() - self.phase_since;
        let patient = self.patient.as_mut()?;
        let (leader, grey) = (patient.leader, patient.grey);
        if grey.everywhere {
            if !patient.ill && passed >= EARLIER {
                patient.ill = true;
                self.sicken(leader, grey.disk);
            }
            return (passed < WATCHED).then(|| "the observation period is not over".into());
        }
        if self.leader() == Some(leader) {
            return Some(format!(
                "{} still leads although its disk is {:?}",
                self.slots[leader].name, grey.disk
            ));
        }
        let stuck = self.clients.iter().find(|client| client.writes_done < 1);
        stuck.map(|client| {
            format!(
                "one disk is {:?}, and a client makes no progress: {client:?}",
                grey.disk
            )
        })
    }

    pub(super) fn end_grey(&mut self) {
        if let Some(patient) = self.patient.take() {
            self.counters.hit(match patient.grey.everywhere {
                true => Reached::GreyOutage,
                false => Reached::GreyFailure,
            });
        }
        self.mend_members();
        self.enter(Phase::Draining);
    }

    /// Counts an automatic leadership transfer and checks that it is justified.
    pub(super) fn hands_over(&mut self, slot: usize, to: MemberId, ailment: Ailment) {
        self.counters.hit(match ailment {
            Ailment::Still => Reached::HandedOverStill,
            Ailment::Full => Reached::HandedOverFull,
            Ailment::Slow => Reached::HandedOverSlow,
        });
        // A slowness or stall from before this phase may be detected only now. An interim leader may also rightly transfer
        // back to a member that it last heard had space.
        let since = self.now() - self.phase_since;
        let before = match ailment {
            Ailment::Still => since < STILL_AT_LEAST,
            Ailment::Full => since < 2 * EARLIER,
            Ailment::Slow => true,
        };
        let everywhere = |patient: &Patient| patient.grey.everywhere && !before;
        // An idle disk shows no fault, so only a transferee that knows of its own degradation could have reported it.
        let successor = self.slots.iter().find(|place| place.identity == Some(to));
        let process = successor.and_then(|place| place.process.as_ref());
        let knows = process.is_some_and(|process| process.groups.ailment() >= Some(ailment));
        assert!(
            !(knows && self.patient.as_ref().is_some_and(everywhere)),
            "transfers: {} transfers leadership as {ailment:?}, although no disk is better",
            self.slots[slot].name
        );
    }
}
