//! Fault injection, limited to the faults that the seed enables and that the group must survive.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_group_core::{Input, Reply, Request};
use quorate_raft::MemberId;
use quorate_store::FileSystem;

use super::counters::Reached;
use super::process::Slot;
use super::swarm::MAX_MEMBERS;
use super::world::{Event, Phase, Requester, World};
use crate::queue::{Time, ms};

/// The fault injector's state.
#[derive(Debug, Default)]
pub(super) struct Nemesis {
    /// The identity whose disk is damaged or lost and not yet replaced. There is at most one.
    pub lost: Option<MemberId>,
    read_only: BTreeSet<usize>,
    /// When clocks jumped.
    jumps: Vec<Time>,
}

impl Nemesis {
    /// The number of clock jumps since `time`.
    pub fn jumps_since(&self, time: Time) -> u64 {
        self.jumps.iter().filter(|jump| **jump >= time).count() as u64
    }
}

impl World {
    pub(super) fn fault(&mut self) {
        if self.phase != Phase::Faults {
            return;
        }
        let pause = self.rng.u64(..2 * self.swarm.fault_interval);
        self.queue.after(pause, Event::Fault);
        if self.swarm.frozen_disks && self.aux_rng.u8(..10) == 0 {
            self.freeze();
        }
        let slot = if self.rng.u8(..3) == 0 {
            self.leader().unwrap_or(0)
        } else {
            self.rng.usize(..MAX_MEMBERS)
        };
        match self.rng.u8(..15) {
            0 | 1 if self.swarm.crashes => self.crash(slot),
            2 if self.swarm.outages => self.outage(),
            3 | 4 if self.swarm.partitions => self.partition(),
            5 if self.swarm.one_way => self.cut_one_way(slot),
            6 if self.swarm.pauses => self.pause(slot),
            7 if self.swarm.slow_disks => {
                self.slots[slot].slow_until = self.now() + ms(self.rng.u64(50..800))
            }
            8 if self.swarm.failing_syncs => self.fail_next_sync(slot),
            9 if self.swarm.damage => self.damage(slot),
            10 if self.swarm.membership => self.change_wanted(),
            11 if self.swarm.transfers => self.transfer(slot),
            12 if self.swarm.skew => self.jump_clock(slot),
            13 => self.minor_fault(slot),
            // Let writes pile up behind a slow sync, then cut the power.
            14 if self.swarm.crashes && self.swarm.power_losses => {
                self.slots[slot].slow_until = self.now() + ms(200);
                self.slots[slot].tears = true;
            }
            _ => {}
        }
    }

    fn crash(&mut self, slot: usize) {
        // Half of the time, pick a member with a write in flight, so that it can be torn.
        let writes = |node: &Slot| node.process.as_ref().is_some_and(|process| process.syncing);
        let busy = self
            .slots
            .iter()
            .position(writes)
            .filter(|_| self.rng.bool());
        let slot = busy.unwrap_or(slot);
        let power_loss = self.swarm.power_losses && self.rng.bool();
        self.kill(slot, power_loss);
        // Leftovers of a torn write only show if the member crashes again soon.
        let again = self.rng.u8(..3) == 0;
        let pause = ms(self.rng.u64(..if again { 20 } else { 600 }));
        self.queue.after(pause, Event::Start { slot });
        if again {
            let crash_delay = ms(self.rng.u64(2..80));
            let power_loss = false;
            self.queue
                .after(pause + crash_delay, Event::Crash { slot, power_loss });
        }
    }

    pub(super) fn crash_now(&mut self, slot: usize, power_loss: bool) {
        if self.phase != Phase::Faults {
            return;
        }
        self.kill(slot, power_loss);
        self.queue.after(ms(1), Event::Start { slot });
        if power_loss {
            let (crash_delay, power_loss) = (ms(self.rng.u64(2..40)), false);
            self.queue
                .after(crash_delay, Event::Crash { slot, power_loss });
        }
    }

    fn outage(&mut self) {
        self.counters.hit(Reached::AllDown);
        for slot in 0..self.slots.len() {
            self.kill(slot, self.swarm.power_losses);
            let pause = ms(self.rng.u64(..100));
            self.queue.after(pause, Event::Start { slot });
        }
    }

    fn partition(&mut self) {
        self.counters.hit(Reached::Partition);
        let mut side: BTreeSet<usize> = (0..MAX_MEMBERS).filter(|_| self.rng.bool()).collect();
        if self.rng.bool()
            && let Some(leader) = self.leader()
        {
            // The case that matters most: a leader with a minority, or alone.
            side.retain(|_| self.rng.u8(..3) == 0);
            side.insert(leader);
        }
        self.network.split(&side, true);
        if self.swarm.membership && self.swarm.overlapping_changes && self.rng.bool() {
            // Change the membership during the partition, so that the change reaches only part of the group.
            self.change_wanted();
        }
        self.restore_links_later();
    }

    fn cut_one_way(&mut self, slot: usize) {
        self.counters.hit(Reached::OneWay);
        match self.rng.u8(..3) {
            0 => self.network.split(&BTreeSet::from([slot]), false),
            1 => self.network.split(
                &(0..MAX_MEMBERS).filter(|other| *other != slot).collect(),
                false,
            ),
            _ => {
                for _ in 0..self.rng.usize(1..6) {
                    let (from, to) = (self.rng.usize(..MAX_MEMBERS), self.rng.usize(..MAX_MEMBERS));
                    self.network.cut_link(from, to);
                }
            }
        }
        self.restore_links_later();
    }

    fn restore_links_later(&mut self) {
        let pause = ms(self.rng.u64(20..700));
        self.queue.after(pause, Event::RestoreLinks);
    }

    fn pause(&mut self, slot: usize) {
        self.counters.hit(Reached::Paused);
        self.slots[slot].paused_until = self.now() + ms(self.rng.u64(20..700));
    }

    /// Jumps a clock forward, as after a pause of the whole machine.
    fn jump_clock(&mut self, slot: usize) {
        let now = self.now();
        let by = 1 << self.rng.u32(..22);
        if self.slots[slot].jump(Duration::from_millis(by)) {
            self.counters.hit(Reached::ClockJumped);
            self.nemesis.jumps.push(now);
            self.schedule_wake(slot, now);
        }
    }

    fn freeze(&mut self) {
        self.counters.hit(Reached::FrozenDisk);
        let leader = self.leader().filter(|_| self.aux_rng.bool());
        let slot = leader.unwrap_or_else(|| self.aux_rng.usize(..MAX_MEMBERS));
        let until = self.now() + ms(self.aux_rng.u64(50..1000));
        self.slots[slot].frozen = (until, self.aux_rng.bool());
    }

    fn fail_next_sync(&mut self, slot: usize) {
        self.slots[slot].sync_fails = true;
        self.slots[slot].disk.fail_syncs(1);
    }

    fn transfer(&mut self, slot: usize) {
        if self.slots[slot].process.is_none() {
            return;
        }
        let to = self.slots[self.rng.usize(..MAX_MEMBERS)]
            .identity
            .filter(|_| self.rng.bool());
        self.send_request(slot, Requester::Nemesis, Request::Transfer { to });
    }

    fn minor_fault(&mut self, slot: usize) {
        if self.slots[slot].process.is_none() {
            return;
        }
        if self.swarm.full_disks && self.rng.bool() {
            let full = self.nemesis.read_only.insert(slot) || !self.nemesis.read_only.remove(&slot);
            return self.push_input(slot, Input::ReadOnly(full));
        }
        self.send_request(slot, Requester::Nemesis, Request::Snapshot);
    }

    pub(super) fn on_nemesis_reply(&mut self, reply: Reply) {
        match reply {
            Reply::Transferred(true) => self.counters.hit(Reached::Transferred),
            Reply::Transferred(false) | Reply::Refused(_) => {
                self.counters.hit(Reached::TransferFailed)
            }
            Reply::Done | Reply::Unknown => {}
            reply => panic!("{reply:?} is not a valid reply to a transfer or a snapshot"),
        }
    }

    /// Damages or destroys one disk. The group survives this only while all other members are healthy, so the next loss
    /// waits until this member is replaced.
    fn damage(&mut self, slot: usize) {
        if !self.may_lose(slot) {
            return;
        }
        let Some(id) = self.slots[slot].identity else {
            return;
        };
        let confirmed_durable = self.slots[slot]
            .process
            .as_ref()
            .and_then(|process| Some(process.log.as_ref()?.log().confirmed_durable()));
        self.kill(slot, self.swarm.power_losses);
        self.queue.after(ms(10), Event::Start { slot });
        if self.rng.u8(..3) == 0 {
            self.nemesis.lost = Some(id);
            self.counters.hit(Reached::DiskLost);
            if self.rng.bool() {
                return self.slots[slot].wipe();
            }
            let forgotten = self.slots[slot].wipe_except_identity();
            assert!(forgotten.is_ok(), "{forgotten:?}");
            return;
        }
        let Some(confirmed_durable) = confirmed_durable else {
            return;
        };
        if self.rng.u8(..4) == 0 {
            self.nemesis.lost = Some(id);
            self.slots[slot].damaged = true;
            return self.slots[slot].store.damage();
        }
        let disk = self.slots[slot].disk.clone();
        let mut files = Vec::new();
        list(&disk, Path::new(""), &mut files);
        let Some(file) = (!files.is_empty()).then(|| files[self.rng.usize(..files.len())].clone())
        else {
            return;
        };
        let Ok(len) = disk.durable_len(&file) else {
            return;
        };
        // Beyond the proven position, a bit flip is indistinguishable from a torn write.
        let last = file.extension().is_some_and(|extension| extension == "log")
            && file
                .file_stem()
                .and_then(|stem| stem.to_str()?.parse().ok())
                == Some(confirmed_durable.segment);
        let end = if last { confirmed_durable.offset } else { len };
        if end > 0 && disk.flip(&file, self.rng.u64(..end), self.rng.u8(..8)) {
            self.nemesis.lost = Some(id);
            self.slots[slot].damaged = true;
        }
    }

    /// Whether the group survives it if this member's disk is lost now.
    fn may_lose(&self, slot: usize) -> bool {
        let Some(raft) = self.leader().and_then(|leader| self.raft(leader)) else {
            return false;
        };
        let configuration = raft.configuration();
        let settled =
            raft.is_ready() && raft.configuration_committed() && !configuration.is_joint();
        let is_healthy =
            configuration.voters == self.wanted_ids() && configuration.voters.len() >= 3;
        // Every voter must be on the current configuration, or it might decide by an older one.
        let agreed = (0..self.slots.len())
            .filter_map(|slot| self.raft(slot))
            .all(|other| {
                !configuration.is_voter(other.id())
                    || other.configuration_index() == raft.configuration_index()
            });
        let all_up = self.slots.iter().all(|node| node.process.is_some());
        let member = self.slots[slot]
            .identity
            .is_some_and(|id| configuration.is_voter(id));
        self.nemesis.lost.is_none() && settled && is_healthy && agreed && all_up && member
    }

    /// Clears all temporary faults and restarts stopped members.
    pub(super) fn clear_member_faults(&mut self) {
        for slot in 0..self.slots.len() {
            let node = &mut self.slots[slot];
            node.slow_until = 0;
            node.frozen = (0, false);
            node.tears = false;
            node.paused_until = 0;
            node.sync_fails = false;
            node.disk.fail_syncs(0);
            node.disk.fail_after(None);
            self.queue.after(ms(1), Event::Start { slot });
            self.push_input(slot, Input::ReadOnly(false));
        }
        self.nemesis.read_only.clear();
    }
}

/// All files below a folder.
fn list(disk: &dyn FileSystem, folder: &Path, files: &mut Vec<PathBuf>) {
    for name in disk.list(folder).unwrap_or_default() {
        let path = folder.join(name);
        match disk.open(&path) {
            Ok(_) => files.push(path),
            Err(_) => list(disk, &path, files),
        }
    }
}
